/**
 * The changes that a schema may make to a part without losing it. The list is closed: outer white space, letter case,
 * Unicode form, a number or a boolean as text, the same instant, the same URL, and `null` as absence. In a value that a program
 * writes, a blank text can be absence too.
 */

import { attempt } from "./attempt.ts";
import { differenceOf, hasParts, partOf, type Path } from "./parts.ts";

/** The first place of `given` that `result` has neither unchanged nor respelled. Null if `result` only adds and respells. */
export const lostPlaceOf = (given: unknown, result: unknown): Path | null =>
  differenceOf(given, result, isRespelled);

function isRespelled(given: unknown, result: unknown): boolean {
  if (given === undefined || given === null || given === result) return true;
  if (result === undefined || typeof given === "object" || typeof result === "object") return false;
  const [one, other] = [spellingOf(given as Scalar), spellingOf(result as Scalar)];
  if (one === other) return true;
  if (typeof given === "string" && (booleanWords.get(one) === other || urlOf(given) === result))
    return true;
  if (typeof given !== typeof result && isDecimal(one) && isDecimal(other)) return +one === +other;
  return (isDateText(given) || isDateText(result)) && instantOf(given) === instantOf(result);
}

type Scalar = string | number | boolean | bigint;

/** The words of checkboxes and of environment variables. */
const booleanWords = new Map([
  ...["1", "yes", "y", "on", "enabled"].map((word) => [word, "true"] as const),
  ...["0", "no", "n", "off", "disabled"].map((word) => [word, "false"] as const),
]);

const urlOf = (text: string): string | undefined =>
  text.includes(":") ? attempt(() => new URL(text).href)?.value : undefined;

/** The upper case comes first, because it spells `ß` as `SS`. */
const spellingOf = (part: Scalar): string =>
  String(part).normalize("NFKC").toUpperCase().toLowerCase().normalize().trim();

/** Leading zeros count, as in a postal code, and so do more digits than a `number` has. */
const isDecimal = (text: string): boolean =>
  text.length < 16 && /^-?(0|[1-9]\d*)(\.\d+)?$/.test(text);

/** `Date.parse` finds a date in many other texts. */
export const isDateText = (part: unknown): part is string =>
  typeof part === "string" && /^\d{4}-\d\d-\d\d([T ]\d[\d:.Z+-]+)?$/.test(part);

/** `NaN`, which equals nothing, unless `part` is a date or its milliseconds. */
const instantOf = (part: unknown): number =>
  typeof part === "number" ? part : isDateText(part) && isDay(part) ? Date.parse(part) : NaN;

/** `Date.parse` turns February 30 into a day of March. */
const isDay = (text: string): boolean =>
  new Date(text.slice(0, 10)).getUTCDate() === Number(text.slice(8, 10));

/** `given` without each `null` for which `result` has a value. It is `given` itself if there is no such `null`. */
export function withoutFilledNulls(given: unknown, result: unknown): unknown {
  if (given === null) return result === null || result === undefined ? null : undefined;
  return withParts(given, (part, name) =>
    typeof part === "object" ? withoutFilledNulls(part, partOf(result, name)) : part,
  );
}

/** `given` with `null` for each blank text that `result` has replaced, as for an empty field of a form. A stripped field stays. */
export function withBlanksAsNull(given: unknown, result: unknown): unknown {
  if (typeof given === "string")
    return given !== result && given.trim() === "" && !isRespelled(given, result) ? null : given;
  return withParts(given, (part, name) =>
    hasParts(result) && Object.hasOwn(result, name) ? withBlanksAsNull(part, result[name]) : part,
  );
}

/** Copies `given` only if `replace` changes one of its parts. */
function withParts(given: unknown, replace: (part: unknown, name: string) => unknown): unknown {
  if (!hasParts(given)) return given;
  let copy: object | undefined;
  for (const [name, part] of Object.entries(given)) {
    const kept = replace(part, name);
    if (!Object.is(kept, part))
      Reflect.set((copy ??= Array.isArray(given) ? given.slice() : { ...given }), name, kept);
  }
  return copy ?? given;
}
