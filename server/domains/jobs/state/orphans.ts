/**
 * Cancels the descendants of a job that a transaction has cancelled. A tree has any size, so the commit only deletes its root.
 *
 *   1. The commit checks that the token may write the queues of all descendants.
 *   2. It copies each record of children from the steps of the parent into a row `\0job-orphans/QUEUE\0HASH`. QUEUE has the children.
 *   3. While such a row exists, the leader proposes slices. So the work needs no client, and continues after a crash.
 *   4. A slice cancels the children of the first rows. A child with children of its own leaves further rows, as in 2.
 *
 * No descendant can add children after the commit, so the check stays true. But an import may write pages, so the rows carry the
 * prefixes that the token may write, and the slices cancel no job beyond them.
 */

import { Buffer } from "node:buffer";
import type { StepRecord } from "../../../../client/wire/step-records.ts";
import { decodeJson } from "../../../base/json.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import { isKey } from "../../../state/commands/msgpack.ts";
import type { Row } from "../../../state/commands/row.ts";
import { queueNameBytesMax, rangeRowsMax } from "../../../state/commands/transaction.ts";
import type { TransactionRun } from "../../../state/keys/transaction-run.ts";
import { firstKeysIn, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import type { AppendStepOperation } from "./job-operations.ts";
import type { Job } from "./job-record.ts";
import { duePrefix, jobValueKey, partsOfToken, tokenAt } from "./job-rows.ts";
import { hasIdsOfChildren, StepPages } from "./step-pages.ts";
import { hashOfLink } from "./step-records.ts";

export const orphansPrefix = "\0job-orphans/";

/** Null if the request may write all keys. */
export type WritablePrefixes = readonly string[] | null;

/** The members that each generation inherits from the request. */
interface Cancellation {
  /** The time of the cancellation. */
  readonly wallMs: number;
  readonly writable: WritablePrefixes;
}

/** Children that one transaction has added. `link` is the hash of their secret. */
interface Orphans extends Cancellation {
  readonly parentQueue: string;
  readonly link: string;
  readonly ids: readonly string[];
}

export const orphansIn = ({ value }: Pick<Row, "value">): Orphans => decodeJson(value) as Orphans;

export const orphansBytes = (orphans: Orphans): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(orphans));

const isQueue = (name: unknown): name is string =>
  typeof name === "string" &&
  name.isWellFormed() &&
  isKey(name) &&
  Buffer.byteLength(name) <= queueNameBytesMax;

const isId = (id: unknown): boolean => typeof id === "string" && /^[\w-]{1,64}$/.test(id);

const mayCancelIn = (queue: string, writable: WritablePrefixes): boolean =>
  writable === null ||
  [duePrefix(queue), jobValueKey(queue, "")].every((keys) =>
    writable.some((prefix) => keys.startsWith(prefix)),
  );

/** The records of children, each with the ids that have not reported an end. */
export function unendedChildren(records: readonly StepRecord[]) {
  const ended = new Set(
    records.flatMap(({ kind, name, at }) => (kind === "child" ? `${at} ${name}` : [])),
  );
  return records.flatMap(({ name, at, link, queue, ids }) =>
    isQueue(queue) && Array.isArray(ids)
      ? {
          queue,
          link,
          ids: ids.filter((_, nth) => !ended.has(`${at + nth} ${name}`)),
        }
      : [],
  );
}

/** The job with this id, if it is a child of the record. A page may name any job, so only a job with the secret counts. */
function childOf(
  rows: Rows,
  { queue, id }: Pick<Job, "queue" | "id">,
  { parentQueue, link }: { readonly parentQueue: string; readonly link: string | undefined },
): Job | null {
  const job = jobsIn(rows).find(queue, id);
  const parent = job?.state.parent;
  return parent?.queue === parentQueue && hashOfLink(parent.link) === link ? job : null;
}

/** A job counts as one more read for this many bytes of its steps. */
const bytesPerRead = 4 << 10;

/** Step 1. Each job that it looks up counts as a row that the transaction reads. */
export function checkDescendants(
  run: TransactionRun,
  root: Pick<Job, "queue" | "id">,
  writable: readonly string[],
): Failed | null {
  const [{ rows }, parents] = [run, [root]];
  for (const { queue: parentQueue, id: parentId } of parents) {
    const pages = new StepPages(rows, parentQueue, parentId);
    run.readsLeft -= Math.floor(pages.bytes / bytesPerRead);
    for (const { queue, link, ids } of pages.namesChildren ? unendedChildren(pages.records) : []) {
      if (ids.length > 0 && !mayCancelIn(queue, writable))
        return rejected("childrenForbidden", queue);
      for (const id of ids.filter(isId)) {
        if (--run.readsLeft < 0) return rejected("treeTooLarge", null, rangeRowsMax);
        const child = childOf(rows, { queue, id }, { parentQueue, link });
        if (child?.state.clearedLeases !== undefined) parents.push(child);
      }
    }
  }
  return null;
}

/** The start of the keys of the rows for one record of children. */
const prefixOfRecord = (queue: string, link: string): string =>
  `${orphansPrefix}${queue}\0${hashOfLink(link)}`;

/** Whether the slices will cancel the job. Imported jobs may form a cycle. */
function isOrphan(rows: Rows, named: Pick<Job, "queue" | "id">): boolean {
  let job = hasOrphans(rows) ? jobsIn(rows).find(named.queue, named.id) : null;
  for (let depth = 0; job?.state.parent !== undefined && depth < rangeRowsMax; depth++) {
    const { queue, id, link } = job.state.parent;
    const hash = hashOfLink(link);
    const [key] = firstKeysIn(rows, prefixRange(prefixOfRecord(job.queue, hash)), 1);
    const row = key === undefined ? null : rows.get(key);
    if (row !== null && orphansIn(row).parentQueue === queue) return true;
    job = new StepPages(rows, queue, id).withLink(hash) && jobsIn(rows).find(queue, id);
  }
  return false;
}

export const addsChildrenOfOrphan = (
  rows: Rows,
  { queue, token, line }: AppendStepOperation,
): boolean =>
  hasIdsOfChildren(line) && isOrphan(rows, { queue, id: partsOfToken(token)?.id ?? "" });

/** Step 2. An import writes pages, so their records may have any fields. */
export function orphanChildren(
  { rows, revision }: TransactionRun,
  pages: StepPages,
  { queue: parentQueue, wallMs, writable }: { readonly queue: string } & Cancellation,
): void {
  for (const { queue, link, ids: given } of pages.namesChildren ? pages.records : []) {
    if (!isQueue(queue) || typeof link !== "string" || !Array.isArray(given)) continue;
    if (!mayCancelIn(queue, writable)) continue;
    const ids = given.filter(isId);
    const key = prefixOfRecord(queue, link) + hashOfLink(JSON.stringify([parentQueue, ids]));
    const value = orphansBytes({ parentQueue, link, ids, wallMs, writable });
    rows.put({ key, value, contentType: null }, revision);
  }
}

export function cancelJobNow(run: TransactionRun, { queue, token }: Job, wallMs: number): void {
  const { rows, revision, rules } = run;
  rules.jobs.run({ rows, revision, wallMs }, { op: "cancelJob", queue, token: tokenAt(token, 0) });
}

const firstOrphans = (rows: RowReader): string | undefined =>
  firstKeysIn(rows, prefixRange(orphansPrefix), 1)[0];

export const hasOrphans = (rows: RowReader): boolean => firstOrphans(rows) !== undefined;

export const sliceOrphansMax = 64;
const sliceBytesMax = 1 << 20;

/** Step 4. */
export function cancelOrphans(run: TransactionRun): void {
  const { rows, revision } = run;
  let [count, bytes] = [0, 0];
  const hasRoom = (): boolean => count < sliceOrphansMax && bytes < sliceBytesMax;
  for (let key; hasRoom() && (key = firstOrphans(rows)) !== undefined; count++) {
    const row = rows.get(key);
    if (row === null) return;
    const [orphans, queue] = [
      orphansIn(row),
      key.slice(orphansPrefix.length, key.indexOf("\0", 1)),
    ];
    const { wallMs, writable } = orphans;
    const ids = [...orphans.ids];
    for (let id; hasRoom() && (id = ids.shift()) !== undefined; count++) {
      const job = childOf(rows, { queue, id }, orphans);
      if (job === null) continue;
      const pages = new StepPages(rows, queue, id);
      bytes += pages.bytes + job.valueBytes;
      orphanChildren(run, pages, { queue, wallMs, writable });
      cancelJobNow(run, job, wallMs);
    }
    if (ids.length === 0) rows.remove(key);
    else rows.put({ key, value: orphansBytes({ ...orphans, ids }), contentType: null }, revision);
  }
}
