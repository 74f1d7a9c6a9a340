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
export const ignoredIndex: unknown = [];

/** Replaces the index that `map` passes before its array. `args` are all arguments of a deletion whose second argument is `options`. */
export const withoutIndex = <T>(options: T, args: IArguments): T =>
  typeof options === "number" && Array.isArray(args[2]) ? (ignoredIndex as T) : options;
