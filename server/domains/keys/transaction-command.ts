/** `txn`. Its JSON is not a word: the prompt finds it in the line, and a shell may read it from a file. */

import * as v from "valibot";
import { onceField, onceFlag } from "../../api/operations/common-fields.ts";
import {
  isForLog,
  translatedOperation,
  type RequestedOperation,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { readsOnly } from "../../state/commands/transaction.ts";
import { contentTypeOf } from "../../store/format/content-type.ts";
import { rowOfJson, valueOfJson, type JsonRow } from "../../store/format/json-row.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { renderRow } from "../../store/format/row-text.ts";
import { renderValue } from "../../store/format/terminal-text.ts";
import { transactionJson } from "./transaction-request.ts";
import { sendTransaction } from "./transaction.ts";
import { keyCommand } from "./words.ts";

export const txnCommand = keyCommand({
  name: "txn",
  usage: "txn JSON",
  help: "Run a transaction; the JSON may continue over several lines",
  example: 'txn {"then": [{"op": "incr", "key": "visits"}]}',
  inShell: {
    usage: "txn [json]",
    help: "Run a transaction: JSON, a file, or standard input (-)",
    example: "kv txn transaction.json",
  },
  fields: { transaction: v.custom<RequestedTransaction>(() => true), ...onceField },
  flags: onceFlag,
  extraWord: () => ["only flags can follow the JSON of a transaction", "usage: txn JSON"],
  isWrite: true,
  async run(store, { transaction, idempotencyKey }, signal) {
    const { then, otherwise } = transaction;
    const json = transactionJson({
      ...transaction,
      then: typed(then),
      otherwise: typed(otherwise),
    });
    const options = {
      idempotencyKey,
      signal,
      readsOnly: isForLog(transaction) && readsOnly(transaction),
    };
    const sent = await sendTransaction(store, json, options);
    if (!sent.ok) return sent;
    const { succeeded, results, revision } = sent.answer;
    const side = `${succeeded ? "then" : "else"}, revision ${revision}`;
    const lines = (succeeded ? then : otherwise).map(({ op }, at) =>
      renderResult(op, results[at] ?? null),
    );
    // A script can branch on the exit code, as for a missing key.
    return reply([side, ...lines].join("\n"), sent.answer, { isNo: !succeeded });
  },
});

/** Adds the default content type to each `put` that has none. */
const typed = (operations: readonly RequestedOperation[]): RequestedOperation[] =>
  operations.map((operation) =>
    operation.op === "put"
      ? { ...operation, contentType: operation.contentType ?? contentTypeOf(operation.value) }
      : operation,
  );

function renderResult(
  op: RequestedOperation["op"],
  result: Readonly<Record<string, unknown>> | null,
): string {
  if (result === null) return "not found";
  const translated = translatedOperation({ op });
  if (translated !== undefined) return translated.line(result);
  if (op === "put") return "put";
  if (op === "delete" || op === "deleteRange") return `deleted ${String(result["deleted"])}`;
  if (op === "incr" || op === "max" || op === "min") return String(result["value"]);
  if (op !== "range") return renderValue(valueOfJson(result));
  const rows = (result["rows"] as JsonRow[]).map((row) => renderRow(rowOfJson(row)));
  return [...rows, `(${rows.length}${result["more"] === true ? ", incomplete" : ""})`].join("\n");
}
