/**
 * Which keys `deleteRange` deletes. Programs pass the options of a listing to it, in either argument. A deletion that ignored
 * one of the `selectingNames` would delete keys that the listing has not shown.
 */

import { isSet } from "../requests/option-checks.ts";
import { selectingNames } from "../requests/option-names.ts";
import { optionsAtCall, type ListOptions } from "../requests/options.ts";
import type { Rules } from "../requests/rules.ts";
import { badArgument } from "../values/error.ts";
import { compareAsNodes } from "../wire/key-order.ts";
import type { Selection } from "../values/selection.ts";
import { newWarnOnce, warnOnce } from "../values/warning.ts";

type Fields = Record<string, unknown>;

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
  { warn }: Rules,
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

/** Copies both arguments, and moves the selecting options into the selection. `limit` stays, because both arguments have it. */
export function gatheredSelection<T>(
  selection: Selection,
  options: T,
  rules: Rules,
): [ListOptions, T] {
  const gathered = copyOf(selection);
  if (typeof options !== "object" || options === null || Array.isArray(options))
    return [gathered, options];
  // This rejects a lone `revision`, which may be meant as a condition. With an edition, it rejects every selecting option.
  const rest = copyOf(rules.options.precheck("deleteRange", options));
  for (const name of selectingNames) {
    const [own, other] = [gathered[name], rest[name]];
    if (name === "limit" || !isSet(other)) continue;
    if (isSet(own) && !isWithin(name, own, other)) {
      const detail = `the arguments of deleteRange differ in \`${name}\`; give it only in the selection`;
      throw badArgument(detail, name, { outcome: "not_applied" });
    }
    if (!isSet(own)) {
      gathered[name] = other;
      const advice = "give it in the selection, or remove it";
      warnOnce(
        rules.warn,
        `kv: deleteRange obeys \`${name}\` in its second argument, which 1.1.0 ignored; ${advice}`,
      );
    }
    // The name stays, because `checkOptions` recognizes a shared object by its names.
    rest[name] = undefined;
  }
  return [gathered, rest as T];
}

function copyOf(options: object): Fields {
  const copy = optionsAtCall(options) as Fields;
  if (!isSet(copy["after"]) || typeof copy["after"] === "string") return copy;
  // In the options of a `get` that waits, `after` is a revision.
  if (isSet(copy["wait"])) return { ...copy, after: undefined };
  throw badArgument("`after` is a key; use a string", "after", { outcome: "not_applied" });
}

/** Whether the value `other` of an option selects all keys that the value `own` selects. */
function isWithin(name: string, own: unknown, other: unknown): boolean {
  if (typeof own !== "string" || typeof other !== "string") return own === other;
  if (name === "prefix") return own.startsWith(other);
  if (name === "start") return compareAsNodes(own, other) >= 0;
  return name === "end" ? compareAsNodes(own, other) <= 0 : own === other;
}
