/** Rows as commands show them: as a line, or in a table. */

import type { Row } from "../../state/commands/row.ts";
import type { Table } from "./reply-forms.ts";
import { renderKey, renderListedValue } from "./terminal-text.ts";
import { renderTime } from "./time-text.ts";

export const renderRow = (row: Row, shownKey = renderKey): string =>
  `${shownKey(row.key)} = ${renderListedValue(row.value)}`;

export function tableOf(
  rows: readonly Row[],
  {
    keysOnly = false,
    prefixes = [],
    hasTimes = false,
  }: {
    readonly keysOnly?: boolean;
    readonly prefixes?: readonly string[];
    /** Adds a column for times to live even if no row has one. */
    readonly hasTimes?: boolean;
  } = {},
): Table {
  const isAnyLeaving = hasTimes || rows.some(({ ttlMs }) => ttlMs !== undefined);
  const header = [
    "key",
    ...(keysOnly ? [] : ["value"]),
    "revision",
    ...(isAnyLeaving ? ["expires in"] : []),
  ];
  const cells = rows.map(({ key, value, revision, ttlMs }) => [
    renderKey(key),
    ...(keysOnly ? [] : [renderListedValue(value)]),
    String(revision),
    ...(ttlMs === undefined ? [] : [renderTime(ttlMs)]),
  ]);
  return { header, rows: [...prefixes.map((prefix) => [renderKey(prefix)]), ...cells] };
}
