/** How far a standby is with one group of its source, as operators see it. */

import { index } from "../../raft/entry.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import type { FollowedShardInfo, StreamProgress } from "../../store/standby.ts";
import type { StandbyStatus } from "./standby-options.ts";

/** If the source has not confirmed the data for this long, it may have more entries. */
const currentMs = 3_000;
/** `kv health` warns of older data. */
const oldMs = 60_000;

/** The log of the group begins after the entry `start`. */
export function progressOf(
  status: StandbyStatus,
  replica: Replica | undefined,
  start = 0,
): StreamProgress {
  const { sourceIndex, appliedIndex, ...rest } = status;
  const lagEntries = Math.max(0, sourceIndex - Math.max(appliedIndex, start));
  return {
    ...rest,
    sourceRevision: sourceIndex,
    revision: appliedIndex > start ? appliedIndex : index(0),
    lagEntries,
    // A connection may be dead without a sign. Then only the age of the data grows.
    lagKnown:
      status.state === "following" &&
      (lagEntries > 0 || replica?.info.isOlderThan(currentMs) === false),
    lagMs: replica?.info.ageMs ?? null,
  };
}

/** The finding of `kv health` about a followed shard. Null if it is in good order, or if an operator has suspended it. */
export function shardWarning(
  info: StreamProgress & Pick<FollowedShardInfo, "keyspace" | "shard">,
): string | null {
  const { keyspace, shard, state, problem, revision, lagEntries, lagMs } = info;
  const finding = (text: string) =>
    `keyspace ${keyspace}, shard ${shard}: ${text}${problem === null ? "" : ` (${problem})`}`;
  if (revision === 0) return finding("this standby has no data of it yet");
  if (state === "connecting") return finding("this standby is not connected to its source");
  if (state !== "following" && state !== "copying") return null;
  if (lagMs === null && (lagEntries > 0 || state === "copying"))
    return finding("this standby has not caught up since its start");
  const isOld = (lagMs ?? 0) > oldMs;
  return isOld ? finding(`the data of this standby is more than ${oldMs / 1000} s old`) : null;
}

/** The warning of a promotion about the entries that are known to be missing, of `default` and of the shards. Null if there are none. */
export function lagWarning(
  entriesOfDefault: number,
  shards: readonly Pick<FollowedShardInfo, "keyspace" | "shard" | "lagEntries">[],
): string | null {
  const parts = shards
    .filter(({ lagEntries }) => lagEntries > 0)
    .map(({ keyspace, shard, lagEntries }) => `${lagEntries} of ${keyspace}, shard ${shard}`);
  if (parts.length > 0) parts.push("messages between shards may be lost or count twice");
  if (entriesOfDefault > 0) parts.unshift(`${entriesOfDefault} of ${defaultKeyspace}`);
  if (parts.length === 0) return null;
  return `the new cluster lacks entries of its source: at least ${parts.join("; ")}`;
}
