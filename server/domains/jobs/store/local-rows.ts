/** Reads many keys from the data of this node. The caller has just written or read, so that data is recent enough. */

import type { Row } from "../../../state/commands/row.ts";
import type { Failure } from "../../../store/failure.ts";
import type { Store } from "../../../store/store.ts";

export async function localRows(
  store: Pick<Store, "getMany">,
  keys: readonly string[],
): Promise<(Row | null)[] | Failure> {
  const rows: (Row | null)[] = [];
  while (rows.length < keys.length) {
    const read = await store.getMany(keys.slice(rows.length), { isAfterWrite: true });
    if (!read.ok) return read;
    rows.push(...read.rows);
  }
  return rows;
}
