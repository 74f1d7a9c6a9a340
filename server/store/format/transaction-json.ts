/**
 * Transactions as JSON: `transactionOfJson` reads a request, and `resultJson` writes a result of its answer.
 *
 * A request looks like this. `if` has the conditions, `then` and `else` have the operations:
 *
 *     {"if": [{"key": "a", "revision": 7}], "then": [{"op": "put", "key": "a", "value": "1"}], "else": []}
 */

import { Buffer } from "node:buffer";
import { deletionProblem } from "../../../client/wire/deletion-rule.ts";
import { badRequest, type Result } from "../failure.ts";
import { integerJson, rowJson, valueJson } from "./json-row.ts";
import {
  deadlineOf,
  noDeadlineGiven,
  parseDate,
  parseTtl,
  ttlForm,
  type TtlWord,
} from "./deadline.ts";
import { endReading, Fields, reading } from "./json-fields.ts";
import { dueKey, partsOfToken } from "../../domains/jobs/state/job-rows.ts";
import { readStreamJson, streamResultJson } from "../../domains/streams/store/stream-json.ts";
import { readListCondition } from "./list-condition.ts";
import { listedKeysMax } from "../../state/commands/list-state.ts";
import { unreachable } from "../../base/assert.ts";
import { backwardsProblem, rangeOf, type RowSelection } from "../options.ts";
import {
  queueNameBytesMax,
  conditionsMax,
  operationsMax,
  rangeRowsMax,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
  type TransactionCommand,
} from "../../state/commands/transaction.ts";
import { compareKeys, type KeyRange } from "../../state/commands/key-range.ts";

/** The `limit` of a range that does not name one. */
const rangeRowsDefault = 1_000;

// ------------------------------------------------------------------ requests

/** A transaction whose operations may be others than those of a log entry. */
export interface TransactionWith<Operation> extends Pick<TransactionCommand, "op" | "conditions"> {
  readonly then: readonly Operation[];
  readonly otherwise: readonly Operation[];
}

/** Reads a transaction that adds no job. `path` leads to it within the body. */
export const transactionOfJson = (
  json: unknown,
  path = "",
): Result<{ readonly value: TransactionCommand }> =>
  reading(() => readTransactionWith(new Fields(json, path), readTransactionOperation));

export function readTransactionWith<Operation>(
  fields: Fields,
  read: (json: unknown, path: string) => Operation,
): TransactionWith<Operation> {
  const side = (name: string): Operation[] =>
    fields.list(name, operationsMax).map((part, at) => read(part, fields.path(`${name}[${at}]`)));
  const conditions = fields
    .list("if", conditionsMax)
    .map((part, at) => readCondition(new Fields(part, fields.path(`if[${at}]`))));
  let listed = 0;
  for (const each of conditions) if (each.kind === "unchanged") listed += each.list.count;
  if (listed > listedKeysMax)
    fields.fail("if", `has lists of ${listed} keys; use at most ${listedKeysMax}`, "too_large");
  const then = side("then");
  const otherwise = side("else");
  fields.end();
  return { op: "transaction", conditions, then, otherwise };
}

const conditionKinds = ["revision", "createRevision", "exists", "value"] as const;

/** A condition on a lock or an election compares the token of its holder. */
const queueKinds = ["lock", "election"] as const;

function readCondition(fields: Fields): TransactionCondition {
  if (fields.has("unchanged")) return readListCondition(fields);
  if (fields.has("queue")) return readJobCondition(fields);
  const queue = queueKinds.find((kind) => fields.has(kind));
  if (queue !== undefined) return readHolder(fields, queue);
  const key = fields.key();
  const not = fields.boolean("not", false);
  const given = conditionKinds.filter((kind) => fields.hasInAnyForm(kind));
  const [kind] = given;
  if (kind === undefined || given.length > 1) {
    return fields.fail(
      "",
      `compares nothing or too much; give one of ${conditionKinds.join(", ")}`,
    );
  }
  const condition = readComparison(fields, kind, { key, not });
  fields.end();
  return condition;
}

/** A job of the queue has this token. */
function readJobCondition(fields: Fields): TransactionCondition {
  const [queue, token] = [fields.text("queue"), fields.text("token")];
  const problem = queueNameProblem(queue);
  if (problem !== null) fields.fail("queue", problem);
  if (partsOfToken(token) === null) fields.wrong("token", "the `token` of the job");
  const not = fields.boolean("not", false);
  fields.end();
  return { kind: "exists", key: dueKey(queue, token), not };
}

function readHolder(fields: Fields, kind: (typeof queueKinds)[number]): TransactionCondition {
  const name = fields.text(kind);
  const problem = queueNameProblem(name);
  if (problem !== null) fields.fail(kind, problem);
  const not = fields.boolean("not", false);
  const token = fields.count("token", { max: Number.MAX_SAFE_INTEGER });
  fields.end();
  return { kind: "holder", key: `${kind}/${name}`, not, token };
}

/** Returns the error in the name of a lock or an election. Null if the name is valid. */
export function queueNameProblem(name: string): string | null {
  const bytes = Buffer.byteLength(name);
  if (bytes >= 1 && bytes <= queueNameBytesMax && !name.includes("\0")) return null;
  return `is not 1 to ${queueNameBytesMax} bytes of text without NUL`;
}

function readComparison(
  fields: Fields,
  kind: (typeof conditionKinds)[number],
  { key, not }: { readonly key: string; readonly not: boolean },
): TransactionCondition {
  switch (kind) {
    case "exists":
      return { kind, key, not: fields.boolean("exists", true) === not };
    case "revision":
    case "createRevision":
      return { kind, key, not, revision: fields.count(kind, { max: Number.MAX_SAFE_INTEGER }) };
    case "value":
      return { kind, key, not, value: fields.value() };
    default:
      return unreachable(kind);
  }
}

const operationNames =
  "put, get, delete, deleteRange, range, incr, max, min, append, touch, addJob, finishJob, putStep, createStream, appendStream, restartStream, deleteStream";

export function readTransactionOperation(json: unknown, path: string): TransactionOperation {
  const fields = new Fields(json, path);
  const operation = operationIn(fields);
  fields.end();
  return operation;
}

function operationIn(fields: Fields): TransactionOperation {
  const op = fields.get("op");
  switch (op) {
    case "put":
      return readPut(fields);
    case "get":
    case "delete":
      return { op, key: fields.key() };
    case "createStream":
    case "appendStream":
    case "restartStream":
    case "deleteStream":
      return readStreamJson(fields, op);
    case "deleteRange": {
      const range = readDeletedRange(fields);
      const limit = fields.has("limit") ? fields.count("limit", limits) : null;
      return { op, range, limit };
    }
    case "range": {
      const range = readRange(fields);
      return {
        op,
        range,
        limit: fields.count("limit", { ...limits, otherwise: rangeRowsDefault }),
      };
    }
    case "incr":
      return readIncrement(fields);
    case "touch": {
      const key = fields.key();
      return { op, key, ...(readDeadline(fields, "none") ?? fields.fail("ttl", noDeadlineGiven)) };
    }
    case "max":
    case "min":
      return { op, key: fields.key(), value: fields.integer("value") };
    case "append":
      return { op, key: fields.key(), value: fields.value() };
    case "addJob":
      return fields.fail("op", "adds a job; send this transaction to /v1/txn");
    case "putStep":
      return fields.fail("op", "stores a step; send this transaction to /v1/txn");
    case "finishJob":
      return fields.fail("op", "finishes a job; send this transaction to /v1/txn");
    default:
      return fields.wrong("op", `one of ${operationNames}`);
  }
}

const limits = { min: 1, max: rangeRowsMax };

type OperationOf<Op> = Extract<TransactionOperation, { readonly op: Op }>;

/** Without `key`, the key is a field. */
export function readIncrement(fields: Fields, key?: string): OperationOf<"incr"> {
  const bound = (name: string): bigint | null => (fields.has(name) ? fields.integer(name) : null);
  const by = fields.integer("by", 1n);
  const incr = {
    op: "incr",
    key: key ?? fields.key(),
    by,
    min: bound("min"),
    max: bound("max"),
  } as const;
  if (fields.has("expiresAt")) {
    fields.fail(
      "expiresAt",
      "is not a field of `incr`; use `ttl`, or a transaction with a `touch` after the `incr`",
    );
  }
  const ttlMs = fields.duration("ttl");
  return ttlMs === undefined ? incr : { ...incr, ttlMs };
}

function readPut(fields: Fields): TransactionOperation {
  const contentType = fields.contentType();
  return readLifetime(fields, { op: "put", key: fields.key(), value: fields.value(), contentType });
}

/** Adds `ttl`, `expiresAt` or `lease` to a put. */
export function readLifetime(fields: Fields, put: OperationOf<"put">): OperationOf<"put"> {
  if (!fields.has("lease")) {
    const deadline = readDeadline(fields, "keep");
    return deadline === null ? put : { ...put, ...deadline };
  }
  if (fields.has("ttl")) fields.fail("lease", givenBeside("ttl"));
  if (fields.has("expiresAt")) fields.fail("expiresAt", givenBeside("lease"));
  return { ...put, lease: fields.count("lease", { min: 1, max: Number.MAX_SAFE_INTEGER }) };
}

const givenBeside = (other: string): string => `and \`${other}\` are both given; give one of them`;

/** Null if neither `ttl` nor `expiresAt` is given. */
function readDeadline(fields: Fields, word: TtlWord): ReturnType<typeof deadlineOf> | null {
  const ttl = fields.get("ttl");
  const expiresAt = fields.get("expiresAt");
  if (expiresAt === undefined) {
    if (ttl === undefined) return null;
    return deadlineOf(parseTtl(ttl, word) ?? fields.wrong("ttl", ttlForm(word)), undefined);
  }
  if (ttl !== undefined) fields.fail("expiresAt", givenBeside("ttl"));
  const date = parseDate(expiresAt);
  return typeof date === "number" ? { expiresAtMs: date } : fields.wrong("expiresAt", date.advice);
}

function readBounds(fields: Fields): RowSelection {
  const bound = (name: string): { [name: string]: string } =>
    fields.hasInAnyForm(name) ? { [name]: fields.key(name, true) } : {};
  return { ...bound("prefix"), ...bound("start"), ...bound("end") };
}

function readDeletedRange(fields: Fields): KeyRange {
  const selection = readBounds(fields);
  const all = fields.boolean("all", false);
  const problem = deletionProblem({ ...selection, all }, { all: '`"all": true`' });
  if (problem === null) return all ? rangeOf({}) : readRange(fields, selection);
  const detail = `in \`${fields.path("")}\`, ${problem.detail}`;
  return endReading(badRequest(detail, fields.path(problem.field)));
}

/** `prefix`, `start` and `end`: any of them, and at least one. */
function readRange(fields: Fields, selection = readBounds(fields)): KeyRange {
  const { start, end } = selection;
  if (Object.keys(selection).length === 0)
    fields.fail("prefix", "is missing; give `prefix`, `start` or `end`");
  if (start !== undefined && end !== undefined && compareKeys(start, end) > 0) {
    fields.fail("end", backwardsProblem(end));
  }
  return rangeOf(selection);
}

// ------------------------------------------------------------------ results

export function resultJson(result: TransactionOperationResult): unknown {
  const { op } = result;
  switch (op) {
    case "put":
      return { revision: result.revision };
    case "get":
    case "getdel":
    case "touch":
      return result.row && rowJson(result.row);
    case "delete":
    case "deleteRange":
      return { deleted: result.deleted };
    case "range": {
      const rows = result.rows.map(rowJson);
      return result.more ? { rows, more: true } : { rows };
    }
    case "incr":
    case "max":
    case "min":
      return { value: integerJson(result.value) };
    case "append":
      return valueJson(result.value);
    case "revision":
    case "setValue":
      return { revision: result.revision };
    case "leaseGrant":
    case "leaseRenew":
    case "leaseRevoke":
    case "join":
    case "leave":
    case "nextJobs":
    case "moveJob":
      return { ...result, op: undefined };
    case "stream":
      return streamResultJson(result);
    case "putJob":
      return { added: result.isAdded };
    case "finishJob":
      return { finished: true };
    default:
      return unreachable(op);
  }
}
