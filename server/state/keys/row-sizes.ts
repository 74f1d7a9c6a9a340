/**
 * The size and the role of a row, for a leader that must decide whether a write makes the data larger (`write-effect.ts`).
 * Nothing here is replicated, so versions may differ in it.
 */

import { Buffer } from "node:buffer";
import { jobOfKey } from "../../domains/jobs/state/job-rows.ts";
import { areEqualBytes, type Row } from "../commands/row.ts";
import { leaseOfKey, queueOfPlace } from "../rows/hidden-rows.ts";

/** About the bytes that a row takes besides its key, its value and its content type. */
export const rowOverheadBytes = 64;

/** The size of a row with an empty value. */
export const keySize = (key: string): number => rowOverheadBytes + Buffer.byteLength(key);

export function rowSize(row: Pick<Row, "key" | "value" | "contentType">): number {
  const typeBytes = row.contentType?.length ?? 0;
  if (!isJobState(row.key)) return keySize(row.key) + typeBytes + row.value.byteLength;
  // A program may have written the state without the content type that each step gives it.
  return (
    keySize(row.key) + Math.max(typeBytes, "application/json".length) + jobStateSize(row.value)
  );
}

// ------------------------------------------------------------------ jobs: `server/domains/jobs/state/job-rows.ts`

/** The fields that change when a job is taken or given back. */
const triesForm = /^\{"attempt":\d{1,16}/;
const takenField = ',"isTaken":true';
/** The most bytes of these fields. */
const triesBytes = 42;
/** A job with a limited number of tries may move to the queue of failed jobs, where both of its keys are longer. */
const failedKeysBytes = 2 * "/failed".length;

/** The state of a job counts with the size that it can reach. So only an error makes the data of a job larger. */
function jobStateSize(value: Uint8Array): number {
  const json = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("latin1");
  const fixed = json.replace(triesForm, "").replace(takenField, "");
  return triesBytes + fixed.length + (fixed.includes('"retryMs":') ? failedKeysBytes : 0);
}

export const isJobState = (key: string): boolean => jobOfKey(key) !== null;

// ------------------------------------------------------------------ leases, locks and elections

export const isLeaseOrPlace = (key: string): boolean =>
  leaseOfKey(key) !== null || (key.startsWith("\0") && queueOfPlace(key) !== null);

// ------------------------------------------------------------------ objects: `client/objects/`

const tombstone = new TextEncoder().encode('"kv:deleting"');

/** Whether the row takes the place of an object's state while the keys of that object are removed. */
export const isTombstone = (row: Row | null): boolean =>
  row !== null && areEqualBytes(row.value, tombstone);

/** Whether the key belongs to an alarm, a message or a deletion. */
export const isPendingCall = (key: string): boolean => /^[^/]+\/\/\//.test(key);

/** Whether the row lets one node at a time run a method that may end its process (`node/service/guard/`). */
export const isMethodLock = ({ key, expiresMs, value }: Row): boolean =>
  expiresMs !== undefined && value.byteLength <= 16 && /^[^/]+\/\/\/(?:slow\/|trial\.)/.test(key);

/** Whether the key belongs to the deletion or the expiry of an object. */
export const isOfDeletion = (key: string): boolean =>
  isPendingCall(key) && key.endsWith("/deletion/");

/** Whether the key records the fields of `initial` that methods have deleted from a state. */
export const isOfDeletedFields = (key: string): boolean =>
  key.endsWith("}/deleted") && /^(.+)\{\1\}\/deleted$/s.test(key);

/** Whether the row is the result of a call with an idempotency key. */
export const isCallResult = ({ key, expiresMs }: Row): boolean =>
  expiresMs !== undefined && /^[^/]+\/\/[^/]+\//.test(key);
