/** The query of an index in the JSON of the condition `unchanged`. */

import type { ListedIndex } from "../../../state/commands/list-state.ts";
import type { Fields } from "../../../store/format/json-fields.ts";
import type { IndexedListsJson } from "../../../store/format/list-condition.ts";
import { invalidPartOf, listsOfIndexes } from "../state/index-reads.ts";

export const indexedLists: IndexedListsJson = {
  ...listsOfIndexes,
  read: (fields, prefix) => (fields.has("fields") ? readIndex(fields, prefix) : null),
};

function readIndex(fields: Fields, prefix: string): ListedIndex {
  const index = {
    prefix,
    fields: fields.get("fields"),
    flat: fields.boolean("flat", false),
    unique: fields.boolean("unique", false),
    equals: fields.get("equals") ?? [],
    start: fields.get("start"),
    end: fields.get("end"),
  };
  const invalid = invalidPartOf(index);
  if (invalid === undefined) return index as ListedIndex;
  return fields.wrong(invalid, "the value of the query of the index, as JSON");
}
