/**
 * Tells the *parts* of a queue from the keys of users (`queue-parts.ts`). A program may have a key such as `builds/job/7.result`,
 * so the name and the content together make a part:
 *
 * | address | is a part if it has |
 * |---|---|
 * | `QUEUE/job/ID.done`, `.parent` | a deadline and the state of a job |
 * | `QUEUE/job/ID.result` | a `.parent`, or a deadline and a `.done` that keeps a result |
 * | `QUEUE/job/ID.steps000` | a record of a step as its first line |
 * | `QUEUE/due/_NAME` | the content of that setting |
 * | `QUEUE/progress/ID`, `QUEUE/imported/ID` | the content type of progress, or of a receipt |
 *
 * A key with a lease is no part. These tests decide what an entry does, so they must not change.
 */

import { Buffer } from "node:buffer";
import { progressType } from "../../../../client/wire/job-progress.ts";
import { decodeJson } from "../../../base/json.ts";
import { afterKey, type KeyRange } from "../../../state/commands/key-range.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import type { NewRow, RowReader } from "../../../state/rows/rows.ts";
import { concurrencyIn, isTakes, limitIn } from "./job-gate.ts";
import { isJobState } from "./job-migration.ts";
import { jobOfAddress, receiptType } from "./job-rows.ts";
import { jobStateIn } from "./job-state.ts";
import { beginsWithRecord } from "./step-pages.ts";

export const partPrefix = "\0part/";

export const partKeyOf = (address: string): string => partPrefix + address;

export const partRangeOf = ({ start, end }: KeyRange): KeyRange => ({
  start: partKeyOf(start),
  end: partKeyOf(end),
});

/** By the name after `QUEUE/due/_`: whether a row has the content of that setting. */
const settingForms: Readonly<Record<string, (row: NewRow) => boolean>> = {
  paused: ({ value }) => value.length === 0,
  limit: (row) => limitIn(row) !== null,
  concurrency: (row) => concurrencyIn(row) !== null,
  ended: ({ value }) => value[0] === "{".charCodeAt(0) && decodeJson(value) !== null,
  used({ value }) {
    const json = decodeJson(value);
    return Array.isArray(json) && json.every(isTakes);
  },
};

/** No program chooses such a name, so the settings of a job group need no test of their content. */
const ofGroups = String.raw`group\.all|(?:group|takes)\.[\da-f]{32}|progress\.[\da-f]{32}\.[\w-]{1,64}`;
const settingNames = Object.keys(settingForms).join("|");
const settingForm = new RegExp(`./due/_(?:(${settingNames})|${ofGroups})$`, "s");
const [progressFolder, receiptFolder] = ["/progress/", "/imported/"];

const hasTypedName = (key: string): boolean =>
  key.includes(progressFolder, 1) || key.includes(receiptFolder, 1);

/** An `expire` must be able to name the hidden row. No queue has such a long name. */
const addressBytesMax = keyBytesMax - partPrefix.length;

const fits = (key: string): boolean =>
  3 * key.length <= addressBytesMax || Buffer.byteLength(key) <= addressBytesMax;

/** Whether a part may have this key. Every put and get calls it. */
export const isAddress = (key: string): boolean =>
  !isHidden(key) &&
  ((key.includes("/job/") && jobOfAddress(key) !== null) ||
    (key.includes("/due/_") && settingForm.test(key)) ||
    hasTypedName(key)) &&
  fits(key);

/** The name of a queue may contain the folder of a typed part, so the result is only a guess for those. */
export function queueOfAddress(address: string): string {
  const job = jobOfAddress(address);
  if (job !== null) return job.queue;
  const found = settingForm.exec(address);
  if (found !== null) return address.slice(0, found.index + 1);
  const end = Math.max(address.lastIndexOf(progressFolder), address.lastIndexOf(receiptFolder));
  return address.slice(0, end);
}

/** It must show parts at their addresses. */
type RowGetter = Pick<RowReader, "get">;

export function isPart(rows: RowGetter, row: NewRow): boolean {
  const { key, value, contentType, expiresMs, lease } = row;
  if (lease !== undefined || !isAddress(key)) return false;
  if (contentType === progressType && key.includes(progressFolder, 1)) return true;
  if (contentType === receiptType && key.includes(receiptFolder, 1)) return true;
  const suffix = jobOfAddress(key)?.suffix;
  if (suffix === undefined) {
    const setting = settingForm.exec(key);
    return setting !== null && (settingForms[setting[1] ?? ""]?.(row) ?? true);
  }
  if (suffix === "result") return isResult(rows, row);
  if (suffix === "done" || suffix === "parent") return expiresMs !== undefined && isJobState(value);
  return beginsWithRecord(value);
}

function isResult(rows: RowGetter, { key, expiresMs }: NewRow): boolean {
  const beside = (suffix: string) => partAt(rows, key.slice(0, -"result".length) + suffix);
  const done = expiresMs === undefined ? null : beside("done");
  return Boolean(done && jobStateIn(done.value).keepResultMs) || beside("parent") !== null;
}

/** Null if the address has nothing, or a key of a user. */
export function partAt(rows: RowGetter, address: string): NewRow | null {
  const row = rows.get(address);
  return row !== null && isPart(rows, row) ? row : null;
}

const folders = String.raw`\/(?:progress\/.*|(?:due\/|imported\/|job\/(?:[\w-]{1,64}\.|u[\w-]{25}-))[^/]*)$`;
const [folderForm, ownFolderForm] = [
  new RegExp(`.${folders}`, "s"),
  new RegExp(`^${folders}`, "s"),
];

/** The text that all keys of the range begin with. */
function commonPrefixOf({ start, end }: KeyRange): string {
  let length = 0;
  while (length < start.length && start[length] === end[length]) length++;
  // The end of a prefix differs from it in the last character.
  if (end.length === length + 1 && end.charCodeAt(length) === start.charCodeAt(length) + 1)
    length++;
  return start.slice(0, length);
}

/**
 * Whether the range may show parts: it is one address, or lies within `QUEUE/due/`, `QUEUE/progress/`, `QUEUE/imported/` or the rows
 * of one job. `QUEUE/` and `QUEUE/job/` show none.
 */
export function namesParts(range: KeyRange): boolean {
  const { start, end } = range;
  if (isHidden(start)) return false;
  return folderForm.test(commonPrefixOf(range)) || (end === afterKey(start) && isAddress(start));
}

/** Whether such a range shows this part. `app/progress/` shows nothing of the queue `app/progress/mail`. */
export const showsPart = (range: KeyRange, address: string): boolean =>
  range.end === afterKey(range.start) ||
  ownFolderForm.test(commonPrefixOf(range).slice(queueOfAddress(address).length));
