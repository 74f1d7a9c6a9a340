/** Checks that `kv compact` has reached every replica, because each node relays reads of old values to the others. */

import { shardOfRevision } from "../../client/wire/shard-key.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { nodesPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import { showShardMap } from "../../server/domains/keyspaces/shard-map.ts";
import { showStandby } from "../../server/domains/standby/operations.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";
import { RemoteStore } from "../remote/remote-store.ts";

interface Compacted {
  readonly nodeId?: number;
  /** Set if several shards were compacted. */
  readonly shards?: readonly Compacted[];
}

/** Names the nodes with a replica that `replies` lacks. Null if there are none. A `revision` selects its shard. */
export async function uncompacted(
  { endpoints, keyspace }: { readonly endpoints: readonly string[]; readonly keyspace: string },
  replies: readonly ReplyForms[],
  revision: number | undefined,
): Promise<Failure | null> {
  const map = await sendOperation(new RemoteStore(endpoints, { keyspace }), showShardMap, {});
  if (!map.ok) return { ...map, detail: `other nodes may still have the history: ${map.detail}` };
  const { shards } = map.answer;
  const only = revision === undefined || shards.length === 1 ? null : shardOfRevision(revision);
  const left = shards.flatMap(({ shard, nodes }) => {
    if (shard !== (only ?? shard)) return [];
    const done = replies.map(({ json }) => {
      const compacted = json as Compacted;
      return (compacted.shards?.[shard] ?? compacted).nodeId;
    });
    return nodes.filter((id) => !done.includes(id));
  });
  if (left.length === 0) return null;
  // A standby has a history of its own, and relays no reads to its source.
  const standbys = endpoints.map((each) => sendOperation(new RemoteStore([each]), showStandby, {}));
  if ((await Promise.all(standbys)).every(({ ok }) => ok)) return null;
  const detail = `the history stays on ${nodesPhrase(left)}, and every node can read it there; repeat the command while all members run, and name them all in --endpoints (see kv member list)`;
  return { ok: false, code: "conflict", detail };
}
