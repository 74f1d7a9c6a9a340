/**
 * The keys of *pending calls*: the alarms, messages and deletions of an object that have not run yet.
 *
 * They have the form of jobs: a record, and a key that is sorted by time. But a queue has one shard key, and these keys have
 * that of their object, so a method writes them in its own transaction. They need no lease, because the call and its removal
 * are one transaction too.
 *
 * No id is empty, so `KIND///` is free. O stands for `{KIND/ID}`, and TIME for 14 digits:
 *
 *   KIND///O/TYPE/NAME                  the *record*, a `StoredCall`
 *   KIND///O/delay/TYPE/NAME            the *delay key*, which expires when the delay of the call has passed
 *   KIND///due.call.TIMEO/TYPE/NAME     the *index key* of an alarm, a message or a deletion
 *   KIND///due.send.TIMEO/TYPE/NAME     the index key of an outgoing call. A shard that is down then delays no alarm
 *   KIND///failed.TIMEO/TYPE/NAME       the index key of a call that has failed for good
 *
 * TIME is on the wall clock, which may be wrong. Keys never expire early, whatever the clocks say. So a call is due when its
 * time has come and its delay key does not exist.
 *
 * A node counts TIME by the log if the log is ahead of the clocks, as after a first start with a fast clock. So the correction of
 * that clock makes no stored call late. Only a *date*, an alarm with `at`, ignores this *lead* of the log.
 *
 * The record is the truth. An index key that does not match its record can be deleted.
 */

import { stringifyJson } from "../wire/users-json.ts";
import type { AnyOperation, Condition, Operation, Transaction } from "../keys/transaction.ts";
import type { AddOptions, GroupOptions } from "../wire/job-options.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";
import { objectIn } from "../values/error.ts";

/** A `message` has reached its receiver. An `outgoing` message or job is still stored with its sender. */
export type CallType = (typeof callTypes)[number];
const callTypes = ["alarm", "message", "outgoing", "deletion"] as const;

export type CallIndexName = "due.call" | "due.send" | "failed";

export interface CallPlace {
  readonly kind: string;
  readonly id: string;
  readonly type: CallType;
  /** The name of an alarm, or the random id of a message. Empty for a deletion. */
  readonly name: string;
}

export type CallTarget = { readonly kind: string; readonly id: string } | JobTarget;

export interface JobTarget {
  readonly queue: string;
  /** JSON. */
  readonly value: string;
  readonly delayMs: number;
  readonly retryMs?: readonly number[];
  /** All options, if the job has more than a delay and pauses. */
  readonly options?: AddOptions & GroupOptions;
}

export interface StoredCall {
  /** Milliseconds since 1970: the time of the next try, or of the failure. */
  readonly at: number;
  /** Empty for a deletion and a job. */
  readonly method: string;
  readonly args: readonly unknown[];
  /** Whether a delay key was written with the record. */
  readonly hasDelay?: true;
  /** Whether `at` is a date. A stored date may have a delay key, which does not count. */
  readonly isDate?: true;
  /** The number of tries that have failed. */
  readonly attempt?: number;
  /** The error of the last try. */
  readonly error?: string;
  readonly isFailed?: true;
  /** The receiver of an outgoing call. */
  readonly to?: CallTarget;
  /** Whether the receiver has stored an outgoing call. */
  readonly isDelivered?: true;
  /** Whether no schema of the sender has accepted the arguments of a message. */
  readonly isUnchecked?: true;
}

/** `revision` is that of the record. */
export type PendingCall = CallPlace & StoredCall & { readonly revision: number };

/** The conditions and operations of a transaction. They are also valid as `if` and `then` of `/v1/txn`. */
export interface CallPlan {
  readonly when: readonly Condition<string>[];
  readonly do: readonly AnyOperation<string>[];
}

export interface PlanClient {
  txn(): Transaction<[], [], false>;
}

/** Resolves to the revision of the writes, or to null if a condition has failed. */
export async function commitPlan(
  kv: PlanClient,
  plan: { readonly when: readonly Condition[]; readonly do: readonly AnyOperation[] },
  options: CallOptions = {},
): Promise<number | null> {
  const transaction = kv.txn().when(...plan.when);
  const { succeeded, revision } = await transaction.do(...plan.do).commit(options);
  return succeeded ? revision : null;
}

/** The end of a try to run or to deliver a pending call. An outage is no such end: the promise rejects. */
export type Fired =
  | { readonly is: "done" }
  /** The record does not exist, has failed, or has a later time. */
  | { readonly is: "gone" }
  /** The time has come, but the delay key exists. */
  | { readonly is: "early"; readonly call: PendingCall }
  /** The code of this process cannot run the call, and other code may. `lack` says why. */
  | { readonly is: "lacking"; readonly call: PendingCall; readonly lack: string }
  | {
      readonly is: "thrown";
      readonly call: PendingCall;
      readonly error: unknown;
      /** Whether another try would fail too. */
      readonly isFinal: boolean;
    };

/** The value of the state key while the rows of a deleted object are removed. No state is a JSON string. */
export const tombstone = '"kv:deleting"';

const contentType = "application/json";
const timeDigits = 14;

/** All keys of pending calls of a kind begin with it. */
export const callsPrefix = (kind: string): string => `${kind}///`;

const braced = (kind: string, id: string): string => `{${kind}/${id}}/`;

/** The keys with the shard key of the object begin with it, except for the index keys. */
export const recordPrefix = (kind: string, id: string, type?: CallType): string =>
  callsPrefix(kind) + braced(kind, id) + (type === undefined ? "" : `${type}/`);

export const recordKey = ({ kind, id, type, name }: CallPlace): string =>
  recordPrefix(kind, id, type) + name;

export const delayKey = ({ kind, id, type, name }: CallPlace): string =>
  `${recordPrefix(kind, id)}delay/${type}/${name}`;

export const indexPrefix = (kind: string, indexName: CallIndexName): string =>
  `${callsPrefix(kind)}${indexName}.`;

export function indexKey({ kind, id, type, name }: CallPlace, call: StoredCall): string {
  const indexName = call.isFailed ? "failed" : type === "outgoing" ? "due.send" : "due.call";
  const time = String(call.at).padStart(timeDigits, "0");
  return `${indexPrefix(kind, indexName)}${time}${braced(kind, id)}${type}/${name}`;
}

// An id may contain braces on a keyspace without shards, but no slash.
const keyForm =
  /^([^/]+)\/\/\/(?:(?:due\.call|due\.send|failed)\.(\d{14}))?\{\1\/([^/]+)\}\/([a-z]+)\/(.*)$/s;

function partsOfKey(key: string): { place: CallPlace; time: string | undefined } | null {
  const [, kind = "", time, id = "", written, name = ""] = keyForm.exec(key) ?? [];
  const type = callTypes.find((each) => each === written);
  return type === undefined ? null : { place: { kind, id, type, name }, time };
}

/** Null if the key is not that of a record. */
export function placeOfRecordKey(key: string): CallPlace | null {
  const parts = partsOfKey(key);
  return parts === null || parts.time !== undefined ? null : parts.place;
}

/** Null if the key is not a delay key. */
export function placeOfDelayKey(key: string): CallPlace | null {
  const record = key.replace(/^([^/]+\/\/\/[^/]+\/[^/]+\/)delay\//, "$1");
  return record === key ? null : placeOfRecordKey(record);
}

/** Null if the key is not an index key. */
export function placeOfIndexKey(key: string): (CallPlace & { readonly at: number }) | null {
  const parts = partsOfKey(key);
  return parts?.time === undefined ? null : { ...parts.place, at: Number(parts.time) };
}

const hasOptions = (to: unknown): to is JobTarget =>
  typeof to === "object" && to !== null && "options" in to;

/** Null if the value is not a record. */
export function storedCallIn(json: string): StoredCall | null {
  const fields = objectIn(json);
  const { at, method, args, to } = fields;
  const isTime = Number.isInteger(at) && Number(at) >= 0 && Number(at) < 10 ** timeDigits;
  if (!isTime || typeof method !== "string" || !Array.isArray(args)) return null;
  const call = fields as unknown as StoredCall;
  if (!hasOptions(to)) return call;
  const delay = to.options?.delay;
  return { ...call, to: { ...to, delayMs: typeof delay === "number" ? delay : 0 } };
}

/** Takes the place of a value that is no record, so that it can be shown, failed, replaced and removed. */
const unreadable = { at: 0, method: "", args: [], error: "the record cannot be read" } as const;

export const isUnreadableCall = (call: StoredCall): boolean => call.args === unreadable.args;

export function pendingCallAt(place: CallPlace, json: string, revision: number): PendingCall {
  const { kind, id, type, name } = place;
  return { ...(storedCallIn(json) ?? unreadable), kind, id, type, name, revision };
}

/** Null if the key is not that of a record. */
export function pendingCallOf(record: Entry): PendingCall | null {
  const place = placeOfRecordKey(record.key);
  return place && pendingCallAt(place, record.text(), record.revision);
}

/** A `PendingCall` is a `StoredCall` too, but its place and revision are not stored. */
function recordJson(call: StoredCall): string {
  const { at, method, args, hasDelay, attempt, error, isFailed, to, isDelivered, isUnchecked } =
    call;
  return stringifyJson({
    at,
    method,
    args,
    hasDelay,
    isDate: call.isDate,
    attempt,
    error,
    isFailed,
    to,
    isDelivered,
    isUnchecked,
  });
}

export interface CallChange {
  /** Null if the record does not exist. */
  readonly before: StoredCall | null;
  /** Null removes the call. With `hasDelay`, it keeps the delay key of `before`. */
  readonly after: StoredCall | null;
  /** If it is more than 0, `after` gets a new delay key with this time to live. */
  readonly delayMs?: number;
}

/** The writes that change a pending call: at most four. No other code writes these keys. */
export function callWrites(place: CallPlace, change: CallChange): Operation<string>[] {
  const { before, delayMs = 0 } = change;
  const isDelayed = change.after !== null && delayMs > 0;
  const after = isDelayed ? ({ ...change.after, hasDelay: true } as const) : change.after;
  const writes: Operation<string>[] = [];
  const put = (key: string, value: string, life: { ttl?: number } = {}): void =>
    void writes.push({ op: "put", key, value, contentType, ...life });
  const remove = (key: string): void => void writes.push({ op: "delete", key });

  if (after === null) remove(recordKey(place));
  else put(recordKey(place), recordJson(after));
  const [from, to] = [before && indexKey(place, before), after && indexKey(place, after)];
  if (from !== null && from !== to) remove(from);
  if (to !== null) put(to, "{}");
  if (isDelayed) put(delayKey(place), "{}", { ttl: delayMs });
  else if (before?.hasDelay && !after?.hasDelay) remove(delayKey(place));
  return writes;
}

/** Replaces a call, or removes it if `after` is null, unless it has changed since it was read. */
export const replacingCall = (call: PendingCall, after: StoredCall | null): CallPlan => ({
  when: [{ key: recordKey(call), revision: call.revision }],
  do: callWrites(call, { before: call, after: after && withoutDate(after) }),
});

/** The time of a retry is no date. */
function withoutDate(call: StoredCall): StoredCall {
  const { isDate, hasDelay: _, ...others } = call;
  return isDate && call.error !== undefined ? others : call;
}

/** Gives a call all of its tries again. If it was tried, it is due at `nowMs`. Otherwise it keeps its time. */
export function retryingCall(call: PendingCall, nowMs: number): CallPlan {
  const { attempt, error, isFailed, ...untried } = call;
  const wasTried = attempt !== undefined || error !== undefined || isFailed === true;
  return replacingCall(call, { ...untried, at: wasTried ? nowMs : call.at });
}

export const deletionPlace = (kind: string, id: string): CallPlace => ({
  kind,
  id,
  type: "deletion",
  name: "",
});

/**
 * Deletes an object: writes the tombstone, and a deletion that is due at `nowMs` and removes the other keys. It replaces any
 * expiry, but leaves the index key of that.
 */
export function objectDeletionOf(place: CallPlace, nowMs: number): Operation<string>[] {
  const after = { at: Math.floor(nowMs), method: "", args: [] };
  return [
    { op: "put", key: `${place.kind}/${place.id}`, value: tombstone, contentType },
    ...callWrites(place, { before: null, after }),
    { op: "delete", key: delayKey(place) },
  ];
}
