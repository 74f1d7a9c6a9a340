/** About the memory of results. These numbers limit the work of one node, and are no part of the replicated state. */

import type { Row } from "./row.ts";
import type { FailedResult, TransactionCommandResult } from "./transaction.ts";

/** The revisions and the content type of a row. */
const rowFieldsBytes = 64;

export const rowBytesOf = (row: Row | null): number =>
  row === null ? 0 : rowFieldsBytes + row.key.length + row.value.byteLength;

export function resultBytesOf(result: TransactionCommandResult | FailedResult): number {
  let bytes = 0;
  for (const each of result.op === "failed" ? [] : result.results) {
    if (each.op === "range") for (const row of each.rows) bytes += rowBytesOf(row);
    else if (each.op === "append") bytes += each.value.byteLength;
    else if ("row" in each) bytes += rowBytesOf(each.row);
  }
  return bytes;
}
