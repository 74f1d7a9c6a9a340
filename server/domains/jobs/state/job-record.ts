/**
 * A job is one hidden row, its *record*. The key is `\0job/QUEUE\0ID`, and the content type is the job's. The value is
 *
 *     TOKEN  line feed  size of the state (4 bytes)  size of the value (4 bytes)  state  value  past (`job-past.ts`)
 *
 * Each move writes the record again. So a value above `inlineBytesMax` has the row `\0job-value/QUEUE\0ID`.
 *
 * A row with only the token is a *hint*. It leads to a job that is still stored as keys (`job-migration.ts`).
 */

import { Buffer } from "node:buffer";
import { must } from "../../../base/assert.ts";
import type { Index } from "../../../raft/entry.ts";
import {
  jobStateBytes,
  partsOfToken,
  tokenOf,
  type JobState,
  type TokenParts,
} from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { jobStateIn } from "./job-state.ts";
import { noPast, pastBytes, pastIn, writePast, type JobPast } from "./job-past.ts";

/** The name of a queue follows, and then a NUL. */
export const recordPrefix = "\0job/";
export const largeValuePrefix = "\0job-value/";

export const recordKeyOf = (queue: string, id: string): string => `${recordPrefix}${queue}\0${id}`;

export const largeValueKeyOf = (queue: string, id: string): string =>
  `${largeValuePrefix}${queue}\0${id}`;

export const inlineBytesMax: number = 2 << 10;

/** A place in a queue. */
export interface QueuedJob extends TokenParts {
  readonly queue: string;
}

/** The fields of a job that a move changes. */
export interface JobPlace extends Omit<TokenParts, "id"> {
  readonly token: string;
  /** `state` as JSON. */
  readonly stateBytes: Uint8Array;
  readonly state: JobState;
  /** Default: it does not change. */
  readonly past?: JobPast;
}

export interface Job extends QueuedJob, JobPlace {
  /** The key of the record. The runtime hashes a text only once, so each move uses this one. */
  readonly key: string;
  /** Null if the value has a row of its own, and does not change. */
  readonly value: Uint8Array | null;
  readonly valueBytes: number;
  readonly contentType: string | null;
  readonly revision: Index;
  readonly createRevision: Index;
  /** The job is still stored as keys. */
  readonly isKeys: boolean;
  readonly past: JobPast;
}

/** The job after a move, as a record. Every job is made here or in `newJob`, so that all have one shape. */
export const movedJob = (job: Job, to: JobPlace, revision: Index): Job => ({
  key: job.key,
  queue: job.queue,
  id: job.id,
  token: to.token,
  lane: to.lane,
  dueMs: to.dueMs,
  ordinal: to.ordinal,
  stateBytes: to.stateBytes,
  state: to.state,
  value: job.value,
  valueBytes: job.valueBytes,
  contentType: job.contentType,
  revision,
  createRevision: job.isKeys ? revision : job.createRevision,
  isKeys: false,
  past: to.past ?? job.past,
});

/** The job at another place of its queue, with another state. */
export function jobAt(
  job: Job,
  { state: given, ...place }: Omit<JobPlace, "token" | "stateBytes">,
  revision: Index,
): Job {
  const [token, stateBytes] = [tokenOf({ ...place, id: job.id }), jobStateBytes(given)];
  return movedJob(job, { ...place, token, stateBytes, state: jobStateIn(stateBytes) }, revision);
}

/** The job with another value. */
export const refilledJob = (job: Job, { value, contentType }: JobContent, revision: Index): Job =>
  movedJob({ ...job, value, valueBytes: value.length, contentType }, job, revision);

/** Whether `after` is a `refilledJob` of this very object `before`. Two reads of one record may give different objects. */
export const isRefill = (before: Job | null, after: Job | null): boolean =>
  before?.token === after?.token && before?.stateBytes === after?.stateBytes;

type JobContent = Pick<Row, "value" | "contentType">;

export const newJob = (
  { queue, id, lane, dueMs, ordinal }: QueuedJob,
  { token, stateBytes, past = noPast }: Pick<JobPlace, "token" | "stateBytes" | "past">,
  { value, contentType }: JobContent,
  { revision, key = recordKeyOf(queue, id) }: { readonly revision: Index; readonly key?: string },
): Job => ({
  key,
  queue,
  id,
  token,
  lane,
  dueMs,
  ordinal,
  stateBytes,
  state: jobStateIn(stateBytes),
  value,
  valueBytes: value.byteLength,
  contentType,
  revision,
  createRevision: revision,
  isKeys: false,
  past,
});

const lineFeed = 10;
const sizesBytes = 8;

/** The jobs that this process has written, by their records. Most jobs are taken and finished before the next flush. */
const written = new WeakMap<Uint8Array, Job>();

export function encodeRecord(job: Job): Uint8Array {
  const { token, stateBytes, valueBytes, past } = job;
  const inline = valueBytes > inlineBytesMax ? null : must(job.value, "a small value is at hand");
  const stateAt = token.length + 1 + sizesBytes;
  const bytes = new Uint8Array(
    stateAt + stateBytes.length + (inline?.length ?? 0) + pastBytes(past),
  );
  writePast(bytes, past);
  // A token is ASCII, and a call of the runtime costs more than these loops.
  for (let at = 0; at < token.length; at++) bytes[at] = token.charCodeAt(at);
  bytes[token.length] = lineFeed;
  for (let at = 0; at < 4; at++) {
    bytes[stateAt - 8 + at] = stateBytes.length >>> (8 * at);
    bytes[stateAt - 4 + at] = valueBytes >>> (8 * at);
  }
  bytes.set(stateBytes, stateAt);
  if (inline !== null) bytes.set(inline, stateAt + stateBytes.length);
  written.set(bytes, inline === job.value ? job : { ...job, value: null });
  return bytes;
}

const bufferOf = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength);

/** The token in a record or a hint. */
export function tokenInRecord({ value }: Pick<Row, "value">): string {
  const end = value.indexOf(lineFeed);
  return bufferOf(value).toString("latin1", 0, end < 0 ? value.length : end);
}

/** Null for a hint. */
export function jobInRecord(queue: string, row: Row): Job | null {
  const known = written.get(row.value);
  // A record that has replaced a hint keeps the revision of that hint. A replica without this cache reads that revision too.
  if (known?.createRevision === row.createRevision) return known;
  const token = tokenInRecord(row);
  if (token.length === row.value.length) return null;
  const parts = must(partsOfToken(token), "a record begins with a token");
  const [bytes, stateAt] = [bufferOf(row.value), token.length + 1 + sizesBytes];
  const valueAt = stateAt + bytes.readUInt32LE(stateAt - 8);
  const valueBytes = bytes.readUInt32LE(stateAt - 4);
  const stateBytes = row.value.subarray(stateAt, valueAt);
  const pastAt = valueAt + (valueBytes > inlineBytesMax ? 0 : valueBytes);
  const content = { value: row.value.subarray(valueAt, pastAt), contentType: row.contentType };
  const past = pastAt < bytes.length ? pastIn(row.value.subarray(pastAt)) : noPast;
  const job = newJob({ queue, ...parts }, { token, stateBytes, past }, content, row);
  const value = valueBytes > inlineBytesMax ? null : job.value;
  return { ...job, value, valueBytes, createRevision: row.createRevision };
}
