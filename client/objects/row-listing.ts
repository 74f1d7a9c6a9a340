/** `rows.list` of a method: the stored rows of its object, with the changes that are not in the log yet. */

import { compareAsNodes } from "../wire/key-order.ts";
import { callError } from "./call-error.ts";
import type { RowsOptions } from "./kind.ts";
import type { ObjectData } from "./object-data.ts";

const listRowsMax = 10_000;

interface Rows {
  /** The beginning of the keys of all rows of the object. */
  readonly base: string;
  readonly data: Pick<ObjectData, "list">;
  /** JSON by key. Null if the row is deleted. Of two changes of a key, the later one counts. */
  readonly changes: readonly (readonly [string, string | null])[];
}

/** Returns whole keys with their JSON. */
export function listRows({ base, data, changes }: Rows, options: RowsOptions): [string, string][] {
  const { limit = Infinity, reverse = false } = options;
  if (!(limit >= 0)) {
    throw callError(
      "bad_request",
      `the \`limit\` of rows.list is ${limit}; use a number from 0 on`,
    );
  }
  const bounds = rowBounds(base, options);
  if (limit < 1 || bounds === null) return [];
  const { prefix, start, end, after } = bounds;
  const isListed = (key: string): boolean =>
    key.startsWith(prefix) && key !== after && !isBefore(key, start) && isBefore(key, end);
  const changed = new Map(changes.filter(([key]) => isListed(key)));
  // One more row than the maximum shows that there are too many.
  const count = Math.min(Math.floor(limit), listRowsMax + 1);
  // Each change hides at most one of the rows that are read, and so does `after`.
  const wanted = count + changed.size + (after === undefined ? 0 : 1);
  const stored = data.list({ prefix, start, end, limit: wanted, reverse });
  const found = new Map(
    stored.filter(({ key }) => key !== after).map(({ key, json }) => [key, json]),
  );
  for (const [key, json] of changed) {
    if (json === null) found.delete(key);
    else found.set(key, json);
  }
  const rows = [...found];
  const order = reverse ? -1 : 1;
  if (changed.size > 0) rows.sort(([a], [b]) => order * compareAsNodes(a, b));
  if (Math.min(rows.length, count) <= listRowsMax) return rows.slice(0, count);
  const advice = `read them in pages, with a \`limit\` of at most ${listRowsMax} and \`after\``;
  throw callError("too_large", `more than ${listRowsMax} rows begin with ${prefix}; ${advice}`);
}

/** Whole keys. The range may include `after`, which is not to be listed. */
interface RowBounds {
  readonly prefix: string;
  readonly start: string;
  readonly end: string | undefined;
  readonly after: string | undefined;
}

/** Null if no row can be selected. */
export function rowBounds(base: string, options: RowsOptions): RowBounds | null {
  const { reverse = false } = options;
  // Over HTTP, a missing bound may be null.
  const keyOf = (key: string | null = null): string | undefined =>
    key === null ? undefined : base + key;
  const after = keyOf(options.after);
  const prefix = keyOf(options.prefix) ?? base;
  let [start = base, end] = [keyOf(options.start), keyOf(options.end)];
  if (after !== undefined && reverse && isBefore(after, end)) end = after;
  if (after !== undefined && !reverse && isBefore(start, after)) start = after;
  return isBefore(start, end) ? { prefix, start, end, after } : null;
}

/** Every key is before a bound that is missing. */
const isBefore = (key: string, bound: string | undefined): boolean =>
  bound === undefined || compareAsNodes(key, bound) < 0;
