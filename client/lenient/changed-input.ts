/** Applies the change between two outputs of a schema to the stored input, so that the rest of the input stays as it is. */

import { hasFields, isAlike, isOpaque, partOf } from "../values/likeness.ts";

export interface InputChange {
  /** The stored JSON. */
  readonly input: unknown;
  /** The output of the schema for `input`. */
  readonly before: unknown;
  /** The output that the program wants. */
  readonly after: unknown;
}

/** For each object in the value that the program has got, the object at the same place in `before`. */
export type Originals = ReadonlyMap<unknown, unknown>;

/** `given` and `before` are outputs for one input. Call this before the program can change `given`. */
export function originalsOf(given: unknown, before: unknown): Originals {
  const originals = new Map([[given, before]]);
  // The loop also visits the entries that it adds.
  for (const [own, original] of originals) {
    if (!hasFields(own) && !Array.isArray(own)) continue;
    for (const [name, part] of Object.entries(own)) {
      if (hasFields(part) || Array.isArray(part)) originals.set(part, partOf(original, name));
    }
  }
  return originals;
}

export interface InputRules {
  /** Whether the result also has the unchanged fields that only the output has, such as defaults. */
  readonly addsFields: boolean;
  /**
   * Whether a stored field that no output names stays. `isReplaced`: the field belongs to an element of an array, and
   * the new element at that position does not look like a copy of the old element.
   */
  readonly keeps: (name: string, isReplaced: boolean) => boolean;
  readonly originals?: Originals;
  /** Gets each part that is removed, added or overwritten as a whole. */
  readonly onUnmerged?: ((part: InputChange) => void) | undefined;
}

export function changedInput(
  change: InputChange,
  rules: InputRules,
  isInReplaced = false,
): unknown {
  const { input, before, after } = change;
  const isNew = isInReplaced && rules.originals?.get(after) !== before;
  const remove = (name: string): void =>
    rules.onUnmerged?.({
      input: partOf(input, name),
      before: partOf(before, name),
      after: undefined,
    });
  if (hasFields(input) && hasFields(before) && hasFields(after) && !isOpaque(after)) {
    const named = Object.keys(after).map((name) => {
      const part = { input: partOf(input, name), before: partOf(before, name), after: after[name] };
      return [name, changedInput(part, rules, isNew)] as const;
    });
    for (const name of Object.keys(before)) if (!Object.hasOwn(after, name)) remove(name);
    const isUnnamed = (name: string): boolean =>
      !Object.hasOwn(before, name) && !Object.hasOwn(after, name);
    const unnamed = Object.entries(input).filter(
      ([name]) => isUnnamed(name) && rules.keeps(name, isNew),
    );
    return Object.fromEntries([...named, ...unnamed]);
  }
  const areArrays = Array.isArray(input) && Array.isArray(before) && Array.isArray(after);
  if (areArrays && areParallel(input, before)) {
    const origins = originsOf(after, before, rules.originals);
    const paired = new Set(origins);
    for (const at of before.keys()) if (!paired.has(at)) remove(`${at}`);
    return origins.map((origin, at) => {
      if (origin === undefined)
        return unmerged({ input: undefined, before: undefined, after: after[at] }, rules);
      const part: InputChange = { input: input[origin], before: before[origin], after: after[at] };
      return changedInput(part, rules, isNew || isReplaced(part));
    });
  }
  if (!isAlike(before, after)) return unmerged(change, rules);
  return input === undefined && rules.addsFields ? after : input;
}

function unmerged(part: InputChange, { onUnmerged }: InputRules): unknown {
  onUnmerged?.(part);
  return part.after;
}

/** Whether each output is at the position of its input. A schema may also filter or sort an array. */
function areParallel(inputs: readonly unknown[], outputs: readonly unknown[]): boolean {
  if (inputs.length !== outputs.length) return false;
  const isMoved = (pick: (item: unknown) => unknown): boolean => {
    const [one = [], other = []] = [inputs, outputs].map((all) => all.map(pick).map(textOf));
    return !isAlike(one, other) && isAlike(one.sort(), other.sort());
  };
  const [first] = outputs;
  if (!hasFields(first)) return !isMoved((item) => item);
  return !Object.keys(first).some((name) => isMoved((item) => partOf(item, name)));
}

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, part: unknown) => (typeof part === "bigint" ? `${part}` : part)) ?? "";

/**
 * For each element of `after`, the position in `before` of the element that it comes from. That is its original, else an equal
 * element, else one with the same `id`, else the element at the same position. Undefined for a new element.
 */
function originsOf(
  after: readonly unknown[],
  before: readonly unknown[],
  originals: Originals | undefined,
): (number | undefined)[] {
  const free = new Set(before.keys());
  const places = new Map(Array.from(before, (item, at) => [item, at]));
  const origins = Array.from(after, (item) => {
    const origin = originals?.has(item) ? places.get(originals.get(item)) : undefined;
    return origin !== undefined && free.delete(origin) ? origin : undefined;
  });
  const pairBy = (nameOf: (item: unknown, at: number) => string): void => {
    const positions = new Map<string, number[]>();
    for (const at of [...free].toReversed()) {
      const name = nameOf(before[at], at);
      const same = positions.get(name) ?? [];
      same.push(at);
      if (name !== "") positions.set(name, same);
    }
    for (const [at, item] of after.entries()) {
      const origin = (origins[at] ??= positions.get(nameOf(item, at))?.pop());
      if (origin !== undefined) free.delete(origin);
    }
  };
  const idOf = (item: unknown): string => textOf(partOf(item, "id"));
  const isEdited = (at: number): boolean =>
    after.length === before.length || sharesField(before[at], after[at]);
  pairBy(textOf);
  pairBy(idOf);
  pairBy((item, at) => (idOf(item) === "" && isEdited(at) ? `${at}` : ""));
  return origins;
}

/**
 * A position alone does not show that two elements are the same. The values have to decide, because `{ ...item, qty: 2 }` leaves no
 * trace of `item`. A mark on `item` would break a callback that compares it, and a proxy would break `structuredClone`.
 */
const isReplaced = ({ before, after }: InputChange): boolean =>
  hasFields(before) && !sharesField(before, after) && !differsOnlyInAmounts(before, after);

/** Matches `id`, `uid`, `user_id` and `userId`, but not `paid`. */
const idName = /(?:^[ugp]?|[-_])ids?$|I[dD]s?$/;

/** An *amount* is a number, a boolean, a date or null. Unlike text or an id, it does not say which thing an element describes. */
function differsOnlyInAmounts(before: unknown, after: unknown): boolean {
  if (textOf(before) === textOf(after)) return true;
  if (!hasFields(before) && !Array.isArray(before)) return isAmount(before) && isAmount(after);
  const parts = Object.entries(before);
  return (
    parts.length > 0 &&
    parts.every(([name, part]) =>
      (idName.test(name) ? isAlike : differsOnlyInAmounts)(part, partOf(after, name)),
    )
  );
}

const isAmount = (value: unknown): boolean =>
  value === null || value instanceof Date || ["number", "bigint", "boolean"].includes(typeof value);

const sharesField = (one: unknown, other: unknown): boolean =>
  hasFields(one) &&
  Object.keys(one).some(
    (name) => one[name] !== undefined && isAlike(one[name], partOf(other, name)),
  );
