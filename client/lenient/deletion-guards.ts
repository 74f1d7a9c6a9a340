/**
 * Recognizes *guards*: options with which a program wants to hold a deletion back, such as `dryRun`. A deletion that ignored a guard
 * would lose data, so a warning is not enough.
 */

import { isSet } from "../requests/option-checks.ts";
import type { IndexFilter } from "../requests/rules.ts";

const guardWord =
  /^(?:dry|dryrun|simulate|preview|whatif|if|ifmatch|ifnonematch|onlyif|unless|when|where|conditions?|cas|etag|rev|revision|versionstamp|expected)$/;
const comparison = /^(?:if|expected|prev|mod)(?:rev|revision|version|value|index|etag)$/;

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
 * Replaces the index of `map`, and a number that is at most one above the highest index so far. `Array.from` and many libraries
 * pass an index without an array. Such indexes count up from 0, which tells them from most revisions.
 */
export function newIndexFilter(): IndexFilter {
  let highest = -1;
  return <T>(given: T, args: IArguments): T => {
    const options = withoutIndex(given, args);
    if (typeof options !== "number" || !Number.isInteger(options)) return options;
    if (options < 0 || options > highest + 1) return options;
    highest = Math.max(highest, options);
    return ignoredIndex as T;
  };
}
