/**
 * Moves an outgoing message or job from the shard of its sender (S) to that of its receiver (R), exactly once. No transaction
 * spans both shards, and any number of deliverers may work on one call, pause at any step, or die.
 *
 * The *receipt* is a key at R that exists only during the delivery:
 *
 *   1. R: if the receipt does not exist, write it as "open". Note its revision.
 *   2. S: read the record, after step 1. If it is gone or delivered, go to 5.
 *   3. R: if the receipt is still open with that revision, write it as "done", together with the message or job.
 *   4. S: mark the record as delivered.
 *   5. R: delete the receipt.
 *   6. S: delete the record.
 *
 * Step 3 succeeds at most once. "done" does not expire, and stays until the record is delivered or gone, which is final. A
 * deliverer that opens a receipt after that stops in step 2. A deliverer that has opened one earlier has a revision that never
 * returns. No clock is involved, so a deliverer that continues after a year adds nothing.
 *
 * A discard takes these steps too, and writes no message or job in step 3.
 */

import type { AnyOperation } from "../keys/transaction.ts";
import { CallEffect } from "../values/call-effect.ts";
import type { CallOptions } from "../requests/options.ts";
import { KvError } from "../values/error.ts";
import {
  callWrites,
  commitPlan,
  delayKey,
  pendingCallAt,
  recordKey,
  recordPrefix,
  replacingCall,
  type CallPlace,
  type CallPlan,
  type CallTarget,
  type Fired,
  type PendingCall,
  type PlanClient,
  type StoredCall,
} from "./call-rows.ts";
import type { Kind } from "./kind.ts";
import { idProblem } from "./object-id.ts";
import { additionOfTarget } from "./outgoing-jobs.ts";

const [open, done] = ['"open"', '"done"'];
const contentType = "application/json";
/** Removes the receipt of a late deliverer that dies after step 1. Any time is safe. */
const openTtl = "1h";
/** The receiver's shard would reject the delivery every time. */
const rejections = ["bad_request", "cross_shard", "key_too_long", "too_large"] as const;
const nameForm = /^[0-9a-f]{32}$/;

/** Commits step 3 of a job when the job is next. Resolves to null if the receipt has changed. */
export type JobArrival = (plan: CallPlan) => Promise<number | null>;

/** Rejects if a shard is not available. The call is not lost then, and a later try continues its delivery. */
export async function deliverOutgoing(
  kv: PlanClient,
  kind: Pick<Kind, "name" | "sendsTo">,
  place: CallPlace,
  jobArrival?: JobArrival,
): Promise<Fired> {
  const { call, isDelayed } = await recordAt(kv, place);
  if (call === null || call.isFailed) return { is: "gone" };
  if (isDelayed) return { is: "early", call };
  const { to } = call;
  if (!isTarget(to)) {
    const error = new Error(`the value of ${recordKey(place)} is not an outgoing message or job`);
    return { is: "thrown", call, error, isFinal: true };
  }
  // A token for the keys of the kind can write any record, and the deliverer has the rights of the service.
  const isOwn = !("queue" in to) && to.kind === kind.name;
  const receiver = "queue" in to ? to.queue : to.kind;
  if (!isOwn && !kind.sendsTo?.includes(receiver)) {
    return { is: "lacking", call, lack: `${receiver} is not in the sendsTo of ${kind.name}` };
  }
  try {
    const arrive = "queue" in to ? jobArrival : undefined;
    const { isRemoved } = await deliver(kv, call, { to, arrive, writes: arrivalWrites(call, to) });
    return { is: isRemoved ? "done" : "gone" };
  } catch (error) {
    if (!KvError.is(error, ...rejections)) throw error;
    return { is: "thrown", call, error, isFinal: error.code !== "bad_request" };
  }
}

/**
 * Removes an outgoing call and its receipt. Resolves to true if the receiver has not got the call and never will. Resolves to
 * null, and changes nothing, if no method can have written the record or no receipt can exist.
 */
export async function stopDelivery(
  kv: PlanClient,
  { revision, ...place }: PendingCall,
  { options, effect }: Required<Pick<Delivery, "options" | "effect">>,
): Promise<boolean | null> {
  const { call } = await recordAt(kv, place, options);
  if (call?.revision !== revision) return false;
  const { to } = call;
  if (!isTarget(to) || !nameForm.test(call.name)) return null;
  try {
    return (await deliver(kv, call, { to, writes: [], options, effect })).hasWritten;
  } catch (error) {
    if (KvError.is(error, ...rejections)) return null;
    throw error;
  }
}

interface Delivery {
  readonly to: CallTarget;
  /** The writes of step 3 besides the receipt. */
  readonly writes: readonly AnyOperation<string>[];
  readonly arrive?: JobArrival | undefined;
  readonly options?: CallOptions;
  readonly effect?: CallEffect;
}

/** The result says whether this deliverer has done step 3, and step 6. */
async function deliver(
  kv: PlanClient,
  first: PendingCall,
  { to, writes, arrive, options = {}, effect = new CallEffect() }: Delivery,
): Promise<{ hasWritten: boolean; isRemoved: boolean }> {
  const commit = (plan: CallPlan) => effect.of(commitPlan(kv, plan, options));
  let hasWritten = false;
  const key = receiptKey(to, first.name);
  let call: PendingCall | null = first;
  // The loop repeats only if the receipt or the record has changed meanwhile.
  while (call !== null && !call.isDelivered) {
    const receipt = await effect.of(openReceipt(kv, key, options));
    ({ call } = await recordAt(kv, first, options));
    if (call === null || call.isDelivered) break;
    const arrival: CallPlan = {
      when: [{ key, revision: receipt.revision }],
      do: [{ op: "put", key, value: done, contentType }, ...writes],
    };
    if (!receipt.isDone && (await (arrive ?? commit)(arrival)) === null) continue;
    hasWritten ||= !receipt.isDone;
    const delivered: StoredCall = { ...call, isDelivered: true };
    const revision: number | null = await commit(replacingCall(call, delivered));
    if (revision !== null) call = { ...call, ...delivered, revision };
  }
  await commit({ when: [], do: [{ op: "delete", key }] });
  const isRemoved = call !== null && (await commit(replacingCall(call, null))) !== null;
  return { hasWritten, isRemoved };
}

/** A record that cannot be read counts as a call without a receiver. */
async function recordAt(
  kv: PlanClient,
  place: CallPlace,
  options: CallOptions = {},
): Promise<{ call: PendingCall | null; isDelayed: boolean }> {
  const { results } = await kv
    .txn()
    .do({ op: "get", key: recordKey(place) }, { op: "get", key: delayKey(place) })
    .commit(options);
  const [record, isDelayed] = [results[0].entry, results[1].entry !== undefined];
  if (record === undefined) return { call: null, isDelayed };
  return { call: pendingCallAt(place, record.text(), record.revision), isDelayed };
}

async function openReceipt(
  kv: PlanClient,
  key: string,
  options: CallOptions,
): Promise<{ revision: number; isDone: boolean }> {
  const opened = await kv
    .txn()
    .when({ key, exists: false })
    .do({ op: "put", key, value: open, contentType, ttl: openTtl })
    .otherwise({ op: "get", key })
    .commit(options);
  if (opened.succeeded) return { revision: opened.results[0].revision, isDone: false };
  const { entry } = opened.results[0];
  return { revision: entry?.revision ?? -1, isDone: entry?.text() === done };
}

const receiptKey = (to: CallTarget, name: string): string =>
  `${"queue" in to ? `${to.queue}/` : recordPrefix(to.kind, to.id)}receipt/${name}`;

function arrivalWrites(call: PendingCall, to: CallTarget): AnyOperation<string>[] {
  if ("queue" in to) return [additionOfTarget(to)];
  const { at, method, args, name, isUnchecked } = call;
  const place = { kind: to.kind, id: to.id, type: "message", name } as const;
  return callWrites(place, {
    before: null,
    after: { at, method, args, ...(isUnchecked && { isUnchecked }) },
  });
}

function isTarget(to: unknown): to is CallTarget {
  if (typeof to !== "object" || to === null) return false;
  const { kind, id, queue, value } = to as Readonly<Record<string, unknown>>;
  if ("queue" in to) return typeof queue === "string" && typeof value === "string";
  return typeof kind === "string" && idProblem(id) === null;
}
