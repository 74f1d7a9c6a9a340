/**
 * Recognizes *guards*: options with which a program wants to hold a deletion back, such as `dryRun`. A deletion that ignored a guard
 * would lose data, so a warning is not enough.
 */

const guardWord =
  /^(?:dry|dryrun|simulate|preview|whatif|if|ifmatch|ifnonematch|onlyif|unless|when|where|conditions?|cas|etag|rev|revision|versionstamp|expected)$/;
const comparison = /^(?:if|expected|prev|mod)(?:rev|revision|version|value|index|etag)$/;

/** A guard that is off, such as `dryRun: false`, holds nothing back. */
export function isGuard(name: string, value: unknown): boolean {
  if (value === undefined || value === null || value === false) return false;
  const word = name.replace(/[-_]/g, "").toLowerCase();
  return guardWord.test(word) || comparison.test(word);
}

/**
 * A number in place of the options is a guard, unless it is the index that `map` passes before its array. Returns a value
 * that only gives a warning in that case. `args` are all arguments of a deletion whose second argument is `options`.
 */
export const withoutIndex = <T>(options: T, args: IArguments): T =>
  typeof options === "number" && Array.isArray(args[2]) ? ([] as T) : options;
