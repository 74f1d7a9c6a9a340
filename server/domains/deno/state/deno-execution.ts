/** Executes writes to Deno KV databases (`deno-write.ts`). */

import type { Index } from "../../../raft/entry.ts";
import { unreachable } from "../../../base/assert.ts";
import { storedDate } from "../../../state/commands/dates.ts";
import { jobToken, rowsOfJob } from "../../jobs/state/job-rows.ts";
import {
  denoPrefix,
  denoQueue,
  versionstampText,
  type DenoEncoding,
  type DenoMutation,
  type DenoRejection,
  type DenoValue,
  type DenoWriteCommand,
  type DenoWriteResult,
} from "./deno-write.ts";
import { hasRoomFor, Overlay, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import { readV8Number, writeV8Number } from "./v8-number.ts";
import type { DeclaredCommand } from "../../../state/keys/execute.ts";
import { denoCodec } from "./deno-codec.ts";
import { noRows, type Names } from "../../../state/keys/declared-needs.ts";
import { expiresMsOf } from "../../../state/commands/dates.ts";
import { keySize } from "../../../state/keys/row-sizes.ts";

export const denoCommand: DeclaredCommand<DenoWriteCommand> = {
  ...denoCodec,
  run: writeDeno,
  names: nameKeys,
  others: noRows,
  tried({ database, checks, mutations }, result) {
    const prefix = denoPrefix(database);
    const isDone = result?.op === "deno" && result.failedChecks.length === 0 && !result.rejected;
    let skippedBytes = 0;
    for (const each of isDone ? [] : mutations)
      if (each.op !== "delete")
        skippedBytes += 2 * keySize(prefix + each.key) + each.value.data.byteLength;
    return { conditionKeys: checks.map(({ key }) => prefix + key), skippedBytes };
  },
};

function nameKeys({ database, checks, mutations }: DenoWriteCommand, names: Names): void {
  const prefix = denoPrefix(database);
  for (const { key } of checks) names.key(prefix + key, "read");
  for (const mutation of mutations) {
    const key = prefix + mutation.key;
    if (mutation.op === "delete") names.key(key, "delete");
    else if (mutation.op !== "enqueue") {
      const { value, ttlMs } = mutation;
      const expiresMs = expiresMsOf(ttlMs === null ? {} : { ttlMs }, names.timeMs);
      names.key(key, { valueBytes: value.data.byteLength, expiresMs });
    }
  }
}

export function writeDeno(
  rows: Rows,
  { database, checks, mutations }: DenoWriteCommand,
  revision: Index,
): DenoWriteResult {
  const prefix = denoPrefix(database);
  const failedChecks: number[] = [];
  for (const [position, check] of checks.entries()) {
    const found = rows.revisions(prefix + check.key)?.revision ?? 0;
    if (found !== check.revision) failedChecks.push(position);
  }
  if (failedChecks.length > 0) return { op: "deno", revision, failedChecks, rejected: null };
  const overlay = new Overlay(rows);
  for (const [position, mutation] of mutations.entries()) {
    if (mutation.op === "enqueue") {
      addJob(overlay, denoQueue(database), { mutation, revision, position });
      continue;
    }
    const why = mutate(overlay, prefix + mutation.key, { mutation, revision });
    if (why !== null) return { op: "deno", revision, failedChecks, rejected: { why, position } };
  }
  overlay.applyChanges(revision);
  return { op: "deno", revision, failedChecks, rejected: null };
}

type Enqueueing = Extract<DenoMutation, { readonly op: "enqueue" }>;
type Changing = Exclude<DenoMutation, { readonly op: "enqueue" }>;

/** A listener decides itself how often it tries, so the job never fails by itself. */
function addJob(
  rows: Rows,
  queue: string,
  {
    mutation: { value, ttlMs },
    revision,
    position,
  }: {
    readonly mutation: Enqueueing;
    readonly revision: Index;
    readonly position: number;
  },
): void {
  const id = `${revision.toString(16).padStart(14, "0")}-${String(position).padStart(4, "0")}`;
  const token = jobToken(rows.timeMs + (ttlMs ?? 0), id);
  const job = { state: { attempt: 0 }, value: value.data, contentType: "application/x-protobuf" };
  for (const row of rowsOfJob(queue, token, job)) rows.put(row, revision);
}

/** `key` is that of the row. */
function mutate(
  rows: Rows,
  key: string,
  { mutation, revision }: { readonly mutation: Changing; readonly revision: Index },
): DenoRejection | null {
  if (mutation.op === "delete") {
    rows.remove(key);
    return null;
  }
  const value = valueAfter(rows, key, mutation);
  if (typeof value === "string") return value;
  const { ttlMs, expiresAtMs } = mutation;
  const dated = expiresAtMs === undefined ? undefined : storedDate(expiresAtMs);
  const expiresMs = ttlMs === null ? dated : rows.timeMs + ttlMs;
  if (expiresMs !== undefined && !hasRoomFor(rows, key)) return "deadlinesFull";
  // The versionstamp is a text in the tuple that a key is: 2, the text, and 0.
  const stamp = mutation.op === "setStamped" ? `\u0002${versionstampText(revision)}\0` : "";
  const { data, encoding } = value;
  rows.put({ key: key + stamp, value: data, contentType: encoding, expiresMs }, revision);
  return null;
}

type Valued = Exclude<Changing, { readonly op: "delete" }>;

function valueAfter(rows: RowReader, key: string, mutation: Valued): DenoValue | DenoRejection {
  const { op, value } = mutation;
  if (op === "set" || op === "setStamped") return value;
  if (op !== "sum" && value.encoding !== "u64") return "operandNotU64";
  const row = rows.get(key);
  const before: DenoValue | null =
    row === null ? null : { encoding: row.contentType as DenoEncoding, data: row.value };
  if (value.encoding === "u64") {
    if (before === null) return value;
    if (before.encoding !== "u64") return "valueNotU64";
    return u64(combined(op, readU64(before.data), readU64(value.data)));
  }
  return op === "sum" ? sumOfNumbers(before, mutation) : "operandNotU64";
}

function combined(op: "sum" | "max" | "min", a: bigint, b: bigint): bigint {
  switch (op) {
    case "sum":
      return BigInt.asUintN(64, a + b);
    case "max":
      return a > b ? a : b;
    case "min":
      return a < b ? a : b;
    default:
      return unreachable(op);
  }
}

const viewOf = ({ buffer, byteOffset }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, 8);

const readU64 = (data: Uint8Array): bigint => viewOf(data).getBigUint64(0, true);

function u64(value: bigint): DenoValue {
  const data = new Uint8Array(8);
  viewOf(data).setBigUint64(0, value, true);
  return { encoding: "u64", data };
}

function sumOfNumbers(
  before: DenoValue | null,
  { value, min, max, clamps }: Extract<DenoMutation, { readonly op: "sum" }>,
): DenoValue | DenoRejection {
  const operand = value.encoding === null ? readV8Number(value.data) : null;
  if (operand === null) return "notANumber";
  if (before?.encoding === "u64") {
    if (typeof operand === "number") return "sumWithU64";
    const isBounded = min.byteLength + max.byteLength > 0;
    if (isBounded || BigInt.asUintN(64, operand) !== operand) return "bigintWithU64";
    // Programs add a bigint to a counter that they have created with an unsigned integer. It stays one.
    return u64(combined("sum", readU64(before.data), operand));
  }
  const stored = before?.encoding === null ? readV8Number(before.data) : null;
  if (before !== null && stored === null) return "notANumber";
  const total = stored === null ? operand : added(stored, operand);
  if (total === null) return typeof stored === "bigint" ? "sumWithBigint" : "sumWithNumber";
  const bounded = within(total, { min, max, clamps });
  return typeof bounded === "string" ? bounded : { encoding: null, data: writeV8Number(bounded) };
}

/** Null if one is a number and the other a bigint. */
function added(a: number | bigint, b: number | bigint): number | bigint | null {
  if (typeof a === "bigint" && typeof b === "bigint") return a + b;
  return typeof a === "number" && typeof b === "number" ? a + b : null;
}

function within(
  total: number | bigint,
  bounds: { readonly min: Uint8Array; readonly max: Uint8Array; readonly clamps: boolean },
): number | bigint | DenoRejection {
  let value = total;
  for (const side of ["min", "max"] as const) {
    const data = bounds[side];
    if (data.byteLength === 0) continue;
    const bound = readV8Number(data);
    if (typeof bound !== typeof total || bound === null) return "notANumber";
    if (side === "min" ? value >= bound : value <= bound) continue;
    if (!bounds.clamps) return "sumOutOfRange";
    value = bound;
  }
  return value;
}
