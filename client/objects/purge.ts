/**
 * Removes the keys of a deleted object. The deletion itself is one transaction, which writes the tombstone in place of the
 * state (`call-rows.ts`). No method runs while it is there. Then any number of processes may run slices:
 *
 *   1. Read the tombstone and some alarms.
 *   2. Delete these alarms and some rows.
 *   3. If nothing is left, delete the tombstone, the pending deletion and the record of deleted fields.
 *
 * Each write requires the revision of the tombstone. So a slow process deletes nothing of a later object with this id.
 * Messages, receipts and remembered results stay, because other objects and callers rely on them.
 */

import type { CallOptions } from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";
import { withOutcome } from "./call-error.ts";
import {
  commitPlan,
  deletionPlace,
  indexKey,
  objectDeletionOf,
  pendingCallOf,
  recordKey,
  recordPrefix,
  replacingCall,
  tombstone,
  type CallPlan,
  type PlanClient,
} from "./call-rows.ts";
import { deletedFieldsKey } from "./deleted-fields.ts";
import { withQueues } from "../values/queue-choice.ts";

const sliceRowsMax = 1_000;
/** An alarm has three keys, and a transaction at most 128 operations. */
const sliceAlarmsMax = 40;

/** An object owns its folder, and so the queues in it. */
const deletionBelow = (key: string, limit: number) =>
  withQueues({ op: "deleteRange", prefix: `${key}/`, limit } as const, "delete");

/** Deletes an object from outside, and removes its keys. `nowMs` is the time from which a service helps. */
export async function deleteObject(
  kv: PlanClient,
  { kind, id, nowMs }: { readonly kind: string; readonly id: string; readonly nowMs: number },
  options: CallOptions = {},
): Promise<void> {
  const place = deletionPlace(kind, id);
  // A condition on the expiry would fail again and again while calls renew it.
  const { results, revision } = await kv
    .txn()
    .do({ op: "get", key: recordKey(place) }, ...objectDeletionOf(place, nowMs))
    // The nodes reject this range if the rows lie on several shards. The tombstone could never be removed then.
    // It is not read, because the value of a row would be stored with the idempotency key, and take its space again.
    .do(deletionBelow(`${kind}/${id}`, 1))
    .commit(options);
  const [first] = results;
  const expiry = first?.op === "get" && first.entry ? pendingCallOf(first.entry) : null;
  // A slice that fails has changed nothing, but the call has.
  const failed = withOutcome("unknown");
  if (expiry !== null) {
    await removeOlder(kv, { key: indexKey(place, expiry), revision }, options).catch(failed);
  }
  while (!(await purgeSlice(kv, kind, id, options).catch(failed)));
}

/** Deletes a key unless it was written at `revision` or later. */
async function removeOlder(
  kv: PlanClient,
  { key, revision }: { readonly key: string; readonly revision: number },
  options: CallOptions,
): Promise<void> {
  const [{ entry }] = (await kv.txn().do({ op: "get", key }).commit(options)).results;
  if (entry === undefined || entry.revision >= revision) return;
  const when = [{ key, revision: entry.revision }];
  await commitPlan(kv, { when, do: [{ op: "delete", key }] }, options);
}

/** Resolves to true if the object has no tombstone any more. */
export async function purgeSlice(
  kv: PlanClient,
  kind: string,
  id: string,
  options: CallOptions = {},
): Promise<boolean> {
  const key = `${kind}/${id}`;
  const deletionKey = recordKey(deletionPlace(kind, id));
  const read = await kv
    .txn()
    .do(
      { op: "get", key },
      { op: "get", key: deletionKey },
      { op: "range", prefix: recordPrefix(kind, id, "alarm"), limit: sliceAlarmsMax },
    )
    .commit(options);
  const [state, deletion] = read.results.map((each) =>
    each.op === "get" ? each.entry : undefined,
  );
  const alarms = read.results.find((each) => each.op === "range") ?? { entries: [], more: false };
  if (state?.text() !== tombstone) return true;

  const removing = (records: readonly Entry[]) => {
    const plans = records.map(removalOf);
    const when = plans.flatMap((plan) => plan.when);
    return kv
      .txn()
      .when({ key, revision: state.revision }, ...when)
      .do(...plans.flatMap((plan) => plan.do));
  };
  const slice = await removing(alarms.entries).do(deletionBelow(key, sliceRowsMax)).commit(options);
  const rows = slice.results.at(-1);
  if (rows?.op !== "deleteRange" || rows.deleted === sliceRowsMax || alarms.more) return false;
  const end = removing(deletion === undefined ? [] : [deletion]).do(
    { op: "delete", key },
    { op: "delete", key: deletedFieldsKey(key) },
  );
  return (await end.commit(options)).succeeded;
}

function removalOf(record: Entry): CallPlan {
  const call = pendingCallOf(record);
  return call === null
    ? { when: [], do: [{ op: "delete", key: record.key }] }
    : replacingCall(call, null);
}
