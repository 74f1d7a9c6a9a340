/** The children that get each kind of hidden row. A kind without a rule stops the split, because its rows might be lost. */

import { revisionsOfShard, shardOfSelection } from "../../client/wire/shard-key.ts";
import { definitionText } from "../../server/domains/indexes/store/index-text.ts";
import { dueKey, duePrefix, jobGroupLanes } from "../../server/domains/jobs/state/job-rows.ts";
import { firstKey } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { IndexList, StoredIndex } from "../../server/domains/indexes/state/index-list.ts";
import { textOf } from "../../server/domains/indexes/state/index-rows.ts";
import { migrationRow } from "../../server/domains/jobs/state/job-migration.ts";
import { encodeRecord, jobInRecord } from "../../server/domains/jobs/state/job-record.ts";
import { jobStateIn } from "../../server/domains/jobs/state/job-state.ts";
import { queueListKey } from "../../server/domains/jobs/state/job-table.ts";
import { queueOfPrefix, stateRowOf } from "../../server/domains/jobs/state/job-view.ts";
import {
  isHidden,
  leaseKey,
  leaseOfKey,
  placeKey,
  queueOfPlace,
  tokenOfPlace,
} from "../../server/state/rows/hidden-rows.ts";
import { headOf, isHeadKey } from "../../server/domains/streams/state/stream-rows.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { archiveElections } from "../../server/store/archive.ts";
import { standbyElections } from "../../server/store/standby.ts";
import type { BackupReader } from "../../storage/snapshots/backup-file.ts";
import { shardIn, type SplitPlan } from "./split-plan.ts";
import type { SplitSurvey } from "./split-survey.ts";

export interface Parent {
  readonly plan: SplitPlan;
  readonly source: BackupReader;
  readonly survey: SplitSurvey;
  /** The numbers of its children. */
  readonly shards: readonly number[];
}

/** A row for a child. Its columns still have the revisions and the lease of the parent. */
type Placed = readonly [shard: number, row: Row];
/** `name` is the text of the key between its kind and the next NUL. */
type Rule = (row: Row, parent: Parent, name: string) => readonly Placed[];

/**
 * A revision, a lease or a lock token in a child. Clients take the shard from such a number. No child has a lower number than its
 * parent, so tokens only grow.
 */
export const movedTo = <T extends number>(shard: number, revision: T): T =>
  (shard * revisionsOfShard + (revision % revisionsOfShard)) as T;

function partsOf(key: string): { readonly kind: string; readonly name: string } {
  const [, kind = "", name = ""] =
    /^((?:queue\/)?[^/]*)\/?(.*)$/s.exec(key.split("\0")[1] ?? "") ?? [];
  return { kind, name };
}

const dropped: Rule = () => [];
const toAll: Rule = (row, { shards }) => shards.map((shard) => [shard, row]);
const byName: Rule = (row, { plan }, name) => [[shardIn(plan.layout, name), row]];

/** The row follows the state of a job of its queue. */
const withState =
  (tokenOf: (row: Row) => string): Rule =>
  (row, { plan }, name) => {
    const queue = plan.renames.queue(name);
    const key = row.key.replace(`/${name}\0`, () => `/${queue}\0`);
    return [[shardIn(plan.layout, dueKey(queue, tokenOf(row))), { ...row, key }]];
  };

/** The value of the row is the token of its job. */
const withJob = withState(textOf);

const withQueue = withState(() => "");

/** The state in a record may name queues. A hint has only the token. */
const withRecord: Rule = (row, parent, name) => {
  const job = jobInRecord(name, row);
  if (job === null) return withJob(row, parent, name);
  const state = parent.plan.renames.row(stateRowOf(dueKey(name, job.token), job));
  parent.survey.addJob(state, job.valueBytes);
  const queue = parent.plan.renames.queue(name);
  const moved = { ...job, queue, stateBytes: state.value, state: jobStateIn(state.value) };
  const value = state.value === job.stateBytes ? row.value : encodeRecord(moved);
  return withQueue({ ...row, value }, parent, name);
};

/** The head of a job's output names the queue. */
const withStream: Rule = (row, parent, name) =>
  (isHeadKey(row.key) ? withOwner : byName)(row, parent, name);

/** The row is the head of a stream, or has fields of a head. */
const withOwner: Rule = (row, parent, name) => {
  const head = headOf(row);
  if (head?.owner === undefined) return byName(row, parent, name);
  const json = JSON.stringify({ ...head, owner: parent.plan.renames.owner(head.owner) });
  return byName({ ...row, value: new TextEncoder().encode(json) }, parent, name);
};

const placeIn = (shard: number, row: Row): Placed => [
  shard,
  { ...row, key: placeKey(queueOfPlace(row.key) ?? "", movedTo(shard, tokenOfPlace(row.key))) },
];

/** The child of a key, a lock or an election. Null for a token, and for the report of an archiver or a standby. */
function shardOfLeased(key: string, { layout, renames, source }: SplitPlan): number | null {
  if (!isHidden(key)) return shardIn(layout, renames.row({ key, value: new Uint8Array() }).key);
  const { kind, name } = partsOf(key);
  const isReport =
    kind === "queue/election" &&
    source.name === defaultKeyspace &&
    [archiveElections, standbyElections].some((prefix) => name.startsWith(prefix));
  return isReport || kind === "queue/token" ? null : shardIn(layout, name);
}

/** The children that have rows of the lease. A lease without rows goes to the first child. */
function shardsOfLease(lease: number, { plan, source, shards }: Parent): readonly number[] {
  const keys = source.keysOfLease(lease).filter((key) => partsOf(key).kind !== "queue/owner");
  if (keys.length === 0) return shards.slice(0, 1);
  return [...new Set(keys.flatMap((key) => shardOfLeased(key, plan) ?? []))].sort((a, b) => a - b);
}

const withPlace: Rule = (row, { plan }) => {
  const shard = shardOfLeased(row.key, plan);
  return shard === null ? [] : [placeIn(shard, row)];
};

export const hiddenRules: ReadonlyMap<string, Rule> = new Map(
  Object.entries<Rule>({
    lease(row, parent) {
      const lease = leaseOfKey(row.key) ?? 0;
      const shards = shardsOfLease(lease, parent);
      if (shards.length > 1) parent.survey.addPartedLease(lease, shards);
      return shards.map((shard) => [shard, { ...row, key: leaseKey(movedTo(shard, lease)) }]);
    },
    "queue/owner": (row, parent) =>
      shardsOfLease(tokenOfPlace(row.key), parent).map((shard) => placeIn(shard, row)),
    "queue/lock": withPlace,
    "queue/election": withPlace,
    "queue/token": dropped,
    catalog: dropped,
    dates: toAll,
    job: withRecord,
    "job-value": withQueue,
    order: withQueue,
    jobs(row, { plan }, name) {
      const queue = plan.renames.queue(queueOfPrefix(name));
      return [[shardIn(plan.layout, duePrefix(queue)), { ...row, key: queueListKey(queue) }]];
    },
    // A renamed queue may come before the place of an unfinished migration, so that migration begins again.
    "job-migration": (row, parent, name) =>
      toAll(
        row.value.length === 0 ? row : { ...row, value: migrationRow(firstKey).value },
        parent,
        name,
      ),
    "job-history": dropped,
    taken: withJob,
    group: withState(() => jobGroupLanes),
    steps: withQueue,
    stream: withStream,
    "stream-output": withOwner,
    // The row without a name makes the sweep run.
    "stream-sweep": (row, parent, name) => (name === "" ? toAll : byName)(row, parent, name),
    series: byName,
    "series-page": byName,
    "series-levels": toAll,
    // `parent-split.ts` merges these pending values into their series.
    "series-tree": dropped,
    "series-branch": dropped,
    "series-block": dropped,
    // The nodes build the indexes again.
    "index-list": (row, { plan: { layout }, shards, survey }) => {
      const list = JSON.parse(textOf(row)) as IndexList<StoredIndex>;
      for (const each of list.indexes) {
        if (
          each.unique !== true ||
          layout === null ||
          shardOfSelection({ prefix: each.prefix }, layout) !== null
        )
          continue;
        survey.addProblem(
          `the keys of the index ${definitionText(each)} would be on several shards; delete the index in the source, or give its keys one shard key, and make a new backup`,
        );
      }
      return shards.map((shard) => {
        const indexes = list.indexes
          .filter(
            ({ prefix }) => ((layout && shardOfSelection({ prefix }, layout)) ?? shard) === shard,
          )
          .map((index) => ({ ...index, isReady: false, blocked: undefined }));
        const value = new TextEncoder().encode(JSON.stringify({ ...list, indexes, dropped: [] }));
        return [shard, { ...row, value }];
      });
    },
    index: dropped,
    "index-progress": dropped,
    "index-removed": dropped,
    deno(row, { plan, survey }, name) {
      survey.denoRows++;
      if (plan.layout === null) return [[0, row]];
      survey.addProblem(
        `the Deno KV database ${JSON.stringify(name)} cannot have shards; move it with --shards 1, delete its keys in the source, and make a new backup`,
      );
      return [];
    },
  }),
);

export function placesOfHidden(row: Row, parent: Parent): readonly Placed[] {
  const { kind, name } = partsOf(row.key);
  const rule = hiddenRules.get(kind);
  if (rule !== undefined) return rule(row, parent, name);
  parent.survey.addProblem(
    `this version cannot split the internal rows of the kind ${kind}; use the version of the nodes`,
  );
  return [];
}
