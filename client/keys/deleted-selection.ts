/** The bounds of the keys that `deleteRange` deletes. */

import type { Selection } from "../values/selection.ts";
import { newWarnOnce, type Warn } from "../values/warning.ts";

export const hasBound = ({ prefix, start, end }: Selection): boolean =>
  (prefix ?? start ?? end) !== undefined;

/** A store for each customer must not use up the other warnings of a client. */
const warnOfBound = newWarnOnce();

/**
 * Warns of each bound that is present but undefined, because a variable that is unset by mistake widens the deletion.
 * Released programs may mean an open range, so the deletion goes on. `store` names a typed store.
 */
export function withoutUndefinedBounds<T extends Selection>(
  selection: T,
  warn: Warn,
  store?: string,
): T {
  const defined = { ...selection };
  for (const name of ["prefix", "start", "end"] as const) {
    if (!(name in defined) || defined[name] !== undefined) continue;
    Reflect.deleteProperty(defined, name);
    const call = store === undefined ? "deleteRange" : `deleteRange of ${store}`;
    const undo =
      "to undo the deletion while the history lasts, find its revision with `kv history KEY`, run `kv export` with the --revision before it, and then `kv import` with --if-absent";
    warnOfBound(
      warn,
      `kv: \`${name}\` in ${call} is undefined, so keys are deleted without this bound; set it, or leave it out; ${undo}`,
    );
  }
  return defined;
}
