/** A deletion of keys leaves the data of other domains in its range. `kv delrange` names that data, so that no user takes it for deleted. */

import { domainTable } from "../../base/domain-tables.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { renderKey } from "../../store/format/terminal-text.ts";
import type { RowSelection } from "../../store/options.ts";

export interface NamedData {
  /** Such as `queues`. */
  readonly plural: string;
  /** Returns about `countMax` names at most. It returns no name if the token may not read them, because the deletion has succeeded. */
  readonly namesIn: (
    store: CommandStore,
    selection: RowSelection,
    countMax: number,
  ) => Promise<readonly string[]>;
}

export interface DeclaresNamedData {
  readonly namedData?: NamedData;
}

const kinds = domainTable((domains: readonly DeclaresNamedData[]) =>
  domains.flatMap(({ namedData }) => namedData ?? []),
);

const shownMax = 5;

/** One phrase for each kind of data that the range has. */
export async function leftInRange(store: CommandStore, selection: RowSelection): Promise<string[]> {
  const phrases: string[] = [];
  for (const { plural, namesIn } of kinds()) {
    const names = await namesIn(store, selection, shownMax + 1);
    const shown = names.slice(0, shownMax).map((name) => renderKey(name));
    if (names.length > shownMax) shown.push("and more");
    if (names.length > 0) phrases.push(`these ${plural} stay: ${shown.join(", ")}`);
  }
  return phrases;
}
