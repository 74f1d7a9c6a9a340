/** Runs the operations of transactions on keys. `server/domains/keys/log-operations.ts` declares them. */

import type { Index } from "../../raft/entry.ts";
import { expiresMsOf } from "../commands/dates.ts";
import { rejected, type Failed } from "../commands/failed.ts";
import { integerBytes, integerOfBytes, isInteger } from "../commands/integer.ts";
import { valueBytesMax, type Row } from "../commands/row.ts";
import {
  rangeRowsMax,
  type KeyOperation,
  type PutOperation,
  type TouchOperation,
  type TransactionOperationResult,
} from "../commands/transaction.ts";
import { heldDatesKey } from "../rows/hidden-rows.ts";
import { hasRoomFor, type Rows } from "../rows/rows.ts";
import { areDatesHeld } from "./expire.ts";
import { tooManyDeadlines } from "./lease-operations.ts";
import type { TransactionRun } from "./transaction-run.ts";

type Outcome = TransactionOperationResult | Failed;
type OperationOf<Op> = Extract<KeyOperation, { readonly op: Op }>;

interface Keyed {
  readonly key: string;
}

export function runPut(operation: PutOperation, run: TransactionRun): Outcome {
  const { rows, revision } = run;
  const { op, key, value, contentType } = operation;
  let { lease } = operation;
  let expiresMs = expiresMsOf(operation, rows.timeMs);
  if (!hasRoomForDeadline(rows, key, expiresMs)) return tooManyDeadlines(rows);
  const problem = lease === undefined ? null : run.rules.putProblem(rows, lease, key);
  if (problem !== null) return problem;
  if (operation.keepsDeadline === true) ({ expiresMs, lease } = rows.get(key) ?? {});
  const row = { key, value, contentType, expiresMs, lease };
  const created = rows.put(row, revision) === null;
  deleteIfPassed(rows, operation);
  return { op, created, revision };
}

export function runTouch(operation: TouchOperation, run: TransactionRun): Outcome {
  const { rows } = run;
  const { op, key } = operation;
  const expiresMs = expiresMsOf(operation, rows.timeMs);
  if (!hasRoomForDeadline(rows, key, expiresMs)) return tooManyDeadlines(rows);
  rows.touch(key, expiresMs);
  const row = rows.get(key);
  deleteIfPassed(rows, operation);
  return row === null || run.takesRow(row) ? { op, row } : run.tooMuch();
}

const hasRoomForDeadline = (rows: Rows, key: string, expiresMs: number | undefined): boolean =>
  expiresMs === undefined || hasRoomFor(rows, key);

function deleteIfPassed(rows: Rows, { key, hasPassed }: PutOperation | TouchOperation): void {
  if (hasPassed === true && !areDatesHeld(rows)) rows.remove(key);
}

export const runDelete = ({ key }: Keyed, { rows }: TransactionRun): Outcome => ({
  op: "delete",
  deleted: rows.remove(key) === null ? 0 : 1,
});

export const holdDates = (_: unknown, run: TransactionRun): Outcome =>
  runPut({ op: "put", key: heldDatesKey, value: new Uint8Array(), contentType: null }, run);

export const resumeDates = (_: unknown, run: TransactionRun): Outcome =>
  runDelete({ key: heldDatesKey }, run);

export function runGet(operation: Keyed, run: TransactionRun): Outcome {
  const row = run.rows.get(operation.key);
  return row === null || run.takesRow(row) ? { op: "get", row } : run.tooMuch();
}

export function runGetDelete({ key }: Keyed, run: TransactionRun): Outcome {
  const row = run.rows.get(key);
  if (row !== null && !run.takesRow(row)) return run.tooMuch();
  if (row !== null) run.rows.remove(key);
  return { op: "getdel", row };
}

export function runRevision({ key }: Keyed, { rows }: TransactionRun): Outcome {
  const found = rows.revisions(key);
  return { op: "revision", revision: found && (found.revision as Index) };
}

export function runDeleteRange(
  { op, range, limit }: OperationOf<"deleteRange">,
  run: TransactionRun,
): Outcome {
  const keys: string[] = [];
  const options = { reverse: false, keysOnly: true, indexOnly: true, withAddresses: true };
  for (const { key } of run.rows.scan(range, options)) {
    if (keys.length === limit) break;
    if (keys.length === run.deletesLeft) return rejected("rangeTooLarge", null, rangeRowsMax);
    keys.push(key);
  }
  for (const key of keys) run.rows.remove(key);
  run.deletesLeft -= keys.length;
  return { op, deleted: keys.length };
}

export function runRange({ range, limit }: OperationOf<"range">, run: TransactionRun): Outcome {
  const rows: Row[] = [];
  for (const row of run.rows.scan(range, { reverse: false, keysOnly: false })) {
    if (rows.length === limit) return { op: "range", rows, more: true };
    if (run.readsLeft === 0 || !run.takesRow(row)) return run.tooMuch();
    run.readsLeft--;
    rows.push(row);
  }
  return { op: "range", rows, more: false };
}

export function runOnNumber(
  operation: OperationOf<"incr" | "max" | "min">,
  { rows, revision }: TransactionRun,
): Outcome {
  const { op, key } = operation;
  const row = rows.get(key);
  const before = row === null ? null : integerOfBytes(row.value);
  if (row !== null && before === null) return rejected("notAnInteger", key);
  const value = op === "incr" ? (before ?? 0n) + operation.by : extreme(operation, before);
  if (!isInteger(value)) return rejected("integerOverflow", key);
  if (op === "incr") {
    const { min, max } = operation;
    if (min !== null && value < min) return rejected("belowMinimum", key, before ?? 0n, min);
    if (max !== null && value > max) return rejected("aboveMaximum", key, before ?? 0n, max);
  }
  if (row !== null && value === before) return { op, value, revision: row.revision };
  const contentType = row?.contentType ?? null;
  const firstMs = row === null && op === "incr" ? expiresMsOf(operation, rows.timeMs) : undefined;
  if (!hasRoomForDeadline(rows, key, firstMs)) return tooManyDeadlines(rows);
  const expiresMs = row === null ? firstMs : row.expiresMs;
  rows.put(
    { key, value: integerBytes(value), contentType, expiresMs, lease: row?.lease },
    revision,
  );
  return { op, value, revision };
}

function extreme({ op, value }: OperationOf<"max" | "min">, before: bigint | null): bigint {
  if (before === null) return value;
  return (op === "max") === value > before ? value : before;
}

export function runAppend(
  { op, key, value: end }: OperationOf<"append">,
  run: TransactionRun,
): Outcome {
  const { rows, revision } = run;
  const row = rows.get(key);
  const start = row?.value ?? new Uint8Array();
  const length = start.byteLength + end.byteLength;
  if (length > valueBytesMax) return rejected("valueTooLong", key, length, valueBytesMax);
  if (!run.takes(length)) return run.tooMuch();
  const value = new Uint8Array(length);
  value.set(start);
  value.set(end, start.byteLength);
  const { contentType = null, expiresMs, lease } = row ?? {};
  rows.put({ key, value, contentType, expiresMs, lease }, revision);
  return { op, value, revision };
}
