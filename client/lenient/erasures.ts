/**
 * An *erasure* is an update through a schema that drops stored fields which the program has never seen. The client cannot tell
 * a copy of an element from a new element, so it reports the erasure, with the revision that still has the fields.
 */

import type { InputChange } from "./changed-input.ts";
import { hasFields, partOf } from "../values/likeness.ts";
import { listOf, warnOnConsole, type Warn } from "../values/warning.ts";

/** The stored fields that no output names, in `parts` that an update does not merge. To only remove a part is no erasure. */
export function erasedNames(parts: readonly InputChange[]): string[] {
  if (recordsIn(parts.map(({ after }) => after)).length === 0) return [];
  return parts.flatMap(({ input, before, after }) => unnamedIn([input], [before, after]));
}

const recordsIn = (values: readonly unknown[]) => values.flat(Infinity).filter(hasFields);

/** Positions in arrays do not count, because a schema may sort or filter an array. */
function unnamedIn(inputs: readonly unknown[], outputs: readonly unknown[]): string[] {
  const [stored, shown] = [recordsIn(inputs), recordsIn(outputs)];
  if (shown.length === 0) return [];
  return [...new Set(stored.flatMap((each) => Object.keys(each)))].flatMap((name) => {
    if (!shown.some((each) => Object.hasOwn(each, name))) return [name];
    const field = (each: unknown): unknown => partOf(each, name);
    return unnamedIn(stored.map(field), shown.map(field));
  });
}

export interface Erasure {
  readonly key: string;
  readonly names: readonly string[];
  /** The revision of the value that the update has replaced. */
  readonly revision: number;
}

/** After this many keys, the warnings of a client give a count, at 11, 20, 30, …, 100, 200 and so on. */
const namedKeysMax = 10;

const tallies = new WeakMap<Warn, { readonly keys: Set<string>; count: number }>();

const advice =
  'to keep such fields, use json(schema, { unknownFields: "keep" }), and if the array changes its length or its order, change its elements in place or name an `id` in the schema';

export function warnOfErasure({ key, names, revision }: Erasure, warn = warnOnConsole): void {
  const tally = tallies.get(warn) ?? { keys: new Set<string>(), count: 0 };
  tallies.set(warn, tally);
  const count = ++tally.count;
  const isNewKey = tally.keys.size < namedKeysMax && !tally.keys.has(key);
  if (isNewKey) tally.keys.add(key);
  const what = `update of ${JSON.stringify(key)} drops the stored fields ${listOf(names)}, which the schema does not name`;
  const detail = `${what}; revision ${revision} has them while the history lasts, so read them with kv.get(key, { revision: ${revision} }); ${advice}`;
  if (isNewKey || count <= namedKeysMax) return warn(`kv: ${detail}`);
  const step = 10 ** (String(count).length - 1);
  if (count !== namedKeysMax + 1 && count % step !== 0) return;
  const next = count - (count % step) + step;
  warn(
    `kv: ${count} updates have dropped stored fields, and the next count comes at ${next}; the latest ${detail}`,
  );
}
