/** Walks and compares the parts of values. They may contain dates, maps, big integers and instances of classes. */

import { ExactNumber, isBigint } from "../wire/users-json.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** The names of fields, and the positions in arrays, that lead to a part. */
export type Path = readonly string[];

export const subjectOf = (path: Path): string =>
  path.length === 0 ? "the value" : `\`${path.join(".")}\``;

/** Whether the object is an array, or of no class. */
export function isPlain(value: object): boolean {
  if (Array.isArray(value)) return true;
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === null) return true;
  // A test runner may have its own `Object`, while `structuredClone` and `fetch` use that of the runtime.
  return Object.getPrototypeOf(prototype) === null && prototype.constructor?.name === "Object";
}

export const isObject = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null;

/** Whether JSON writes the value as its fields or its elements. */
export const hasParts = (value: unknown): value is Fields =>
  isObject(value) && typeof value["toJSON"] !== "function";

export const hasFields = (value: unknown): value is Fields =>
  hasParts(value) && !Array.isArray(value);

/** Whether both values are arrays, or both have fields. */
export const areOfOneKind = (one: unknown, other: unknown): boolean =>
  hasParts(one) && hasParts(other) && Array.isArray(one) === Array.isArray(other);

/** An own field of an object, or an element of an array. Undefined for all other values. */
export const partOf = (whole: unknown, name: string): unknown =>
  hasParts(whole) && Object.hasOwn(whole, name) ? whole[name] : undefined;

/** The names of the fields, or the positions, that either value has. */
export function namesOf(one: unknown, other?: unknown): string[] {
  const names = hasParts(one) ? Object.keys(one) : [];
  if (!hasParts(other)) return names;
  if (names.length === 0) return Object.keys(other);
  for (const name of Object.keys(other)) if (!Object.hasOwn(one as Fields, name)) names.push(name);
  return names;
}

/** The form in which a part is compared. */
export function contentOf(part: unknown): unknown {
  if (typeof part === "function") return Function;
  if (!isObject(part) || Array.isArray(part)) return part;
  if (part instanceof ExactNumber)
    return isBigint(part.digits) ? BigInt(part.digits) : Number(part.digits);
  if (typeof part["toJSON"] === "function") return part["toJSON"]("");
  return Symbol.iterator in part && !isPlain(part) ? Array.from(part as Iterable<unknown>) : part;
}

/** The first place at which the values differ, or null. `isKept` decides wherever they are not two arrays or two objects. */
export function differenceOf(
  given: unknown,
  result: unknown,
  isKept: (one: unknown, other: unknown) => boolean = isSame,
): Path | null {
  if (given === result) return null;
  const [one, other] = [contentOf(given), contentOf(result)];
  if (!areOfOneKind(one, other)) return isKept(one, other) ? null : [];
  if (Array.isArray(one) && one.length !== (other as unknown[]).length) return [];
  for (const name of namesOf(one, other)) {
    const path = differenceOf(partOf(one, name), partOf(other, name), isKept);
    if (path !== null) return [name, ...path];
  }
  return null;
}

const isSame = (one: unknown, other: unknown): boolean => one === other || Object.is(one, other);

/** Deep equality. A field that is undefined equals a missing field, and methods do not count. */
export const isAlike = (one: unknown, other: unknown): boolean => differenceOf(one, other) === null;
