/**
 * The kinds of rows of jobs. The name in their keys is a queue. A queue is no key, so these rows have no owner: rights and shards
 * follow from the key form of a job (`state/job-view.ts`). The name of a part is its address. A split may rename the queue.
 */

import { firstKey } from "../../state/commands/key-range.ts";
import type { Row } from "../../state/commands/row.ts";
import { toAll, type PlacesOf, type RowKind } from "../../store/row-transfer.ts";
import { jobGroupPrefix } from "./state/job-groups.ts";
import { jobHistoryKey } from "./state/job-history.ts";
import { migrationKey, migrationRow } from "./state/job-migration.ts";
import { orderPrefix } from "./state/job-order.ts";
import { encodeRecord, jobInRecord, largeValuePrefix, recordPrefix } from "./state/job-record.ts";
import { dueKey, duePrefix, jobGroupLanes } from "./state/job-rows.ts";
import { jobStateIn } from "./state/job-state.ts";
import { queueListKey, queueListPrefix } from "./state/job-table.ts";
import { queueOfPrefix, stateRowOf } from "./state/job-view.ts";
import { orphansBytes, orphansIn, orphansPrefix } from "./state/orphans.ts";
import { fullPageBytes, pageOfKey } from "./state/step-pages.ts";
import { stepsIndexPrefix } from "./state/step-upkeep.ts";
import { takenIndexPrefix } from "./state/taken-jobs.ts";
import { isAddress, namesParts, partKeyOf, partPrefix, showsPart } from "./state/part-addresses.ts";
import { partMigrationKey } from "./state/part-migration.ts";

/** The row follows the state of a job of its queue. */
const withState =
  (tokenOf: (row: Row) => string): PlacesOf =>
  (row, split, name) => {
    const queue = split.newName(name);
    const key = row.key.replace(`/${name}\0`, () => `/${queue}\0`);
    return [[split.shardOf(dueKey(queue, tokenOf(row))), { ...row, key }]];
  };

/** The value of the row is the token of its job. */
const withJob = withState(({ value }) => new TextDecoder().decode(value));

const withQueue = withState(() => "");

/** The state in a record may name queues. A hint has only the token. */
const withRecord: PlacesOf = (row, split, name) => {
  const job = jobInRecord(name, row);
  if (job === null) return withJob(row, split, name);
  const state = split.renamed(stateRowOf(dueKey(name, job.token), job));
  split.addAddress(state, job.valueBytes);
  const queue = split.newName(name);
  const moved = { ...job, queue, stateBytes: state.value, state: jobStateIn(state.value) };
  const value = state.value === job.stateBytes ? row.value : encodeRecord(moved);
  return withQueue({ ...row, value }, split, name);
};

const asOrphans: PlacesOf = (row, split, name) => {
  const orphans = orphansIn(row);
  // The prefixes of the token do not follow the new names.
  if (orphans.writable !== null && split.hasRenames)
    split.addProblem(
      "the nodes are still cancelling the descendants of a job; split again in a moment",
    );
  const value = orphansBytes({ ...orphans, parentQueue: split.newName(orphans.parentQueue) });
  return withQueue({ ...row, value }, split, name);
};

const asListedQueue: PlacesOf = (row, split, name) => {
  const queue = split.newName(queueOfPrefix(name));
  return [[split.shardOf(duePrefix(queue)), { ...row, key: queueListKey(queue) }]];
};

/** A renamed queue may come before the place of an unfinished migration, so that migration begins again. */
const asMigration: PlacesOf = (row, split) =>
  toAll(row.value.length === 0 ? row : { ...row, value: migrationRow(firstKey).value }, split);

const withAddress: PlacesOf = (row, split, address) => {
  const part = split.renamed({ ...row, key: address });
  split.addAddress(part, 0);
  return [[split.shardOf(part.key), { ...part, key: partKeyOf(part.key) }]];
};

/** The length of an id that a node has made. It begins with a counter. */
const madeIdLength = 20;

const hasMadeId = (key: string): boolean => key.charCodeAt(key.length - madeIdLength - 1) === 0;

/** The history has the changes of these rows only during an export (`state/job-history.ts`). */
const ofRecords = { owner: null, history: "partial", export: "derived" } as const;
const ofJobs = { ...ofRecords, export: { lines: "jobs" } } as const;
/** These rows follow from the records. */
const ofLookups = { owner: null, history: "none", export: "derived" } as const;

export const jobRows: readonly RowKind[] = [
  { ...ofJobs, prefix: recordPrefix, cache: { hasNeighbours: hasMadeId }, split: withRecord },
  { ...ofJobs, prefix: largeValuePrefix, split: withQueue },
  {
    ...ofRecords,
    prefix: orderPrefix,
    // If the rewritten bytes counted, a busy queue would be flushed so often that most of its jobs would pass through SQLite.
    cache: { isRewritten: true, hasNeighbours: () => true },
    split: withQueue,
  },
  { ...ofRecords, prefix: queueListPrefix, split: asListedQueue },
  { ...ofRecords, prefix: jobHistoryKey, split: "drop" },
  { ...ofRecords, prefix: migrationKey, split: asMigration },
  { ...ofRecords, prefix: partMigrationKey, split: asMigration },
  {
    prefix: partPrefix,
    owner: "name",
    addresses: { hasKey: isAddress, areShownIn: namesParts, isShownIn: showsPart },
    export: { lines: "jobs" },
    split: withAddress,
  },
  { ...ofLookups, prefix: takenIndexPrefix, split: withJob },
  { ...ofLookups, prefix: jobGroupPrefix, split: withState(() => jobGroupLanes) },
  // An export asks whether such a row existed at its revision (`store/past-jobs.ts`).
  { owner: null, export: "derived", prefix: orphansPrefix, split: asOrphans },
  { ...ofLookups, prefix: stepsIndexPrefix, split: withQueue },
];

/** Each run and each signal of a job reads all pages of its steps. */
export const isPageOfSteps = ({ key, value }: Row): boolean =>
  value.byteLength <= 2 * fullPageBytes && pageOfKey(key) !== null;
