/** The condition `unchanged` as JSON: `{"prefix": "a/", "unchanged": {"revision": 7, "count": 2}}`. */

import { listedKeysMax, type ListedIndex } from "../../state/commands/list-state.ts";
import { afterEveryKey } from "../../state/commands/key-range.ts";
import type { TransactionCondition } from "../../state/commands/transaction.ts";
import { rangeOf } from "../options.ts";
import type { Fields } from "./json-fields.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { IndexedLists } from "../../state/keys/unchanged.ts";

type ListCondition = Extract<TransactionCondition, { kind: "unchanged" }>;

export interface IndexedListsJson extends IndexedLists {
  /** Reads the fields of `unchanged` that select the keys. Null if they name no list of the domain. */
  read(fields: Fields, prefix: string): ListedIndex | null;
}

export interface DeclaresIndexedLists {
  readonly indexedLists?: IndexedListsJson;
}

const declared = domainTable((domains: readonly DeclaresIndexedLists[]) =>
  domains.flatMap(({ indexedLists }) => indexedLists ?? []),
);

export function readListCondition(outer: Fields): ListCondition {
  const prefix = outer.hasInAnyForm("prefix") ? outer.key("prefix", true) : "";
  const not = outer.boolean("not", false);
  const fields = outer.object("unchanged");
  outer.end();
  let index: ListedIndex | null = null;
  for (const lists of declared()) index ??= lists.read(fields, prefix);
  const bound = (name: string) =>
    index === null && fields.hasInAnyForm(name) ? { [name]: fields.key(name, true) } : {};
  const list = {
    range: rangeOf({ prefix, ...bound("start"), ...bound("end") }),
    index,
    reverse: fields.boolean("reverse", false),
    revision: fields.count("revision", { max: Number.MAX_SAFE_INTEGER }),
    count: fields.count("count", { max: listedKeysMax }),
    last: fields.hasInAnyForm("last") ? fields.key("last") : null,
  };
  if (list.last !== null && list.count === 0) fields.fail("last", "needs a `count` of at least 1");
  fields.end();
  return { kind: "unchanged", key: list.range.start, not, list };
}

/** The JSON that `readListCondition` reads. */
export function listConditionJson({ not, list }: ListCondition): object {
  const { range, index, last, ...rest } = list;
  // No valid key is as long as this end.
  const bounds = { start: range.start, end: range.end === afterEveryKey ? undefined : range.end };
  const { prefix, ...selection } = index ?? { ...bounds, prefix: "" };
  return { prefix, not, unchanged: { ...selection, ...rest, last: last ?? undefined } };
}
