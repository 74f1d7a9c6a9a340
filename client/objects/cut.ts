/**
 * The rule for a *consistent cut*: one revision of each shard, such that a copy of the shards at these revisions counts each
 * message and job between them once. Backups, exports and archives follow it. This file has no I/O.
 *
 * A delivery (`delivery.ts`) has five *steps*. Each one is committed before the next one begins:
 *
 *   sender's shard     created ──┐           ┌── marked ──┐            ┌── removed
 *   receiver's shard             └─ arrived ─┘            └─ released ─┘
 *
 * A cut is consistent if it has no step without the earlier steps of the same delivery. Otherwise a message is lost (marked, but
 * not arrived), counts twice (released, but not marked), has no sender (arrived, but not created), or leaves its receipt behind.
 *
 * The steps of a short *window* are enough to decide that:
 *
 *   1. Read the newest revision of each shard: the start of the window.
 *   2. Then choose the cut, at revisions that are the newest ones at some moment of this step.
 *   3. Then read the newest revision of each shard again: the end of the window.
 *
 * A step before the window was committed before 2, so the cut has all earlier steps of its delivery. A step in the cut was
 * committed before 3, so no earlier step lies after the window.
 */

import { placeOfRecordKey, storedCallIn } from "./call-rows.ts";

const stages = ["created", "arrived", "marked", "released", "removed"] as const;
type Stage = (typeof stages)[number];

export interface DeliveryStep {
  /** The random name of the message or job. */
  readonly name: string;
  readonly stage: Stage;
  readonly shard: number;
  readonly revision: number;
}

export interface KeyChange {
  readonly key: string;
  readonly shard: number;
  readonly revision: number;
  /** The values before and after the change. Null if the key does not exist then. */
  readonly before: string | null;
  readonly after: string | null;
}

const receiptForm = /\/receipt\/([0-9a-f]{32})$/;
const done = '"done"';

/** Whether a change of this key can be a step. */
export const isDeliveryKey = (key: string): boolean =>
  receiptForm.test(key) || placeOfRecordKey(key)?.type === "outgoing";

/** Null if the change is no step, such as a retry of the record, or a receipt that a late deliverer opens and deletes. */
export function stepOf(change: KeyChange): DeliveryStep | null {
  const { key, shard, revision } = change;
  const place = placeOfRecordKey(key);
  const isRecord = place?.type === "outgoing";
  const name = isRecord ? place.name : receiptForm.exec(key)?.[1];
  if (name === undefined) return null;
  const stage = isRecord ? stageOfRecord(change) : stageOfReceipt(change);
  return stage === null ? null : { name, stage, shard, revision };
}

function stageOfRecord({ before, after }: KeyChange): Stage | null {
  if (before === null) return "created";
  const isDelivered = (json: string): boolean => storedCallIn(json)?.isDelivered === true;
  if (after === null) return isDelivered(before) ? "removed" : null;
  return isDelivered(after) && !isDelivered(before) ? "marked" : null;
}

function stageOfReceipt({ before, after }: KeyChange): Stage | null {
  if (after === null) return before === done ? "released" : null;
  return after === done && before !== done ? "arrived" : null;
}

/**
 * The first consistent cut at or after `revisions`, which has one revision for each shard. `steps` has the steps of the window in
 * which the revisions were chosen. The result has only changes that were committed before the end of that choice.
 */
export function firstCutFrom(
  revisions: readonly number[],
  steps: readonly DeliveryStep[],
): number[] {
  return consistentCut(revisions, steps, ({ missing }) => [missing.shard, missing.revision]);
}

/** The last consistent cut at or before `revisions`. `steps` has the steps of a window that contains these revisions. */
export function lastCutUpTo(
  revisions: readonly number[],
  steps: readonly DeliveryStep[],
): number[] {
  return consistentCut(revisions, steps, ({ early }) => [early.shard, early.revision - 1]);
}

/** If the cut has a step `early` without an earlier one that is `missing`, `moved` gives a shard another revision. */
function consistentCut(
  revisions: readonly number[],
  steps: readonly DeliveryStep[],
  moved: (gap: Record<"missing" | "early", DeliveryStep>) => [shard: number, revision: number],
): number[] {
  const cut = [...revisions];
  const isInCut = ({ shard, revision }: DeliveryStep): boolean => revision <= (cut[shard] ?? 0);
  const deliveries = deliveriesOf(steps);
  // Another revision of a shard can open a gap in another delivery.
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const delivery of deliveries) {
      const missing = delivery.find((step) => !isInCut(step));
      const early = missing && delivery.slice(delivery.indexOf(missing)).find(isInCut);
      if (missing === undefined || early === undefined) continue;
      const [shard, revision] = moved({ missing, early });
      cut[shard] = revision;
      hasMoved = true;
    }
  }
  return cut;
}

/** Whether every cut that was chosen in the window with these steps is consistent. */
export const isEveryCutConsistent = (steps: readonly DeliveryStep[]): boolean =>
  deliveriesOf(steps).every((delivery) => new Set(delivery.map(({ shard }) => shard)).size === 1);

/** The steps of each delivery, in their order. */
function deliveriesOf(steps: readonly DeliveryStep[]): DeliveryStep[][] {
  const byName = new Map<string, DeliveryStep[]>();
  for (const step of steps.toSorted((a, b) => stages.indexOf(a.stage) - stages.indexOf(b.stage)))
    byName.set(step.name, [...(byName.get(step.name) ?? []), step]);
  return [...byName.values()];
}
