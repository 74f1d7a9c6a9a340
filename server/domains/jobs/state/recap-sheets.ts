/**
 * Stores and bounds the recaps of ended jobs (`recaps.ts`). The jobs of a queue that end in one entry share a hidden row, a *sheet*,
 * because a row for each job would double the cost of a job. To erase one recap, an entry writes its sheet again.
 *
 * | key | value |
 * |---|---|
 * | `\0ended/QUEUE\0REVISION NTH BYTES` | a `Sheet`, with a deadline |
 * | `\0ended-head/QUEUE` | a `RecapHead`. It exists while the queue has a sheet |
 * | `\0ended-excess/QUEUE` | empty. The queue is above its bound, and slices of the leader remove the rest |
 * | `\0ended-range/REVISION` | a `RangeErasure` (`recap-ranges.ts`) |
 * | `QUEUE/due/_ended` | the `RecapSettings`, unless they are the default |
 *
 * The key of a sheet has its size. So neither an expiry nor the removal of the oldest sheets reads a value.
 */

import type { Index } from "../../../raft/entry.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import { noBytes, type Row } from "../../../state/commands/row.ts";
import { firstKeysIn, ScanEffort, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import type { EraseRecapsOperation, SetRecapsOperation } from "./recap-operations.ts";
import {
  defaultRecapSettings,
  isRecapOf,
  recapSettingsIn,
  recapSettingsKey,
  type NewRecap,
  type Recap,
  type RecapSettings,
} from "./recaps.ts";
import { isReused } from "./reused-ids.ts";
import {
  bytesOfSheet,
  encodeSheet,
  placeOfSheet,
  recapBytes,
  recapExcessPrefix,
  recapHeadIn,
  recapHeadPrefix,
  revisionText,
  sheetIn,
  sheetKey,
  sheetsOf,
  storedBytes,
  type RecapHead,
  type Sheet,
  type SheetPlace,
} from "./sheet-codec.ts";

export interface SheetScope {
  readonly rows: Rows;
  readonly revision: Index;
}

/** These numbers decide what an entry does, so a change needs a feature. */
const fullSheetBytes = 64 << 10;
export const removedMax = { sheets: 1_024, bytes: 4 << 20 };
const spareBytesMax = 32 << 10;
const shedQueuesMax = 256;
const shedShare = 1 / 8;

const encoder = new TextEncoder();

/** The sheets of one queue during a change. Call `save` after the last change. */
export class QueueSheets {
  readonly head: RecapHead;
  readonly #scope: SheetScope;
  readonly #queue: string;

  constructor(scope: SheetScope, queue: string) {
    this.head = recapHeadIn(scope.rows.get(recapHeadPrefix + queue));
    this.#scope = scope;
    this.#queue = queue;
  }

  put(place: SheetPlace, sheet: Sheet, expiresMs: number | undefined): void {
    const value = encodeSheet(sheet);
    const key = sheetKey(place, storedBytes(this.#queue, value));
    this.#scope.rows.put({ key, value, contentType: null, expiresMs }, this.#scope.revision);
    this.head.bytes += bytesOfSheet(key);
  }

  remove(key: string): void {
    this.#scope.rows.remove(key);
    this.head.bytes -= bytesOfSheet(key);
  }

  /** Removes the oldest sheets until it has freed `bytes`, or has used up `left`. It stops at the sheets of the entry `before`. */
  removeOldest(bytes: number, left = { ...removedMax }, before?: number): void {
    const range = prefixRange(sheetsOf(this.#queue));
    const end = before === undefined ? range.end : range.start + revisionText(before);
    const keys: string[] = [];
    // With an effort, the table remembers where the deleted rows are.
    const effort = new ScanEffort(Infinity);
    const options = { reverse: false, keysOnly: true, indexOnly: true, effort };
    for (const { key } of this.#scope.rows.scan({ start: range.start, end }, options)) {
      keys.push(key);
      bytes -= bytesOfSheet(key);
      left.bytes -= bytesOfSheet(key);
      if (Math.min(bytes, left.bytes, --left.sheets) <= 0) break;
    }
    for (const key of keys) this.remove(key);
  }

  /** With `bytesMax`, it first removes the oldest sheets above that bound. It frees some more, so that few entries need a scan. */
  save(bytesMax?: number): void {
    const [{ rows, revision }, { head }] = [this.#scope, this];
    if (bytesMax !== undefined && head.bytes > bytesMax)
      this.removeOldest(head.bytes - bytesMax + Math.min(spareBytesMax, bytesMax / 64));
    const hadExcess = head.hasExcess;
    head.hasExcess = bytesMax === undefined ? hadExcess && head.bytes > 0 : head.bytes > bytesMax;
    const put = (key: string, value: Uint8Array) =>
      rows.put({ key, value, contentType: null }, revision);
    if (head.hasExcess && !hadExcess) put(recapExcessPrefix + this.#queue, noBytes);
    if (hadExcess && !head.hasExcess) rows.remove(recapExcessPrefix + this.#queue);
    if (head.bytes === 0) rows.remove(recapHeadPrefix + this.#queue);
    else put(recapHeadPrefix + this.#queue, encoder.encode(JSON.stringify(head)));
  }
}

const settingsOf = (rows: RowReader, queue: string): RecapSettings =>
  recapSettingsIn(rows.get(recapSettingsKey(queue)));

/** Writes the recaps of one entry. */
export function writeSheets(
  scope: SheetScope,
  all: readonly NewRecap[],
  bytesMaxOf: (queue: string) => number,
): void {
  const { rows, revision } = scope;
  for (const [queue, ofQueue] of Map.groupBy(all, (each) => each.queue)) {
    const sheets = new QueueSheets(scope, queue);
    const { head } = sheets;
    for (const { recap } of ofQueue) {
      head.latestMs = Math.max(head.latestMs, recap.endedMs);
      head.hasReusedIds ||= isReused(recap.id, recap.state);
    }
    let nth = 0;
    for (const [keptMs, kept] of Map.groupBy(ofQueue, (each) => each.keptMs)) {
      for (const recaps of inSheets(kept)) {
        const sheet = { latestMs: head.latestMs, recaps };
        sheets.put({ queue, revision, nth: nth++ }, sheet, rows.timeMs + keptMs);
      }
    }
    sheets.save(bytesMaxOf(queue));
  }
}

function* inSheets(all: readonly NewRecap[]): Generator<Recap[]> {
  let [recaps, bytes]: [Recap[], number] = [[], 0];
  for (const { recap } of all) {
    recaps.push(recap);
    if ((bytes += recapBytes(recap)) < fullSheetBytes) continue;
    yield recaps;
    [recaps, bytes] = [[], 0];
  }
  if (recaps.length > 0) yield recaps;
}

export function afterSheetExpiry(rows: Rows, key: string, revision: Index): number {
  const sheets = new QueueSheets({ rows, revision }, placeOfSheet(key).queue);
  sheets.head.bytes -= bytesOfSheet(key);
  sheets.save();
  return 0;
}

export function setRecaps(scope: SheetScope, { queue, all, bytes }: SetRecapsOperation): void {
  const { rows, revision } = scope;
  const before = settingsOf(rows, queue);
  const after = { all: all ?? before.all, bytes: bytes ?? before.bytes };
  const [key, value] = [recapSettingsKey(queue), encoder.encode(JSON.stringify(after))];
  if (!after.all && after.bytes === defaultRecapSettings.bytes) rows.remove(key);
  else rows.put({ key, value, contentType: "application/json" }, revision);
  new QueueSheets(scope, queue).save(after.bytes);
}

/** Returns the number of erased recaps. */
export function eraseRecaps(scope: SheetScope, operation: EraseRecapsOperation): number {
  const { queue } = operation;
  const sheets = new QueueSheets(scope, queue);
  let count = 0;
  for (const name of operation.sheets) {
    const row = scope.rows.get(sheetsOf(queue) + name);
    if (row === null) continue;
    const { latestMs, recaps } = sheetIn(row);
    const others = recaps.filter((recap) => !isRecapOf(operation, recap));
    if (others.length === recaps.length) continue;
    count += recaps.length - others.length;
    sheets.remove(row.key);
    if (others.length > 0)
      sheets.put(placeOfSheet(row.key), { latestMs, recaps: others }, row.expiresMs);
  }
  if (count > 0) sheets.save();
  return count;
}

export const queueWithExcess = (rows: RowReader): string | undefined =>
  firstKeysIn(rows, prefixRange(recapExcessPrefix), 1)[0]?.slice(recapExcessPrefix.length);

/** A slice for a queue that is still above its bound. */
export function trimRecaps(scope: SheetScope): void {
  const queue = queueWithExcess(scope.rows);
  if (queue !== undefined) new QueueSheets(scope, queue).save(settingsOf(scope.rows, queue).bytes);
}

function firstHeads(rows: RowReader): Row[] {
  const heads: Row[] = [];
  for (const row of rows.scan(prefixRange(recapHeadPrefix), { reverse: false, keysOnly: false }))
    if (heads.push(row) === shedQueuesMax) break;
  return heads;
}

/** At least this many bytes become free if slices run `shedRecaps`. Beyond the queues of one slice, it counts only up to `enough`. */
export function sheddableBytes(rows: RowReader, enough = 0): number {
  let [bytes, count] = [0, 0];
  for (const row of rows.scan(prefixRange(recapHeadPrefix), { reverse: false, keysOnly: false })) {
    bytes += recapHeadIn(row).bytes;
    if (++count >= shedQueuesMax && bytes >= enough) break;
  }
  return bytes;
}

/** A slice while space is short. The largest queues lose a share of their recaps, and the leader then measures again. */
export function shedRecaps(scope: SheetScope): void {
  const queues = firstHeads(scope.rows)
    .map((row) => ({ queue: row.key.slice(recapHeadPrefix.length), ...recapHeadIn(row) }))
    .sort((a, b) => b.bytes - a.bytes);
  const left = { ...removedMax };
  for (const { queue, bytes } of queues) {
    if (Math.min(left.sheets, left.bytes) <= 0 || bytes < shedShare * (queues[0]?.bytes ?? 0))
      return;
    const sheets = new QueueSheets(scope, queue);
    sheets.removeOldest(shedShare * bytes, left);
    sheets.save();
  }
}
