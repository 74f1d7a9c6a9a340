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
 */

import type { Operation, Transaction } from "../keys/transaction.ts";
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
  type StoredCall,
} from "./call-rows.ts";
import type { Kind } from "./kind.ts";
import { idProblem } from "./object-id.ts";

interface DeliveryClient {
  txn(): Transaction<[], [], false>;
}

const [open, done] = ['"open"', '"done"'];
const contentType = "application/json";
/** Removes the receipt of a late deliverer that dies after step 1. Any time is safe. */
const openTtl = "1h";

/** Rejects if a shard is not available. The call is not lost then, and a later try continues its delivery. */
export async function deliverOutgoing(
  kv: DeliveryClient,
  kind: Pick<Kind, "name" | "sendsTo">,
  place: CallPlace,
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
  if (!isOwn && !kind.sendsTo?.includes("queue" in to ? to.queue : to.kind)) {
    return { is: "lacking", call };
  }
  try {
    return await deliver(kv, call, to);
  } catch (error) {
    if (!KvError.is(error, "bad_request", "cross_shard", "key_too_long", "too_large")) throw error;
    // A node of an older version rejects `addJob`, so another try may succeed.
    return { is: "thrown", call, error, isFinal: error.code !== "bad_request" };
  }
}

async function deliver(kv: DeliveryClient, first: PendingCall, to: CallTarget): Promise<Fired> {
  const key = receiptKey(to, first.name);
  let call: PendingCall | null = first;
  // The loop repeats only if the receipt or the record has changed meanwhile.
  while (call !== null && !call.isDelivered) {
    const receipt = await openReceipt(kv, key);
    ({ call } = await recordAt(kv, first));
    if (call === null || call.isDelivered) break;
    const arrival: CallPlan = {
      when: [{ key, revision: receipt.revision }],
      do: [{ op: "put", key, value: done, contentType }, ...arrivalWrites(first, to)],
    };
    if (!receipt.isDone && (await commitPlan(kv, arrival)) === null) continue;
    const delivered: StoredCall = { ...call, isDelivered: true };
    const revision: number | null = await commitPlan(kv, replacingCall(call, delivered));
    if (revision !== null) call = { ...call, ...delivered, revision };
  }
  await commitPlan(kv, { when: [], do: [{ op: "delete", key }] });
  const isRemoved = call !== null && (await commitPlan(kv, replacingCall(call, null))) !== null;
  return { is: isRemoved ? "done" : "gone" };
}

/** A record that cannot be read counts as a call without a receiver. */
async function recordAt(
  kv: DeliveryClient,
  place: CallPlace,
): Promise<{ call: PendingCall | null; isDelayed: boolean }> {
  const { results } = await kv
    .txn()
    .do({ op: "get", key: recordKey(place) }, { op: "get", key: delayKey(place) })
    .commit();
  const [record, isDelayed] = [results[0].entry, results[1].entry !== undefined];
  if (record === undefined) return { call: null, isDelayed };
  return { call: pendingCallAt(place, record.text(), record.revision), isDelayed };
}

async function openReceipt(
  kv: DeliveryClient,
  key: string,
): Promise<{ revision: number; isDone: boolean }> {
  const opened = await kv
    .txn()
    .when({ key, exists: false })
    .do({ op: "put", key, value: open, contentType, ttl: openTtl })
    .otherwise({ op: "get", key })
    .commit();
  if (opened.succeeded) return { revision: opened.results[0].revision, isDone: false };
  const { entry } = opened.results[0];
  return { revision: entry?.revision ?? -1, isDone: entry?.text() === done };
}

const receiptKey = (to: CallTarget, name: string): string =>
  `${"queue" in to ? `${to.queue}/` : recordPrefix(to.kind, to.id)}receipt/${name}`;

function arrivalWrites(call: PendingCall, to: CallTarget): Operation<string>[] {
  if ("queue" in to) {
    const { queue, value, delayMs: delay, retryMs: retry } = to;
    return [{ op: "addJob", queue, value, contentType, delay, ...(retry && { retry }) }];
  }
  const { at, method, args, name } = call;
  const place = { kind: to.kind, id: to.id, type: "message", name } as const;
  return callWrites(place, { before: null, after: { at, method, args } });
}

function isTarget(to: unknown): to is CallTarget {
  if (typeof to !== "object" || to === null) return false;
  const { kind, id, queue, value } = to as Readonly<Record<string, unknown>>;
  if ("queue" in to) return typeof queue === "string" && typeof value === "string";
  return typeof kind === "string" && idProblem(id) === null;
}
