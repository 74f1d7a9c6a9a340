/**
 * Tells the internal keys of objects from the keys of users:
 *
 *   KIND///…                    pending calls and receipts (`client/objects/call-rows.ts`)
 *   KIND//ID/KEY                the remembered result of a call (`client/objects/object-batch.ts`)
 *   KIND/ID{KIND/ID}/deleted    the record of deleted fields (`client/objects/deleted-fields.ts`)
 *
 * A user's key may begin with `NAME//` too. So that folder is internal only if its first and its last key have one of these forms.
 */

import { kindForm } from "../client/objects/object-id.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import { tabMayRead } from "./access.ts";
import type { QueryParameters } from "./api.ts";
import { entriesFrom } from "./listing.ts";

const callForm = /^([^/]+)\/\/\/(?:imported$|(?:(?:due\.call|due\.send|failed)\.\d{14})?\{\1\/)/;

const isInternal = ({ key, value = "" }: JsonEntry): boolean =>
  callForm.test(key) || (/^[^/]+\/\/[^/]+\/./s.test(key) && value.startsWith('{"request":'));

/** Whether a key is a record of deleted fields, or a folder that such a record makes. */
export const isOfDeletedFields = (key: string): boolean =>
  /^([a-z][a-z0-9-]*)\/([^/]+)\{\1\/(?:\2\}\/(?:deleted)?)?$/.test(key);

/** `when` has the revision and the level of the read. */
export async function hasInternalFolder(
  kind: string,
  signal: AbortSignal,
  when: QueryParameters = {},
): Promise<boolean> {
  const prefix = `${kind}//`;
  if (!kindForm.test(kind) || !(await tabMayRead(prefix))) return false;
  for (const reverse of [null, "true"]) {
    const [row] = (await entriesFrom({ prefix, limit: "1", reverse, ...when }, signal)).rows;
    if (row === undefined || !isInternal(row)) return false;
  }
  return true;
}

/** Returns a function that removes the internal keys and folders from a list. It reads each internal folder once. */
export function userKeysFilter(when: QueryParameters) {
  const kinds = new Set<string>();
  return async <Item extends { readonly key: string }>(
    items: readonly Item[],
    signal: AbortSignal,
  ): Promise<Item[]> => {
    const kindOf = ({ key }: Item): string => /^([^/]+)\/\//.exec(key)?.[1] ?? "";
    for (const kind of new Set(items.map(kindOf)))
      if (!kinds.has(kind) && (await hasInternalFolder(kind, signal, when))) kinds.add(kind);
    return items.filter((item) => !kinds.has(kindOf(item)) && !isOfDeletedFields(item.key));
  };
}
