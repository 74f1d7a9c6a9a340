/**
 * Recognizes *guards*: options with which a program wants to hold a deletion back, such as `dryRun`. A deletion that ignored a guard
 * would lose data, so a warning is not enough.
 */

const guardWord =
  /^(?:dry|dryrun|simulate|preview|whatif|if|ifmatch|ifnonematch|onlyif|unless|when|where|conditions?|cas|etag|rev|revision|versionstamp|expected)$/;
const comparison = /^(?:if|expected|prev|mod)(?:rev|revision|version|value|index|etag)$/;

/** Programs without types pass null or false for an option that they do not set. */
export const isSet = (value: unknown): boolean =>
  value !== undefined && value !== null && value !== false;

/** A guard that is off, such as `dryRun: false`, holds nothing back. */
export function isGuard(name: string, value: unknown): boolean {
  if (!isSet(value)) return false;
  const word = name.replace(/[-_]/g, "").toLowerCase();
  return guardWord.test(word) || comparison.test(word);
}

/** Stands for an index in place of the options. `checkOptions` rejects a number as a guard, but only warns of this value. */
const ignoredIndex: unknown = [];

/** Replaces the index that `map` passes before its array. `args` are all arguments of a deletion whose second argument is `options`. */
export const withoutIndex = <T>(options: T, args: IArguments): T =>
  typeof options === "number" && Array.isArray(args[2]) ? (ignoredIndex as T) : options;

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
