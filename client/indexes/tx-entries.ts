/**
 * The entries of `tx.list` of an index. A condition names only stored entries, and old code may write during a transaction. So the
 * transaction also lists each key that a read could show with a default: the entries with null (`index-defaults.ts`), or for the
 * default of an array, all keys.
 */

import type { Page } from "../keys/listing.ts";
import type { TxListing } from "../keys/tx-reads.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { FieldValue } from "./field-types.ts";
import {
  checkStoredElements,
  defaultedArrayOf,
  entriesWithDefaults,
  hasDefaults,
  type TxQuery,
} from "./index-defaults.ts";
import type { GivenSelection } from "./index-parameters.ts";
import { mergedEntries, type MergeOrder } from "./merged-pages.ts";

export interface IndexInTx {
  readonly isOfObjects: boolean;
  readonly order: MergeOrder;
  /** The query in each spelling of its `equals`. */
  readonly spellings: readonly TxQuery[];
  /** The fields whose hidden default may decide the result. */
  hiddenFor(equals: readonly FieldValue[]): Promise<readonly string[]> | undefined;
  /** Rejects if a read shows the field in an entry that lacks it. */
  checkOptional(field: string, entries: readonly Entry[]): Promise<void> | undefined;
  listingOf(selection: GivenSelection): TxListing;
  readonly allKeys: TxListing;
  /** Reads the query outside of the transaction. */
  pages(): AsyncIterable<Page>;
}

type List = (listing: TxListing, limit?: number) => Promise<Entry[]>;

export async function entriesOfTx(index: IndexInTx, list: List): Promise<Entry[]> {
  const { order, spellings } = index;
  const lists: Entry[][] = [];
  let isStored = !hasDefaults(order.defaults);
  for (const query of spellings) {
    const asked = equalsOf(query);
    const hidden = (await index.hiddenFor(asked)) ?? [];
    const stored = async (selection: GivenSelection, limit?: number) => {
      const isOfNulls = (field: string) => {
        const at = order.fields.indexOf(field);
        return equalsOf(selection)[at] === null && asked[at] !== null;
      };
      const listing = index.listingOf(selection);
      const entries = await list(listing, limit).catch(adviceFor(hidden.filter(isOfNulls), index));
      for (const field of hidden) await index.checkOptional(field, entries);
      return entries;
    };
    const withDefaults = { ...order, hidden, list: stored };
    const array = defaultedArrayOf(withDefaults, asked);
    if (array !== undefined) {
      await list(index.allKeys, Infinity).catch(adviceFor([array], index));
      // The next list confirms that no key has changed before this check.
      await checkStoredElements(array, index.pages());
    }
    isStored &&= hidden.length === 0;
    lists.push(await (isStored ? stored(query) : entriesWithDefaults(query, withDefaults)));
  }
  const [only = [], other] = lists;
  if (other === undefined && isStored) return only;
  return mergedEntries(lists, order).slice(0, spellings[0]?.limit);
}

export const equalsOf = ({ equals = [] }: GivenSelection) => equals as readonly FieldValue[];

/** Names the remedy if a list is too long that the transaction needs only because of `fields`. */
const adviceFor =
  (fields: readonly string[], { isOfObjects }: IndexInTx) =>
  (error: unknown): never => {
    if (!KvError.is(error, "too_large") || fields.length === 0) throw error;
    const [field, names] = [`\`${fields.join()}\``, JSON.stringify(fields)];
    const detail = isOfObjects
      ? `a state without ${field} would get it from \`initial\`, and the kind has too many keys to rule that out in a transaction; give the kind the option finalFields: ${names}; if such a field is new, first deploy it everywhere, and call objects(kind).migrateAll()`
      : `no index has the default of ${field}, and the store has too many keys for a transaction; call migrateAll(${names}), and then declare the field in json(schema, { finalFields })`;
    throw new KvError("too_large", detail, { cause: error });
  };
