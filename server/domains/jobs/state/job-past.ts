/**
 * The times and the last errors of a job. They are the end of its record (`job-record.ts`), and no part of its state, because equal
 * states share their parsing. A job that has neither has no further bytes.
 *
 *     added (6 bytes)  first take (6 bytes)  last take (6 bytes)  errors as JSON, if there are any
 */

import { Buffer } from "node:buffer";
import { decodeJson } from "../../../base/json.ts";
import { noBytes } from "../../../state/commands/row.ts";

/** Each time is a time of day, or 0 if it is unknown. */
export interface JobPast {
  readonly addedMs: number;
  readonly startedMs: number;
  readonly takenMs: number;
  /** A list of `PastError` as JSON, or empty. Each move writes it again, so it stays encoded. */
  readonly errors: Uint8Array;
}

/** The take and the end of a failed attempt. `error` is null if its lease has run out. */
export type PastError = readonly [takenMs: number, endedMs: number, error: string | null];

export const noPast: JobPast = { addedMs: 0, startedMs: 0, takenMs: 0, errors: noBytes };

const errorsMax = 10;
/** A quota does not count the errors, so they must stay small. The state has the whole last error. */
const errorLengthMax = 256;
const timeBytes = 6;
const timesBytes = 3 * timeBytes;

export const addedPast = (addedMs: number | undefined): JobPast =>
  addedMs === undefined ? noPast : { addedMs, startedMs: 0, takenMs: 0, errors: noBytes };

export const takenPast = ({ addedMs, startedMs, errors }: JobPast, takenMs: number): JobPast => ({
  addedMs,
  startedMs: startedMs || takenMs,
  takenMs,
  errors,
});

export const errorsIn = ({ errors }: JobPast): readonly PastError[] =>
  errors.length === 0 ? [] : (decodeJson(errors) as PastError[]);

export function withError(past: JobPast, endedMs: number, text: string | null): JobPast {
  const isLong = text !== null && text.length > errorLengthMax;
  const error = isLong ? `${text.slice(0, errorLengthMax - 1).toWellFormed()}…` : text;
  const errors = [...errorsIn(past), [past.takenMs, endedMs, error]].slice(-errorsMax);
  return { ...past, errors: new TextEncoder().encode(JSON.stringify(errors)) };
}

export const pastBytes = (past: JobPast): number =>
  past === noPast ? 0 : timesBytes + past.errors.length;

/** Writes the last `pastBytes` of `bytes`. */
export function writePast(bytes: Uint8Array, past: JobPast): void {
  if (past === noPast) return;
  const at = bytes.length - pastBytes(past);
  writeTime(bytes, at, past.addedMs);
  writeTime(bytes, at + timeBytes, past.startedMs);
  writeTime(bytes, at + 2 * timeBytes, past.takenMs);
  if (past.errors.length > 0) bytes.set(past.errors, at + timesBytes);
}

/** A `Buffer` for each record would cost more than this loop. */
function writeTime(bytes: Uint8Array, at: number, ms: number): void {
  const [low, high] = [ms & 0xffffff, Math.floor(ms / 2 ** 24)];
  for (let nth = 0; nth < 3; nth++) {
    bytes[at + nth] = low >>> (8 * nth);
    bytes[at + 3 + nth] = high >>> (8 * nth);
  }
}

export function pastIn(bytes: Uint8Array): JobPast {
  if (bytes.length === 0) return noPast;
  const times = Buffer.from(bytes.buffer, bytes.byteOffset, timesBytes);
  return {
    addedMs: times.readUIntLE(0, timeBytes),
    startedMs: times.readUIntLE(timeBytes, timeBytes),
    takenMs: times.readUIntLE(2 * timeBytes, timeBytes),
    errors: bytes.length === timesBytes ? noBytes : bytes.subarray(timesBytes),
  };
}
