/** Tells the index of a callback from a revision, if a deletion gets a number in place of its options. */

import { ignoredIndex, withoutIndex } from "../requests/deletion-guards.ts";

/**
 * The indexes that the deletions of one client have got as callbacks. `Array.from` and many libraries pass an index without an
 * array. Such indexes count up from 0, which tells them from most revisions.
 */
export class CallbackIndexes {
  #highest = -1;

  /** Replaces the index of `map`, and a number that is at most one above the highest index so far. */
  without<T>(given: T, args: IArguments): T {
    const options = withoutIndex(given, args);
    if (typeof options !== "number" || !Number.isInteger(options)) return options;
    if (options < 0 || options > this.#highest + 1) return options;
    this.#highest = Math.max(this.#highest, options);
    return ignoredIndex as T;
  }
}
