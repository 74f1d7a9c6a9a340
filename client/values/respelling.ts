/**
 * The changes that a schema may make to a part without losing it. The list is closed: outer white space, letter case,
 * Unicode form, a number or a boolean as text, the same instant, and `null` as absence.
 */

import { differenceOf, hasParts, partOf, type Path } from "./parts.ts";

/** The first place of `given` that `result` has neither unchanged nor respelled. Null if `result` only adds and respells. */
export const lostPlaceOf = (given: unknown, result: unknown): Path | null =>
  differenceOf(given, result, isRespelled);

function isRespelled(given: unknown, result: unknown): boolean {
  if (given === undefined || given === null || given === result) return true;
  if (result === undefined || typeof given === "object" || typeof result === "object") return false;
  const [one, other] = [spellingOf(given as Scalar), spellingOf(result as Scalar)];
  if (one === other) return true;
  if (typeof given !== typeof result && isDecimal(one) && isDecimal(other)) return +one === +other;
  return (isDateText(given) || isDateText(result)) && instantOf(given) === instantOf(result);
}

type Scalar = string | number | boolean | bigint;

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
  if (!hasParts(given)) return given;
  let copy: object | undefined;
  for (const [name, part] of Object.entries(given)) {
    const kept = typeof part === "object" ? withoutFilledNulls(part, partOf(result, name)) : part;
    if (!Object.is(kept, part))
      Reflect.set((copy ??= Array.isArray(given) ? given.slice() : { ...given }), name, kept);
  }
  return copy ?? given;
}
