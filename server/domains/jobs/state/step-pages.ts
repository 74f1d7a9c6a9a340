/**
 * The records of the steps of a job (`client/wire/step-records.ts`) are lines of JSON in parts of its queue, its *pages*:
 * `QUEUE/job/ID.steps000`, `001` and so on. With one row, each step would write all earlier records to the history again. With
 * a row for each record, the end of a job would have no useful bound.
 *
 * Each line begins with the place of its record. The quotes in a text are escaped, so a search for bytes finds only true fields.
 */

import { Buffer } from "node:buffer";
import { newKinds, stepKinds, type StepRecord } from "../../../../client/wire/step-records.ts";
import { decodeJson, isCount } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { jobOfAddress, jobValueKey } from "./job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";

/** A page with this size gets no further line. */
export const fullPageBytes: number = 16 << 10;
export const pagesMax = 1_000;
const lineFeed = 10;
const comma = 44;
/** Above this size, the runtime searches faster than a loop. */
const searchedBytesMax = 2 << 10;
/** The kind is the last field of a place. */
const kindField = ',"kind":"';
const nthField = Buffer.from(',"nth":');
const holdField = Buffer.from(',"holdMs":');
const signalKind = Buffer.from(`${kindField}signal"`);
/** Only a record of children has this field. */
const idsField = ',"ids":[';

/** Whether these lines have a record of children. A value is a JSON string, so its quotes are escaped. */
export const hasIdsOfChildren = ({ buffer, byteOffset, byteLength }: Uint8Array): boolean =>
  Buffer.from(buffer, byteOffset, byteLength).includes(idsField);

const pageSuffixes: string[] = [];

export const pageKey = (queue: string, id: string, number: number): string =>
  jobValueKey(queue, id) + (pageSuffixes[number] ??= `.steps${String(number).padStart(3, "0")}`);

export const rangeOfPages = (queue: string, id: string): KeyRange =>
  prefixRange(`${jobValueKey(queue, id)}.steps`);

export interface PageKey {
  readonly queue: string;
  readonly id: string;
  readonly isFirst: boolean;
}

/** Null for all other keys. */
export function pageOfKey(key: string): PageKey | null {
  if (!key.endsWith(".steps", key.length - 3)) return null;
  const job = jobOfAddress(key);
  return job && { queue: job.queue, id: job.id, isFirst: job.suffix === "steps000" };
}

export const lineOf = ({ kind, name, at, ...rest }: StepRecord): Uint8Array =>
  Buffer.from(`${JSON.stringify({ name, at, kind, ...rest })}\n`);

const bufferOf = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength);

/** Each step runs several searches. For short bytes, this loop costs less than a `Buffer` and a call of the runtime. */
function lastIndexIn(bytes: Uint8Array, part: Uint8Array): number {
  if (bytes.length > searchedBytesMax) return bufferOf(bytes).lastIndexOf(part);
  for (let at = bytes.length - part.length; at >= 0; at--) {
    let equal = 0;
    while (equal < part.length && bytes[at + equal] === part[equal]) equal++;
    if (equal === part.length) return at;
  }
  return -1;
}

/** Whether a page or a line has a record that a worker of 1.4.0 would misread. */
export const isOrdered = (lines: Uint8Array): boolean => lastIndexIn(lines, holdField) >= 0;

/** Whether a page or a line has a record that a worker of 2.0.0 would misread. */
export const hasNewKind = (lines: Uint8Array): boolean =>
  newKinds.some((kind) => bufferOf(lines).includes(`${kindField}${kind}"`));

export const isOfSignal = (line: Uint8Array): boolean => lastIndexIn(line, signalKind) >= 0;

/** The lines of a page, without their ends. */
export function* linesIn(page: Uint8Array): Generator<Uint8Array> {
  for (let start = 0, end; (end = page.indexOf(lineFeed, start)) >= 0; start = end + 1)
    yield page.subarray(start, end);
}

/** Null if a program has written something else into a page. Only the place is checked. */
export function recordIn(line: Uint8Array): StepRecord | null {
  const record = (decodeJson(line) ?? {}) as Partial<StepRecord>;
  const { kind, name, at } = record;
  const isValid = stepKinds.some((each) => each === kind) && typeof name === "string";
  return isValid && isCount(at) ? (record as StepRecord) : null;
}

/** Pages that begin with a record. A longer page inherits that, so a job parses its first line only once. */
const validPages = new WeakSet<Uint8Array>();

export function beginsWithRecord(page: Uint8Array): boolean {
  if (validPages.has(page)) return true;
  const end = page.indexOf(lineFeed);
  const isValid = end >= 0 && recordIn(page.slice(0, end)) !== null;
  if (isValid) validPages.add(page);
  return isValid;
}

/** The page for a copy in which the queues of the children have other names. It is `page` itself if no name changes. */
export function withChildQueuesRenamed(
  page: Uint8Array,
  nameOf: (queue: string) => string,
): Uint8Array {
  if (!bufferOf(page).includes(idsField)) return page;
  const text = bufferOf(page).toString();
  const renamed = text.replaceAll(/[^\n]+/g, (line) => {
    const record = line.includes(idsField) ? recordIn(Buffer.from(line)) : null;
    return typeof record?.queue === "string"
      ? JSON.stringify({ ...record, queue: nameOf(record.queue) })
      : line;
  });
  return renamed === text ? page : new TextEncoder().encode(renamed);
}

/** The pages of one job, as they are when it is made. */
export class StepPages {
  readonly #queue: string;
  readonly #id: string;
  readonly #pages: Buffer[] = [];

  constructor(rows: RowReader, queue: string, id: string) {
    this.#queue = queue;
    this.#id = id;
    for (let number = 0; number < pagesMax; number++) {
      const row = rows.get(pageKey(queue, id, number));
      if (row === null) break;
      this.#pages.push(bufferOf(row.value));
    }
  }

  get bytes(): number {
    return this.#pages.reduce((sum, { length }) => sum + length, 0);
  }

  get namesChildren(): boolean {
    return this.#pages.some(hasIdsOfChildren);
  }

  get lineCount(): number {
    let count = 0;
    for (const page of this.#pages)
      for (let at = -1; (at = page.indexOf(lineFeed, at + 1)) >= 0;) count++;
    return count;
  }

  get records(): StepRecord[] {
    return this.#pages.flatMap((page) =>
      [...linesIn(page)].flatMap((line) => recordIn(line) ?? []),
    );
  }

  /** The signals that no wait has ended with. A wait of 1.4.0 has no record of its end. */
  get unreadSignals(): StepRecord[] {
    const { records } = this;
    const ends = records.filter(
      ({ kind, holdMs }) => kind === "end" || (kind === "wait" && holdMs === undefined),
    );
    const read = new Set(ends.map(({ name }) => name));
    return records.filter(
      ({ kind, name, problem }) => kind === "signal" && problem === undefined && !read.has(name),
    );
  }

  /** The record with the same place as this line. */
  inPlaceOf(line: Uint8Array): StepRecord | null {
    const bytes = bufferOf(line);
    const kindAt = bytes.indexOf(kindField) + kindField.length;
    return this.#recordWith(bytes.subarray(0, bytes.indexOf('"', kindAt) + 1));
  }

  /** The record of the children with this hash of a link. */
  withLink(hash: string): StepRecord | null {
    return this.#recordWith(`"link":"${hash}"`);
  }

  #recordWith(part: string | Buffer): StepRecord | null {
    for (const page of this.#pages) {
      const at = page.indexOf(part);
      if (at < 0) continue;
      const start = page.lastIndexOf(lineFeed, at) + 1;
      return recordIn(page.subarray(start, page.indexOf(lineFeed, at)));
    }
    return null;
  }

  /** Call it at most once. */
  append(rows: Rows, line: Uint8Array, revision: Index): void {
    const end = { queue: this.#queue, id: this.#id, count: this.#pages.length };
    appendLine(rows, { ...end, last: this.#pages.at(-1) }, line, revision);
  }
}

/** The number of pages of a job, and its last page. */
interface PagesEnd {
  readonly queue: string;
  readonly id: string;
  readonly count: number;
  readonly last: Uint8Array | undefined;
}

/** Reads only the first and the last page, so that a step takes the same time however many steps the job has. */
export function endOfPages(rows: RowReader, queue: string, id: string): PagesEnd {
  const first = rows.get(pageKey(queue, id, 0))?.value;
  if (first === undefined) return { queue, id, count: 0, last: undefined };
  const has = (count: number): boolean =>
    count <= pagesMax && rows.revisions(pageKey(queue, id, count - 1)) !== null;
  let [count, stride] = [1, 1];
  for (; has(count + stride); stride *= 2) count += stride;
  while ((stride >>= 1) > 0) if (has(count + stride)) count += stride;
  const last = count === 1 ? first : rows.get(pageKey(queue, id, count - 1))?.value;
  return { queue, id, count, last };
}

/** Returns the position `nth` of the last record in `lines` that has this field. Returns null if no record has the field. */
export function nthIn(lines: Uint8Array): number | null {
  const start = lastIndexIn(lines, nthField) + nthField.length;
  if (start < nthField.length) return null;
  let text = "";
  for (let at = start; at < Math.min(lines.length, start + 16) && lines[at] !== comma; at++)
    text += String.fromCharCode(lines[at] as number);
  return Number.parseInt(text, 10);
}

/** The `nth` that the next record of a worker must have. */
export function nextNth(rows: RowReader, { queue, id, count, last }: PagesEnd): number {
  for (let number = count - 1; number >= 0; number--) {
    const page = number === count - 1 ? last : rows.get(pageKey(queue, id, number))?.value;
    const nth = page === undefined ? null : nthIn(page);
    if (nth !== null) return nth + 1;
  }
  return 0;
}

export function appendLine(rows: Rows, end: PagesEnd, line: Uint8Array, revision: Index): void {
  const { queue, id, count, last } = end;
  const fits = last !== undefined && last.length < fullPageBytes;
  const value = new Uint8Array((fits ? last.length : 0) + line.length);
  if (fits) value.set(last);
  value.set(line, value.length - line.length);
  if (fits && validPages.has(last)) validPages.add(value);
  const key = pageKey(queue, id, count - Number(fits));
  rows.put({ key, value, contentType: "application/x-ndjson" }, revision);
}

export function removePages(rows: Rows, queue: string, id: string): void {
  for (let number = 0; number < pagesMax; number++)
    if (rows.remove(pageKey(queue, id, number)) === null) return;
}
