/** `GET /keyspaces/NAME/v1/shards`: the map by which a client sends each request to the leader of its shard. */

import * as v from "valibot";
import { shardDepthDefault, shardKeyOf, shardOfShardKey } from "../../../client/wire/shard-key.ts";
import { jsonKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  nodeIdField,
  optionalField,
  type ValueOf,
} from "../../store/field.ts";

const shardMap = namedObject("ShardMap", {
  depth: documented(natural, "The number of segments in a shard key."),
  shards: frozenList(
    v.object({
      shard: natural,
      nodes: documented(frozenList(nodeIdField), "The nodes that have a replica, or will get one."),
      leader: documented(v.nullable(nodeIdField), "The node that most likely leads."),
    }),
  ),
  key: optionalField(v.object({ shardKey: v.string(), shard: natural }), "The place of `key`."),
});

type ShardMap = ValueOf<typeof shardMap>;

function withPlaceOf(key: string | undefined, map: ShardMap) {
  if (key === undefined) return { ok: true, ...map } as const;
  const shardKey = shardKeyOf(key, map.depth);
  const shard = shardOfShardKey(shardKey, map.shards.length);
  return { ok: true, ...map, key: { shardKey, shard } } as const;
}

/** Its `run` answers for `default`. */
export const showShardMap = operation({
  id: "shardMap",
  summary: "Lists the shards of a keyspace, with their nodes and leaders",
  description: "The answer is the view of the asked node, and may be old. It needs no majority.",
  route: "GET /v1/shards",
  scope: "keyspace",
  query: { key: optionalField(v.string(), "Also says which shard has this key or name.") },
  answer: jsonKind("The shards in their order.", shardMap),
  shardBy: () => "any",
  async run({ store }, { key }) {
    const found = await store.status();
    if (!found.ok) return found;
    const { members, leaderId: leader } = found.status;
    const shards = [{ shard: 0, nodes: members.map(({ id }) => id), leader }];
    return withPlaceOf(key, { depth: shardDepthDefault, shards });
  },
});

/** The operation for a keyspace of the catalog. */
export const showingMap = (map: ShardMap): typeof showShardMap => ({
  ...showShardMap,
  run: async (_, { key }) => withPlaceOf(key, map),
});
