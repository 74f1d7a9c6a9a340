/** Leaves progress and receipts out of the watch of a typed store. */

import { isProgressOrReceipt } from "../wire/queue-data.ts";
import type { Change } from "./change.ts";

/** `changes` must have `prev`. A change waits for the next one of its revision, because it may become the last one. */
export async function* changesOfKeys(
  changes: AsyncIterable<Change>,
): AsyncGenerator<readonly [change: Change, place: Pick<Change, "last" | "revisions">], void> {
  let waiting: Change | null = null;
  for await (const change of changes) {
    const isOfKey = !isProgressOrReceipt(change.type === "put" ? change : (change.prev ?? change));
    if (waiting !== null && (isOfKey || change.last)) {
      yield [waiting, isOfKey ? waiting : change];
      waiting = null;
    }
    if (isOfKey && change.last) yield [change, change];
    else if (isOfKey) waiting = change;
  }
}
