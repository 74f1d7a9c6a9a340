/** Saves the change history as rows of plain values, and restores it, so that watches can continue after a restart. */

import { isBytes } from "../../../client/wire/realms.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { Row, RowRevisions } from "../../state/commands/row.ts";
import type { HistoryRow, SavedHistory, SnapshotValue } from "../../state/port/port.ts";
import { ChangeHistory, type RetainedChange, type HistoryBounds } from "./change-history.ts";
import { isCount } from "../../base/json.ts";

const rowColumns = 7;
const columns = 5 + 2 * rowColumns;

export function saveHistory(history: ChangeHistory, appliedIndex: Index): SavedHistory {
  return { appliedIndex, floor: history.floor, rows: rowsOf(history) };
}

function* rowsOf(history: ChangeHistory): Generator<HistoryRow> {
  for (let place = history.firstPlace; place < history.nextPlace; place++) {
    const { type, key, revision, row, revisionsBefore, rowBefore } = history.at(place);
    const { revision: before = null, createRevision = null } = revisionsBefore ?? {};
    yield [type, key, revision, before, createRevision, ...valuesOf(row), ...valuesOf(rowBefore)];
  }
}

function valuesOf(row: Row | null): SnapshotValue[] {
  if (row === null) return Array.from({ length: rowColumns }, () => null);
  const { value, contentType, revision, createRevision } = row;
  const { expiresMs = null, ttlMs = null, lease = null } = row;
  return [value, contentType, revision, createRevision, expiresMs, ttlMs, lease];
}

/** Returns null if the rows are not what `saveHistory` wrote. */
export function restoreHistory(
  { appliedIndex, floor, rows }: SavedHistory,
  bounds: HistoryBounds,
): ChangeHistory | null {
  const history = new ChangeHistory(floor, bounds);
  let newest: number = floor;
  for (const row of rows) {
    const change = changeOf(row);
    if (change === null || change.revision > appliedIndex) return null;
    // Some changes of the floor's own revision may be left. No watcher gets them.
    if (change.revision < newest) return null;
    newest = change.revision;
    history.add(change, change.revision);
  }
  history.trim();
  return history;
}

function changeOf(values: HistoryRow): Omit<RetainedChange, "bytes"> | null {
  const [type, key, revision, before = null, createRevision = null, ...rest] = values;
  if (values.length !== columns || typeof key !== "string" || !isCount(revision)) return null;
  if (type !== "put" && type !== "delete" && type !== "expire") return null;
  const row = rowIn(key, rest.slice(0, rowColumns));
  const rowBefore = rowIn(key, rest.slice(rowColumns));
  if (row === undefined || rowBefore === undefined || (row === null) === (type === "put")) {
    return null;
  }
  const isNew = before === null && createRevision === null;
  if (!isNew && !(isCount(before) && isCount(createRevision))) return null;
  const revisionsBefore = isNew ? null : ({ revision: before, createRevision } as RowRevisions);
  return { type, key, revision: index(revision), row, revisionsBefore, rowBefore };
}

/** Null if all values are null: there was no row. Undefined if the values are invalid. */
function rowIn(key: string, values: HistoryRow): Row | null | undefined {
  if (values.every((value) => value === null)) return null;
  const [value, contentType, revision, createRevision, expiresMs, ttlMs, lease] = values;
  if (!isBytes(value) || !isCount(revision) || !isCount(createRevision)) {
    return undefined;
  }
  if (contentType !== null && typeof contentType !== "string") return undefined;
  const row = {
    key,
    value,
    contentType,
    revision: index(revision),
    createRevision: index(createRevision),
  };
  const lasting = { expiresMs, ttlMs, lease };
  for (const each of Object.values(lasting)) {
    if (each !== null && !isCount(each)) return undefined;
  }
  const given = Object.entries(lasting).filter(([, each]) => each !== null);
  return { ...row, ...(Object.fromEntries(given) as Partial<Row>) };
}
