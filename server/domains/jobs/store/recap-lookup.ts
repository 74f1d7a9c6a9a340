/**
 * Finds recaps, the newest first (`../state/recap-sheets.ts`). They have no index, so a filter scans the sheets, and a page may be empty.
 * Only a kept id leads to its sheet, by its revision.
 */

import { notImplemented, type Failure, type Result } from "../../../store/failure.ts";
import { valueBytesMax, type Row } from "../../../state/commands/row.ts";
import { jobDoneKey, jobValueKey } from "../state/job-rows.ts";
import { recapsFeature } from "../state/recap-operations.ts";
import { rangeErasureIn } from "../state/recap-ranges.ts";
import {
  coversQueue,
  isRecapOf,
  recapSettingsIn,
  recapSettingsKey,
  type Recap,
  type RecapFilter,
} from "../state/recaps.ts";
import { idInKeys } from "../state/reused-ids.ts";
import {
  placeIn,
  placeOfSheet,
  rangeErasurePrefix,
  recapBytes,
  recapHeadIn,
  recapHeadPrefix,
  revisionText,
  sheetIn,
  sheetsOf,
} from "../state/sheet-codec.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";

export interface RecapQuery extends RecapFilter {
  readonly isCancelled?: boolean | undefined;
  /** The jobs that have ended from `sinceMs` on, and before `untilMs`. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly limit: number;
  /** `next` of the page before. */
  readonly after?: string | undefined;
}

export interface FoundRecap extends Recap {
  /** The entry in which the job has ended. */
  readonly revision: number;
  /** The `after` of a page that begins with the next recap. */
  readonly next: string;
}

/** The revision and the position of a sheet, and the number of its recaps that are still to be listed. */
export const recapCursorForm = /^[\da-f]{18}\.\d{1,5}$/;

const listsMax = 4;
const [listedSheetsMax, listedBytesMax] = [1_000, 256 << 10];

const lacksRecaps: Failure = notImplemented(
  `records of jobs need the feature ${recapsFeature.feature}; upgrade all nodes, and end the hold`,
  "queue",
);

/** The text after the names of all sheets that begin with `start`. */
export const afterSheets = (start: string): string => `${start}~`;

/** The newest sheets whose names are before `end`. The read is linearizable, so a long search lets other requests run. */
export function sheetsBefore(
  { node, queue }: QueueAccess,
  end: string,
  limit: number = listedSheetsMax,
): Promise<Result<{ readonly rows: readonly Row[]; readonly more: boolean }>> {
  const prefix = sheetsOf(queue);
  const page = { limit, bytesMax: listedBytesMax, reverse: true };
  return node.replica.list({ prefix, end: prefix + end, ...page });
}

export const nameOfSheet = ({ key }: Row): string => key.slice(key.lastIndexOf("\0") + 1);

/** Recaps have the values and the steps of all jobs, so they need the right to read those. */
export async function checkRecapAccess({
  store,
  node,
  queue,
}: QueueAccess): Promise<Failure | null> {
  const prefix = jobValueKey(queue, "");
  const read = await store.list({ prefix, limit: 1, keysOnly: true, earlyEnd: "anywhere" });
  if (!read.ok) return read;
  return node.replica.hasFeature(recapsFeature.feature) ? null : lacksRecaps;
}

/** The start of the name of the newest sheet that may match. */
async function firstPlace(access: QueueAccess, id: string | null): Promise<string | Failure> {
  if (id === null) return "";
  const { store, node, queue } = access;
  const done = await store.get(jobDoneKey(queue, idInKeys(id)), local);
  if (!done.ok) return done;
  const head = await node.replica.get(recapHeadPrefix + queue, local);
  if (!head.ok) return head;
  const isKnown = done.row !== null && !recapHeadIn(head.row).hasReusedIds;
  return isKnown ? revisionText(done.row.revision) : "";
}

/** The sheets before this entry are erased, although slices may not have removed them yet. Call it before the sheets are read. */
async function erasedBefore({ node, queue }: QueueAccess): Promise<number | Failure> {
  for (let after: string | null = null; ;) {
    const page = { prefix: rangeErasurePrefix, after, limit: listedSheetsMax, reverse: true };
    const listed = await node.replica.list({ ...page, ...local });
    if (!listed.ok) return listed;
    const newest = listed.rows.map(rangeErasureIn).find(({ range }) => coversQueue(range, queue));
    if (newest !== undefined || !listed.more) return newest?.revision ?? 0;
    after = listed.last;
  }
}

function matches(query: RecapQuery, recap: Recap): boolean {
  const { isCancelled = recap.isCancelled, sinceMs = 0, untilMs = Infinity } = query;
  const isInTime = recap.endedMs >= sinceMs && recap.endedMs < untilMs;
  return isCancelled === recap.isCancelled && isInTime && isRecapOf(query, recap);
}

/** One page. Call `checkRecapAccess` first. */
export async function findRecaps(
  access: QueueAccess,
  query: RecapQuery,
): Promise<Result<{ readonly recaps: FoundRecap[]; readonly next: string | null }>> {
  const [resumed, left] = query.after?.split(".") ?? [];
  const first = resumed ?? (await firstPlace(access, query.id));
  if (typeof first !== "string") return first;
  const keptFrom = await erasedBefore(access);
  if (typeof keptFrom !== "number") return keptFrom;
  const found: FoundRecap[] = [];
  let [end, bytes] = [afterSheets(first), 0];
  for (let lists = 0; lists < listsMax; lists++) {
    const listed = await sheetsBefore(access, end, lists === 0 ? query.limit : undefined);
    if (!listed.ok) return listed;
    for (const row of listed.rows) {
      const [{ latestMs, recaps }, { revision }] = [sheetIn(row), placeOfSheet(row.key)];
      if (revision < keptFrom || latestMs < (query.sinceMs ?? 0))
        return { ok: true, recaps: found, next: null };
      end = placeIn(nameOfSheet(row));
      const unread = end === resumed ? recaps.slice(0, Number(left)) : recaps;
      for (const [at, recap] of [...unread.entries()].toReversed()) {
        if (!matches(query, recap)) continue;
        bytes += recapBytes(recap);
        const next = `${end}.${at}`;
        if (found.push({ ...recap, revision, next }) === query.limit || bytes >= valueBytesMax)
          return { ok: true, recaps: found, next };
      }
    }
    if (!listed.more) return { ok: true, recaps: found, next: null };
  }
  return { ok: true, recaps: found, next: `${end}.0` };
}

export async function newestRecap(
  access: QueueAccess,
  id: string,
): Promise<Result<{ readonly recap: FoundRecap | undefined }>> {
  for (let after: string | undefined; ;) {
    const page = await findRecaps(access, { id, group: null, limit: 1, after });
    if (!page.ok) return page;
    if (page.recaps.length > 0 || page.next === null) return { ok: true, recap: page.recaps[0] };
    after = page.next;
  }
}

export interface RecapStatus {
  readonly all: boolean;
  readonly bytesMax: number;
  readonly bytes: number;
  readonly oldestAtMs?: number | undefined;
}

/** Undefined if the queue has neither recaps nor settings for them. Call it after a linearizable read of the queue. */
export async function recapStatusOf({
  store,
  node,
  queue,
}: QueueAccess): Promise<Result<{ readonly records: RecapStatus | undefined }>> {
  if (!node.replica.hasFeature(recapsFeature.feature)) return { ok: true, records: undefined };
  const settings = await store.get(recapSettingsKey(queue), local);
  if (!settings.ok) return settings;
  const head = await node.replica.get(recapHeadPrefix + queue, local);
  if (!head.ok) return head;
  if (settings.row === null && head.row === null) return { ok: true, records: undefined };
  const oldest = await node.replica.list({ prefix: sheetsOf(queue), limit: 1, ...local });
  if (!oldest.ok) return oldest;
  const { all, bytes: bytesMax } = recapSettingsIn(settings.row);
  const oldestAtMs = oldest.rows[0] && sheetIn(oldest.rows[0]).recaps[0]?.endedMs;
  return { ok: true, records: { all, bytesMax, bytes: recapHeadIn(head.row).bytes, oldestAtMs } };
}
