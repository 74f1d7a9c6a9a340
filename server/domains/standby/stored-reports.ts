/** Reads the reports of archivers and standbys. Each is the value of an election (`server/store/archive.ts`). */

import { decodeJson } from "../../base/json.ts";
import { prefixRange } from "../../state/commands/key-range.ts";
import { queuePrefix, tokenOfPlace } from "../../state/rows/hidden-rows.ts";
import type { StateMachine } from "../../state/port/port.ts";

/** Maximum number of reports of one kind that are read. */
export const reportsMax = 64;
export const reportBytesMax = 8 << 10;

/** The beginning of the rows of all elections whose names begin with `prefix`. */
export const reportRowsPrefix = (prefix: string): string =>
  queuePrefix(`election/${prefix}`).slice(0, -1);

export interface StoredReport {
  /** Identifies the place in the election, and its lease. */
  readonly token: number;
  /** Any client that may write can store a value, so check its shape. */
  readonly json: unknown;
}

/** `prefix` is the beginning of the names of the elections. */
export function storedReports(
  machine: Pick<StateMachine, "readRows">,
  prefix: string,
): StoredReport[] {
  const range = prefixRange(reportRowsPrefix(prefix));
  const reports: StoredReport[] = [];
  machine.readRows((rows) => {
    for (const { key, value } of rows.scan(range, { reverse: false, keysOnly: false })) {
      const json = value.length > reportBytesMax ? null : decodeJson(value);
      if (reports.push({ token: tokenOfPlace(key), json }) === reportsMax) break;
    }
  });
  return reports;
}
