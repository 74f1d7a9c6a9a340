/**
 * The JSON that a write stores through a schema. A schema has an input and an output. The program works with the output,
 * but only an input may be stored, because every read applies the schema again.
 *
 *   1. A put takes the JSON of its value as the input. An update applies its change to the stored input (`changed-input.ts`).
 *   2. The schema reads this input, as a later read would.
 *   3. The write is rejected if the schema rejects the input, or if the result differs from the value.
 *
 * Two differences are harmless. The schema may *normalize* a value: add a default, drop an unknown field, or return a result
 * that it would not change again, as a trim does. And a part whose type differs from that of its result is an input already.
 */

import { changedInput, type InputChange } from "./changed-input.ts";
import { hasFields, isAlike, kindOf, partOf } from "./likeness.ts";

/** Returns the output for an input, or throws. */
export type Check<T = unknown> = (value: unknown) => T;

export function jsonText(value: unknown): string {
  const written = JSON.stringify(value) as string | undefined;
  if (written === undefined) throw new TypeError("this value cannot be written as JSON");
  return written;
}

/** The JSON to store for `value`. Throws if a read would not return the value. */
export function inputOfPut(check: Check, value: unknown): string {
  const text = jsonText(value);
  verify(check, text, { after: value });
  return text;
}

/** The JSON to store in place of `stored`. It keeps what the program has not changed. Throws if a read would not return `after`. */
export function inputOfUpdate(check: Check, stored: string, after: unknown): string {
  // The program may have changed its own copy of the old value.
  const change = { input: exactJson(stored), before: check(JSON.parse(stored)), after };
  const isExact = (input: unknown): boolean => {
    const read = attempt(() => check(JSON.parse(jsonText(input))));
    return read !== null && isAlike(after, read.value);
  };
  const isOutputStorable = isExact(after);
  const kept = changedInput(change, isOutputStorable);
  if (isExact(kept)) return jsonText(kept);
  // The stored input has a form that hides the change, such as an older name of a field.
  if (isOutputStorable) return jsonText(after);
  const withDefaults = changedInput(change, true);
  const text = attempt(() => verified(check, withDefaults, change));
  return text?.value ?? verified(check, kept, change);
}

function verified(check: Check, input: unknown, change: InputChange): string {
  const text = jsonText(input);
  verify(check, text, change);
  return text;
}

function attempt<T>(run: () => T): { readonly value: T } | null {
  try {
    return { value: run() };
  } catch {
    return null;
  }
}

type Reviver = (name: string, value: unknown, context?: { readonly source?: string }) => unknown;

/** Parses JSON so that numbers keep all their digits when they are written again, if the runtime supports this. */
function exactJson(text: string): unknown {
  const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
  if (rawJSON === undefined || !/\d{16}/.test(text)) return JSON.parse(text);
  const keepDigits: Reviver = (_, value, { source = String(value) } = {}) =>
    typeof value === "number" && source !== String(value)
      ? { toJSON: () => rawJSON(source) }
      : value;
  return JSON.parse(text, keepDigits);
}

/** The values at one place. Only an update has `input` and `before`. */
interface Place extends Partial<InputChange> {
  readonly path: readonly string[];
  readonly after: unknown;
  /** The result of reading the new input. */
  readonly read: unknown;
}

function verify(
  check: Check,
  text: string,
  change: Partial<InputChange> & Pick<InputChange, "after">,
): void {
  const { after } = change;
  let read: unknown;
  try {
    read = check(JSON.parse(text));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message.replace(/\s+/g, " ") : String(cause);
    throw new TypeError(`the schema rejects its JSON, so no read could decode it: ${reason}`, {
      cause,
    });
  }
  // The result of an asynchronous function cannot be compared here. Its rejection must not be unhandled.
  if (read instanceof Promise) return void read.catch(() => {});
  const places = [...differences({ ...change, path: [], read })];
  if (places.length === 0) return;
  const again = attempt(() => {
    const input = changedInput({ input: JSON.parse(text), before: after, after: read }, false);
    return check(JSON.parse(jsonText(input)));
  });
  const isInput = ({ after: given, read: result }: Place): boolean =>
    kindOf(given) !== kindOf(result);
  const isNormalized = ({ path, read: result }: Place): boolean =>
    again === null ? places.some(isInput) : isAlike(result, path.reduce(partOf, again.value));
  const wrong = places.find((place) => isLost(place) || !(isInput(place) || isNormalized(place)));
  if (wrong === undefined) return;
  const subject = wrong.path.length === 0 ? "the value" : `\`${wrong.path.join(".")}\``;
  const problem = `${subject} is ${shown(wrong.after)}, but a read would return ${shown(wrong.read)}`;
  const advice = "to store the input of a schema that transforms values, write with `json()`";
  throw new TypeError(`${problem}; ${advice}`);
}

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

function shown(value: unknown): string {
  if (kindOf(value) === "collection")
    return `a ${value instanceof Map ? "Map" : "Set"} of size ${(value as Set<unknown>).size}`;
  const json = typeof value === "number" ? undefined : attempt(() => JSON.stringify(value))?.value;
  const text = json ?? String(value);
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}
