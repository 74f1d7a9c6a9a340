/** `POST /v1/txn`: conditions and operations on any keys. All are executed together, in one log entry. */

import * as v from "valibot";
import type { RequestHead } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { textOrBase64, valueProperties } from "../../api/operations/common-fields.ts";
import { jsonOfBody } from "../../api/operations/input.ts";
import {
  explainedFailure,
  isForLog,
  loggedForms,
  outlineOf,
  requestedTransactionOf,
  resultsJson,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { jsonContent, sendOperation } from "../../api/operations/sending.ts";
import { byKeyInBody } from "../../api/operations/shard-concern.ts";
import { defaultLimits } from "../../limits.ts";
import { conditionsMax, operationsMax } from "../../state/commands/transaction.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../store/command-store.ts";
import type { Failure } from "../../store/failure.ts";
import { component, documented, namedObject, natural } from "../../store/field.ts";
import { requestJson, resultJson } from "../../store/format/transaction-json.ts";
import type { TransactionAnswer } from "../../store/store.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";
import { firstKeyOf } from "../../store/transaction-keys.ts";
import { must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { CheckedCall } from "../../api/operations/operation.ts";

// These schemas only describe the JSON. `requestedTransactionOf` reads it, and its errors name the place in the JSON.

const optionalEach = (fields: v.ObjectEntries) => v.partial(v.object(fields)).entries;

const listState = namedObject("ListState", {
  revision: documented(natural, "The revision of the list's first page."),
  count: documented(natural, "The number of listed keys. All lists have at most 1,000."),
  ...optionalEach({
    last: documented(v.string(), "The last key, if a limit has ended the list."),
    reverse: v.boolean(),
    start: documented(v.unknown(), "A key, or with `fields` a value of the next field."),
    end: v.unknown(),
    fields: documented(v.array(v.string()), "The list is a query of the index with these fields."),
    flat: v.boolean(),
    unique: v.boolean(),
    equals: v.array(v.unknown()),
  }),
});

const conditionSchema = () =>
  namedObject(
    "Condition",
    optionalEach({
      ...textOrBase64("key"),
      not: v.boolean(),
      revision: natural,
      createRevision: natural,
      exists: v.boolean(),
      ...valueProperties,
      lock: documented(
        v.string(),
        "With `token`: the holder has that token. 0: there is no holder.",
      ),
      election: documented(
        v.string(),
        "With `token`: the leader has that token. 0: there is no leader.",
      ),
      ...Object.fromEntries(requestJson().conditions.map(([name, { field }]) => [name, field])),
      token: v.union([natural, v.string()]),
      prefix: documented(v.string(), "With `unchanged`: the prefix of the list, or of its index."),
      unchanged: documented(listState, "The list has the same keys and values as before."),
    }),
  );

function operationSchemas() {
  const last = Number.MAX_SAFE_INTEGER;
  return requestJson()
    .operations.toSorted(([, a], [, b]) => (a.place ?? last) - (b.place ?? last))
    .map(([op, { fields }]) =>
      namedObject(`${op.charAt(0).toUpperCase()}${op.slice(1)}Operation`, {
        op: v.literal(op),
        ...optionalEach(fields),
      }),
    );
}

const transactionSchema = domainTable(() => {
  const side = v.pipe(
    v.array(component("Operation", v.variant("op", operationSchemas()))),
    v.maxLength(operationsMax),
  );
  const conditions = v.pipe(v.array(conditionSchema()), v.maxLength(conditionsMax));
  return namedObject("Transaction", optionalEach({ if: conditions, then: side, else: side }));
});

const result = namedObject("TransactionResult", {
  succeeded: v.boolean(),
  results: documented(
    v.array(v.nullable(v.looseObject({}))),
    "The results of the executed side, in the order of its operations.",
  ),
  revision: natural,
});

export function transactionIn(head: RequestHead, body: Uint8Array) {
  const json = jsonOfBody(head, body);
  return json.ok ? requestedTransactionOf(json.value) : json;
}

const withJsonResults = (done: TransactionAnswer) =>
  done.ok ? { ...done, results: done.results.map(resultJson) } : done;

async function transactTranslated(sent: RequestedTransaction, call: CheckedCall) {
  const logged = await loggedForms([sent], call, () => "");
  if ("ok" in logged) return logged;
  const done = await call.port.store.transact(must(logged[0], "each has its form"), call.once);
  return done.ok ? { ...done, results: resultsJson(sent, done) } : explainedFailure(sent, done);
}

export const transactOperation = operation({
  id: "transact",
  summary: "Executes a transaction: checks all conditions, and executes one side as a whole",
  route: "POST /v1/txn",
  rightKind: "read",
  inPlaceOfHeaders: "use `if`, `ttl`, `expiresAt` and `lease` in the transaction",
  ownBody: {
    get types() {
      return { "application/json": transactionSchema() };
    },
    isRequired: true,
  },
  answer: writtenKind("The results of the executed side.", result),
  errors: {
    409: "An operation is impossible for the current value. Nothing was executed.",
    415: "The body is not `application/json`.",
  },
  isData: true,
  bodyBytesMax: defaultLimits.transactionBytesMax,
  shardBy: byKeyInBody((body, { head }) => {
    const read = transactionIn(head, body);
    return read.ok ? firstKeyOf(outlineOf(read.value)) : undefined;
  }),
  async run({ store }, _, call) {
    const read = transactionIn(call.head, call.body);
    if (!read.ok) return read;
    const sent = read.value;
    const done = await (isForLog(sent)
      ? store.transact(sent, call.once).then(withJsonResults)
      : transactTranslated(sent, call));
    if (!done.ok) return problemAnswer(done, { write: true, fields: pathIn(done, sent) });
    return { ...done, results: done.results as (Record<string, unknown> | null)[] };
  },
});

export function sendTransaction(
  store: Pick<CommandStore, "send">,
  json: object,
  options: SendOptions & Pick<SentRequest, "readsOnly"> = {},
) {
  return sendOperation(store, transactOperation, {}, { ...options, ...jsonContent(json) });
}

/**
 * The path to the operation that failed, such as `then[2].by`. The store reports only the number of the
 * operation. If both sides have an operation with that number, the path is unknown.
 */
export function pathIn(failure: Failure, sent: RequestedTransaction): { readonly field?: string } {
  const at = failedOperationIn(failure)?.position;
  if (at === undefined) return {};
  const mayBeThen = at < sent.then.length;
  const mayBeElse = at < sent.otherwise.length && sent.conditions.length > 0;
  if (mayBeThen === mayBeElse) return {};
  const place = `${mayBeThen ? "then" : "else"}[${at}]`;
  return { field: failure.field ? `${place}.${failure.field}` : place };
}
