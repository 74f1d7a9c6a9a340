/**
 * The copies that are left of a lost or missing shard. A restore asks all nodes for them, and checks two things:
 *
 * | The restore is rejected | Because | Unless |
 * |---|---|---|
 * | if a copy is newer than the source, or a voter cannot be compared | it deletes or abandons that copy | `losesWritesOn` has its node |
 * | while a removed node may still serve the shard (`last-removal.ts`) | two groups would serve one shard | `areOldNodesStopped` |
 */

import type { NodeId } from "../../../raft/entry.ts";
import { cutOffMs } from "../../../replica/shards/last-removal.ts";
import {
  hasLostMajority,
  votesOn,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import {
  compareLastEntries,
  lastEntryText,
  type LastEntry,
} from "../../../state/catalog/last-entry.ts";
import { restoreCommandOf, subjectOfShard } from "../../../state/catalog/shard-words.ts";
import type { RestoreRequest } from "../../../store/backup.ts";
import type { Failure } from "../../../store/failure.ts";
import { liveShards } from "../placement/catalog-views.ts";
import { nodesPhrase } from "../placement/phrases.ts";
import { restoreConflict } from "../placement/restoring.ts";
import { keptOn, lastEntryOn, replicaOn, type ShardSurvey } from "./shard-survey.ts";
import { nodeIn } from "../placement/topology.ts";

export interface ShardCopy {
  readonly node: NodeId;
  readonly last: LastEntry;
}

/** The copies with data on the nodes that answer, the newest first. */
export const copiesOf = (survey: ShardSurvey, shard: Shard): ShardCopy[] =>
  [...survey.reports.keys()]
    .flatMap((node) => {
      const last = lastEntryOn(survey, shard, node);
      return last === undefined || last.index === 0 ? [] : [{ node, last }];
    })
    .sort((a, b) => compareLastEntries(b.last, a.last) || a.node - b.node);

/** How far the source of a restore goes. */
export type SourceEnd =
  | { readonly kind: "replica"; readonly last: LastEntry }
  /** A backup has only committed entries, so its index suffices. */
  | { readonly kind: "backup"; readonly index: number }
  /** A backup of another group: its indexes say nothing about the copies. */
  | { readonly kind: "unrelated" }
  | { readonly kind: "empty" };

/** The end of the source as far as it is known before its files are opened. */
export function announcedEnd(
  survey: ShardSurvey,
  shard: Shard,
  { fromNode, backupRevision, isEmpty }: RestoreRequest,
): SourceEnd | null {
  if (isEmpty === true) return { kind: "empty" };
  if (fromNode === null)
    return backupRevision === undefined ? null : { kind: "backup", index: backupRevision };
  const last = lastEntryOn(survey, shard, fromNode);
  return last === undefined ? null : { kind: "replica", last };
}

function isNewer(last: LastEntry, source: SourceEnd): boolean {
  if (source.kind === "replica") return compareLastEntries(last, source.last) > 0;
  return source.kind !== "backup" || last.index > source.index;
}

function sourceText(source: SourceEnd, fromNode: NodeId | null): string {
  if (source.kind === "empty") return "--empty keeps no data";
  if (source.kind === "unrelated") return "the backup was made of another Raft group";
  if (source.kind === "backup") return `the backup ends with entry ${source.index}`;
  if (source.last.index === 0) return `node ${fromNode} has no data`;
  return `that of node ${fromNode} ends with ${lastEntryText(source.last)}`;
}

/** Why the restore could lose writes that the cluster still has. `source` is null while its end is unknown. */
export function lossObstacle(
  survey: ShardSurvey,
  shard: Shard,
  { asked, source }: { readonly asked: RestoreRequest; readonly source: SourceEnd | null },
): Failure | null {
  const { catalog, topology } = survey;
  const { fromNode, losesWritesOn = [] } = asked;
  const isProtected = (id: NodeId): boolean => id !== fromNode && !losesWritesOn.includes(id);
  const flagFor = (ids: readonly NodeId[]): string =>
    `--lose-writes-on ${[...losesWritesOn, ...ids].sort((a, b) => a - b).join()}`;
  const subject = subjectOfShard(catalog, shard);
  const newer = copiesOf(survey, shard).filter(
    ({ node, last }) => isProtected(node) && source !== null && isNewer(last, source),
  );
  const [newest] = newer;
  const isMissing = shard.clusterId !== topology.clusterId;
  if (newest !== undefined && source !== null) {
    const command = restoreCommandOf(catalog, shard, newest.node) + (isMissing ? "" : " --force");
    return lossConflict(
      `node ${newest.node} has a newer copy of ${subject}: its log ends with ${lastEntryText(newest.last)}, and ` +
        `${sourceText(source, fromNode)}; run ${command}, or add ${flagFor(newer.map(({ node }) => node))} to lose the newer writes for good`,
    );
  }
  // The directories of a missing shard are not deleted, and their nodes may never come back.
  if (isMissing) return null;
  const unknown = shard.voters
    .map(({ node }) => node)
    .filter((id) => isProtected(id) && votesOn(shard, id) && nodeIn(topology, id) !== undefined)
    .filter((id) => lastEntryOn(survey, shard, id) === undefined);
  if (unknown.length === 0) return null;
  const reasons = unknown.map((id) => `node ${id} ${whyUnknown(survey, shard, id)}`);
  return lossConflict(
    `the restore deletes the replicas of ${subject} on ${nodesPhrase(unknown)}, which may be newer than its source: ` +
      `${reasons.join(", ")}; correct that and try again, or add ${flagFor(unknown)} to lose their writes for good`,
  );
}

function whyUnknown(survey: ShardSurvey, shard: Shard, id: NodeId): string {
  if (!survey.reports.has(id)) return "is down";
  return replicaOn(survey, shard, id) === undefined
    ? `cannot read group-${shard.group}`
    : "does not report its last entry";
}

const lossConflict = (detail: string): Failure => ({
  ...restoreConflict(detail),
  field: "loseWritesOn",
});

/** Covers clocks that differ in speed by 2 %, and the second after which a node ends its streams. */
const marginMs = 15_000;

/** The voters whose directories are neither in the shard nor on a node that answers. */
const formerVoters = (survey: ShardSurvey, shard: Shard): NodeId[] =>
  shard.voters
    .filter(({ node }) => !votesOn(shard, node) || nodeIn(survey.topology, node) === undefined)
    .filter(({ node, incarnation }) => keptOn(survey, shard, node)?.incarnation !== incarnation)
    .map(({ node }) => node);

/** For how long a removed node may still serve. Not positive if that time is over. */
const servingSeconds = (survey: ShardSurvey): number =>
  Math.ceil((cutOffMs + marginMs - removalAgeMs(survey)) / 1_000);

const stillServingText = (nodes: readonly NodeId[], subject: string, seconds: number): string =>
  `the former ${nodesPhrase(nodes)} may be disconnected and still serve ${subject}, for at most ${seconds} more seconds`;

/** Why the new group must not serve yet. */
export function oldNodesObstacle(
  survey: ShardSurvey,
  shard: Shard,
  { areOldNodesStopped }: RestoreRequest,
): Failure | null {
  if (areOldNodesStopped === true || shard.clusterId !== survey.topology.clusterId) return null;
  const [gone, retryAfterSeconds] = [formerVoters(survey, shard), servingSeconds(survey)];
  if (gone.length === 0 || retryAfterSeconds <= 0) return null;
  const detail =
    `${stillServingText(gone, subjectOfShard(survey.catalog, shard), retryAfterSeconds)}; ` +
    "the restore is possible after that time, or with --old-nodes-stopped if you are sure that the old processes have ended";
  return { ...restoreConflict(detail), field: "oldNodesStopped", retryAfterSeconds };
}

/**
 * Null unless removed nodes may still serve the keyspace. The catalog forgets a deleted keyspace, so a later restore under its name
 * cannot wait for them. `survey` must have the catalog from before the deletion.
 */
export function deletionWarning(survey: ShardSurvey, { id, name }: Keyspace): string | null {
  const gone = liveShards(survey.catalog, survey.topology)
    .filter(({ keyspace }) => keyspace === id)
    .flatMap((shard) => {
      const former = formerVoters(survey, shard);
      return 2 * former.length >= shard.voters.length ? former : [];
    });
  const seconds = servingSeconds(survey);
  if (gone.length === 0 || seconds <= 0) return null;
  const text = stillServingText([...new Set(gone)], `keyspace ${name}`, seconds);
  return `${text}; stop the old processes, or wait for that time, before you use the name again`;
}

/** Names the lost or missing shards whose newest copy is a directory of the node that does not vote. Null if there are none. */
export function keptCopiesText(survey: ShardSurvey, id: NodeId): string | null {
  const { catalog, topology } = survey;
  const parts = catalog.shards.flatMap((shard) => {
    const isMissing = shard.clusterId !== topology.clusterId;
    if (shard.isDeleted || !(isMissing || (hasLostMajority(shard) && !votesOn(shard, id))))
      return [];
    if (copiesOf(survey, shard)[0]?.node !== id) return [];
    const command = restoreCommandOf(catalog, shard, id) + (isMissing ? "" : " --force");
    return `node ${id} has the newest copy of ${subjectOfShard(catalog, shard)}, and must be a member for ${command}`;
  });
  return parts.length === 0 ? null : parts.join("; ");
}

/** Whether the restore is possible after `retryAfterSeconds`. */
export const waitsForOldNodes = ({ code, field }: Failure): boolean =>
  code === "conflict" && field === "oldNodesStopped";

/** Each node knows a minimum, so the highest one counts. Infinite if no node was ever removed. */
function removalAgeMs({ reports, lastRemoved }: ShardSurvey): number {
  if (lastRemoved === undefined) return Infinity;
  const ages = [...reports.values()].map(({ removal }) =>
    removal?.incarnation === lastRemoved ? removal.ageMs : 0,
  );
  return Math.max(0, ...ages);
}
