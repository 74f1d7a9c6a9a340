/**
 * Reads an input through its schema, as a later read would, and compares the result with the value that the program has written.
 *
 * Two differences are harmless. The schema may *normalize* a value: add a default, drop an unknown field, or return a result
 * that it would not change again, as a trim does. And a part whose type differs from that of its result is an input already.
 */

import { changedInput, type InputChange } from "./changed-input.ts";
import { hasFields, isAlike, kindOf, partOf } from "../values/likeness.ts";
import { attempt, jsonText, readBack, type Check } from "../values/read-back.ts";

/** The values at one place. Only an update has `input` and `before`. */
export interface Place extends Partial<InputChange> {
  readonly path: readonly string[];
  readonly after: unknown;
  /** The result of reading the new input. */
  readonly read: unknown;
}

/** The places where a read of `input` would not return the value. Throws if the schema rejects `input`. */
export function wrongPlaces(
  check: Check,
  input: unknown,
  change: Omit<Place, "path" | "read">,
): Place[] {
  const read = readBack(check, input);
  // The result of an asynchronous function cannot be compared here.
  if (read instanceof Promise) return [];
  const places = [...differences({ ...change, path: [], read })];
  if (places.length === 0) return [];
  const again = attempt(() => {
    const normalizing = {
      input: JSON.parse(jsonText(input)) as unknown,
      before: change.after,
      after: read,
    };
    return readBack(check, changedInput(normalizing, { addsFields: false, keeps: () => true }));
  });
  const isInput = ({ after: given, read: result }: Place): boolean =>
    kindOf(given) !== kindOf(result);
  const isNormalized = ({ path, read: result }: Place): boolean =>
    again === null ? places.some(isInput) : isAlike(result, path.reduce(partOf, again.value));
  return places.filter((place) => isLost(place) || !(isInput(place) || isNormalized(place)));
}

/**
 * Whether the schema derives or hides these fields, so that it cannot transform them twice. That shows if reads return the same
 * there without the fields, with their stored values, and with very different values.
 */
export function areDerived(check: Check, input: unknown, places: readonly Place[]): boolean {
  if (places.some(({ path }) => path.length === 0)) return false;
  const probes: ((place: Place) => unknown)[] = [
    () => undefined,
    (place) => place.input,
    ({ after }) => unlike(after),
  ];
  const reads = probes.flatMap(
    (probe) =>
      attempt(() => {
        const probed: unknown = JSON.parse(jsonText(input));
        for (const place of places) setPart(probed, place.path, probe(place));
        return readBack(check, probed);
      }) ?? [],
  );
  const isSame = ({ value }: { readonly value: unknown }): boolean =>
    places.every(({ path, read }) => isAlike(read, path.reduce(partOf, value)));
  return reads.length > 0 && reads.every(isSame);
}

function unlike(value: unknown): unknown {
  if (typeof value === "number") return Math.round(Math.abs(value) + 1) * 1e9;
  if (value instanceof Map) return Object.fromEntries(value);
  return typeof value === "string" ? `${value}x` : !value;
}

/** Does nothing if the parent of the part is missing. */
function setPart(whole: unknown, path: readonly string[], value: unknown): void {
  const parent = path.slice(0, -1).reduce(partOf, whole);
  if (typeof parent !== "object" || parent === null) return;
  Object.defineProperty(parent, path.at(-1) ?? "", { value, enumerable: true });
}

/** The number of places where the output `other` lacks or changes a part of the output `one`. */
export const differenceCount = (one: unknown, other: unknown): number =>
  [...differences({ path: [], before: one, after: one, read: other })].length;

/** The innermost places where the result differs from the value, except for fields that the schema adds or does not name. */
function* differences(place: Place): Generator<Place> {
  const { path, input, before, after, read } = place;
  if (after === undefined || isAlike(after, read)) return;
  const areArrays = Array.isArray(after) && Array.isArray(read) && after.length === read.length;
  if (!areArrays && !(hasFields(after) && hasFields(read))) return yield place;
  for (const [name, part] of Object.entries(after)) {
    if (!Object.hasOwn(read, name) && partOf(before, name) === undefined) continue;
    const old = { input: partOf(input, name), before: partOf(before, name) };
    const inner = { ...old, path: [...path, name], after: part, read: partOf(read, name) };
    // Sorting moves a value to another element.
    if (areArrays && typeof part !== "object" && read.includes(part)) continue;
    yield* differences(inner);
  }
}

/** Whether the result has lost the value. Such a result, for example 0, is often one that the schema would not change again. */
function isLost({ input, before, after, read }: Place): boolean {
  if (kindOf(after) === "collection" || Number.isNaN(after)) return true;
  if (read === undefined || read === null) return Boolean(after);
  if (after === true) return read === false;
  if (typeof after === "number" && after >= 1 && read === 0) return true;
  if (Array.isArray(after) && isAlike(read, [])) return after.some(Boolean);
  if (typeof after === "string" && after.trim() === read) return false;
  // The schema takes this output from another field of the input, so it has ignored the change.
  return input === undefined && isAlike(before, read) && !isAlike(before, after);
}
