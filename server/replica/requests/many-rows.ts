/** Reads the rows of several keys at one moment, up to a maximum size. */

import type { Row } from "../../state/commands/row.ts";
import { assert } from "../../raft/assert.ts";
import type { QueryAnswer } from "../../store/options.ts";
import type { GetManyAnswer } from "../../store/store.ts";

/** Stops before the row with which the values would have more than `bytesMax`, but not before the first one. */
export function readRows(
  keys: readonly string[],
  look: (key: string) => QueryAnswer,
  bytesMax: number,
): GetManyAnswer {
  const rows: (Row | null)[] = [];
  let bytesLeft = bytesMax;
  for (const key of keys) {
    const found = look(key);
    if (!found.ok) return found;
    assert(found.answer.type === "get", "the result is that of a get");
    const { row } = found.answer;
    bytesLeft -= row === null ? 0 : row.value.byteLength;
    if (bytesLeft < 0 && rows.length > 0) break;
    rows.push(row);
  }
  return { ok: true, rows };
}
