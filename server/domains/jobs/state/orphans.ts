/**
 * Cancels the descendants of a job that a transaction has cancelled. A tree has any size, so the commit only deletes its root.
 *
 *   1. The commit copies each record of children from the steps of the parent into a row `\0job-orphans/QUEUE\0HASH`. QUEUE has the children.
 *   2. While such a row exists, the leader proposes slices. So the work needs no client, and continues after a crash.
 *   3. A slice cancels the children of the first rows. A child with children of its own leaves further rows, as in 1.
 *
 * The request has checked its rights on the whole tree, but a running job may add children after that check. So the operation and the rows
 * carry the prefixes that its token may write. The commit is rejected if the parent has children elsewhere, and the slices leave such jobs.
 */

import { Buffer } from "node:buffer";
import type { StepRecord } from "../../../../client/wire/step-records.ts";
import { decodeJson } from "../../../base/json.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import { isKey } from "../../../state/commands/msgpack.ts";
import type { Row } from "../../../state/commands/row.ts";
import { queueNameBytesMax } from "../../../state/commands/transaction.ts";
import type { TransactionRun } from "../../../state/keys/transaction-run.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import type { Job } from "./job-record.ts";
import { duePrefix, jobValueKey, tokenAt } from "./job-rows.ts";
import { StepPages } from "./step-pages.ts";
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

/** A queue beyond the prefixes in which the job with these pages has unfinished children. */
export function forbiddenQueueOf(pages: StepPages, writable: WritablePrefixes): string | undefined {
  if (writable === null || !pages.namesChildren) return undefined;
  return unendedChildren(pages.records).find(
    ({ queue, ids }) => ids.length > 0 && !mayCancelIn(queue, writable),
  )?.queue;
}

/** Step 1. An import writes pages, so their records may have any fields. */
export function orphanChildren(
  { rows, revision }: TransactionRun,
  pages: StepPages,
  { queue: parentQueue, wallMs, writable }: { readonly queue: string } & Cancellation,
): void {
  for (const { queue, link, ids: given } of pages.namesChildren ? pages.records : []) {
    if (!isQueue(queue) || typeof link !== "string" || !Array.isArray(given)) continue;
    if (!mayCancelIn(queue, writable)) continue;
    const ids = given.filter(isId);
    const key = `${orphansPrefix}${queue}\0${hashOfLink(JSON.stringify([parentQueue, link, ids]))}`;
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

/** Step 3. A page may name any job, so only a job with the secret counts as a child. */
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
    const { parentQueue, link, wallMs, writable } = orphans;
    const ids = [...orphans.ids];
    for (let id; hasRoom() && (id = ids.shift()) !== undefined; count++) {
      const job = jobsIn(rows).find(queue, id);
      const parent = job?.state.parent;
      if (!job || parent?.queue !== parentQueue || hashOfLink(parent.link) !== link) continue;
      const pages = new StepPages(rows, queue, id);
      bytes += pages.bytes + job.valueBytes;
      orphanChildren(run, pages, { queue, wallMs, writable });
      cancelJobNow(run, job, wallMs);
    }
    if (ids.length === 0) rows.remove(key);
    else rows.put({ key, value: orphansBytes({ ...orphans, ids }), contentType: null }, revision);
  }
}
