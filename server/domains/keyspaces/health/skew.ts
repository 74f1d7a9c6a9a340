/**
 * *Skew*: one shard has far more of a keyspace than the others. The hash spreads shard keys evenly, so the cause is a shard
 * key with many keys. The depth cannot be changed later, so a user must learn of it while there is little data.
 */

import * as v from "valibot";
import { shardKeyOf } from "../../../../client/wire/shard-key.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import { parseJson } from "../../../store/format/json-fields.ts";
import type { KeyspaceDetails, ShardInfo } from "../../../store/keyspaces.ts";
import { nodesPhrase } from "../placement/phrases.ts";

export interface Skew {
  readonly shard: number;
  readonly unit: "keys" | "bytes";
  readonly percent: number;
}

/** Smaller amounts say too little. An empty database has some pages too. */
const totalsMin = { keys: 200, bytes: 16e6 };

/** The size on the leader, which decides whether a write is rejected. */
export const bytesOfShard = ({ leader, replicas }: ShardInfo): number | undefined =>
  replicas.find(({ node }) => node === leader)?.bytes ?? undefined;

/** Null if the shards are even enough, or if the figures of one are not known. */
export function skewOf({ shards }: KeyspaceDetails): Skew | null {
  if (shards.length < 2) return null;
  return (
    skewIn(
      "keys",
      shards.map(({ keys }) => keys),
    ) ?? skewIn("bytes", shards.map(bytesOfShard))
  );
}

function skewIn(unit: Skew["unit"], known: readonly (number | undefined)[]): Skew | null {
  const amounts = known.filter((amount) => amount !== undefined);
  const [total, most] = [amounts.reduce((sum, each) => sum + each, 0), Math.max(...amounts)];
  if (amounts.length < known.length || total < totalsMin[unit]) return null;
  const usual = (total - most) / (amounts.length - 1);
  // By chance, a count of keys differs from the mean by about its square root. A single value may have a megabyte.
  const chance = unit === "keys" ? 5 * Math.sqrt(total / amounts.length) : totalsMin.bytes / 2;
  if (most <= 2 * usual + chance) return null;
  return { shard: amounts.indexOf(most), unit, percent: Math.floor((100 * most) / total) };
}

const sampleJson = v.object({ rows: v.array(v.object({ key: v.string() })) });
const sampleKeysMax = 10_000;

/**
 * The shard key of most of the first keys of the fullest shard. The command reads them with its own token, because the right
 * `monitor` must not reveal keys. Undefined if there is no such shard key, or if the keys cannot be read.
 */
export async function crowdedShardKey(
  store: Pick<CommandStore, "send">,
  details: KeyspaceDetails,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const [skew, { name, shardDepth = 1 }] = [skewOf(details), details];
  if (skew?.unit !== "keys") return undefined;
  const path = `/keyspaces/${name}/shards/${skew.shard}/v1/kv?keys=true&level=local&limit=${sampleKeysMax}`;
  const sent = await store.send({ method: "GET", path }, { signal });
  const json = sent.ok ? parseJson(sent.bytes) : null;
  if (json?.ok !== true || !v.is(sampleJson, json.value)) return undefined;
  const { rows } = json.value;
  const groups = Map.groupBy(rows, ({ key }) => shardKeyOf(key, shardDepth));
  return [...groups].find(([, own]) => 2 * own.length > rows.length)?.[0];
}

interface CrowdedShard {
  /** Its most frequent shard key. */
  readonly shardKey?: string | undefined;
  readonly nodes?: readonly number[];
}

/** The cause and the remedy, with what is known of the shard. */
export function skewText(
  { shard, unit, percent }: Skew,
  depth: number,
  { shardKey, nodes = [] }: CrowdedShard,
): string {
  const where = nodes.length === 0 ? "" : ` (${nodesPhrase(nodes)})`;
  const segments = depth === 1 ? "segment" : `${depth} segments`;
  const cause = shardKey === undefined ? `the same first ${segments}` : `the shard key ${shardKey}`;
  return (
    `shard ${shard}${where} has ${percent} % of the ${unit}, because all keys with ${cause} are on one shard; ` +
    `put the part that varies into the first ${segments} or into {braces}, or import the keys into a keyspace with a larger --shard-depth`
  );
}
