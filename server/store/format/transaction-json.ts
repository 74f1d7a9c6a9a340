/**
 * Transactions as JSON: `transactionOfJson` reads a request, and `resultJson` writes a result of its answer.
 *
 * A request looks like this. `if` has the conditions, `then` and `else` have the operations:
 *
 *     {"if": [{"key": "a", "revision": 7}], "then": [{"op": "put", "key": "a", "value": "1"}], "else": []}
 *
 * Each log operation declares its own JSON. A node binds an idempotency key to the bytes of the body. So the JSON that `write`
 * returns must not depend on how the operation was spelled, nor on the version of `kv`.
 */

import { Buffer } from "node:buffer";
import type { Result } from "../failure.ts";
import { Fields, reading } from "./json-fields.ts";
import { readListCondition } from "./list-condition.ts";
import { listedKeysMax } from "../../state/commands/list-state.ts";
import { assert, unreachable } from "../../base/assert.ts";
import {
  queueNameBytesMax,
  conditionsMax,
  operationsMax,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
  type TransactionCommand,
} from "../../state/commands/transaction.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Field, FieldSet } from "../field.ts";
import {
  declarationOf,
  type AnyLogOperation,
  type DeclaresOperations,
} from "../../state/keys/log-operation.ts";

declare module "../../state/keys/log-operation.ts" {
  interface LogOperation<T, Own> {
    /** Without it, no transaction of a request can have the operation. */
    readonly json?: OperationJson<T, Own>;
  }
}

export interface OperationJson<T, Own> {
  /** The operations of a request that become this one, by their `op`. */
  readonly requests?: Readonly<Record<string, DescribedJson & { read(fields: Fields): T }>>;
  /** The JSON that `requests` reads. */
  readonly write?: (operation: T) => object;
  /** Default: the members of the result besides `op`. */
  readonly result?: (result: Own) => unknown;
}

/** Describes an operation in the OpenAPI document. The schemas check nothing. */
export interface DescribedJson {
  readonly fields: FieldSet;
  /** Its position in the document. Default: last. */
  readonly place?: number;
}

export interface DeclaresConditions {
  /** Further spellings of conditions, by the field that only they have. */
  readonly conditions?: Readonly<
    Record<string, { readonly field: Field; read(fields: Fields): TransactionCondition }>
  >;
}

interface DeclaresJson extends DeclaresOperations, DeclaresConditions {
  /** See `server/api/operations/requested-transaction.ts`. */
  readonly translation?: {
    readonly operations: Readonly<Record<string, DescribedJson & { readonly purpose: string }>>;
  };
}

/** All that a request may have, in the order of the domains. */
export const requestJson = domainTable((domains: readonly DeclaresJson[]) => {
  const operations = domains.flatMap(({ operations: logged = {}, translation }) => [
    ...(Object.values(logged) as AnyLogOperation[]).flatMap(({ json }) =>
      Object.entries(json?.requests ?? {}),
    ),
    ...Object.entries(translation?.operations ?? {}),
  ]);
  const byName = new Map<unknown, (typeof operations)[number][1]>(operations);
  assert(byName.size === operations.length, "one domain declares each operation of a request");
  const conditions = domains.flatMap((domain) => Object.entries(domain.conditions ?? {}));
  return { operations, byName, conditions };
});

// ------------------------------------------------------------------ requests

/** A transaction whose operations may be others than those of a log entry. */
export interface TransactionWith<Operation> extends Pick<TransactionCommand, "op" | "conditions"> {
  readonly then: readonly Operation[];
  readonly otherwise: readonly Operation[];
}

/** Reads a transaction that has only operations of the log. `path` leads to it within the body. */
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
  for (const [name, each] of requestJson().conditions)
    if (fields.has(name)) return each.read(fields);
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

export function readTransactionOperation(json: unknown, path: string): TransactionOperation {
  const fields = new Fields(json, path);
  const operation = operationIn(fields);
  fields.end();
  return operation;
}

function operationIn(fields: Fields): TransactionOperation {
  const { operations, byName } = requestJson();
  const declared = byName.get(fields.get("op"));
  if (declared === undefined)
    return fields.wrong("op", `one of ${operations.map(([name]) => name).join(", ")}`);
  if ("purpose" in declared)
    return fields.fail("op", `${declared.purpose}; send this transaction to /v1/txn`);
  return declared.read(fields);
}

// ------------------------------------------------------------------ results

export function resultJson(result: TransactionOperationResult): unknown {
  const toJson = declarationOf(result).json?.result;
  return toJson === undefined ? { ...result, op: undefined } : toJson(result);
}
