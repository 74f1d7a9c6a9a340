/** Deletes more keys than one transaction can. */

import { delay } from "../base/delay.ts";
import { rangeRowsMax } from "../state/commands/transaction.ts";
import type { DeleteRowsOptions, RowSelection } from "./options.ts";
import type { DeleteRangeAnswer, Store } from "./store.ts";

export interface SlicesAnswer {
  /** The answer to the last slice. If it succeeded, `deleted` is the number of all keys. */
  readonly answer: DeleteRangeAnswer;
  /** The number of keys that the slices before it have deleted. */
  readonly before: number;
}

/** Other writes wait for a slice. If its rows are cold or large, it should have only this many. */
export const smallSliceRows = 500;

/** Deletes in slices, so other clients see the keys disappear in parts. Keys that are written meanwhile may remain. */
export async function deleteInSlices(
  store: Pick<Store, "deleteRange">,
  selection: RowSelection,
  {
    sliceRows = () => rangeRowsMax,
    ...options
  }: DeleteRowsOptions & { readonly sliceRows?: () => number } = {},
): Promise<SlicesAnswer> {
  for (let before = 0; ;) {
    const limit = sliceRows();
    const answer = await store.deleteRange(selection, { ...options, limit });
    if (!answer.ok) return { answer, before };
    const deleted = before + answer.deleted;
    if (answer.deleted < limit) return { answer: { ...answer, deleted }, before };
    before = deleted;
  }
}

const [pollMs, waitMsMax] = [10, 3_000];

/**
 * A slice waits while the history copies the rows of the slice before. Otherwise unflushed rows would pile up until all writes have
 * to wait. The limit leaves time for the write within the default timeout of a client.
 */
export async function awaitHistory(
  history: { readonly isBehind: boolean },
  clock: { after(ms: number, run: () => void): unknown; monotonicMs(): number },
): Promise<void> {
  const endMs = clock.monotonicMs() + waitMsMax;
  while (history.isBehind && clock.monotonicMs() < endMs) await delay(clock, pollMs);
}
