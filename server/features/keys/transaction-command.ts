/** `txn`. Its JSON is not a word: the prompt finds it in the line, and a shell may read it from a file. */

import * as v from "valibot";
import { onceField, onceFlag } from "../../api/operations/common-fields.ts";
import { unreachable } from "../../raft/assert.ts";
import type {
  TransactionCommand,
  TransactionOperationResult,
} from "../../state/commands/transaction.ts";
import { typedTransaction } from "../../store/format/content-type.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { renderRow } from "../../store/format/row-text.ts";
import { renderValue } from "../../store/format/terminal-text.ts";
import { resultJson } from "../../store/format/transaction-json.ts";
import { definedIn } from "./fields.ts";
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
  fields: { transaction: v.custom<TransactionCommand>(() => true), ...onceField },
  flags: onceFlag,
  extraWord: () => ["only flags can follow the JSON of a transaction", "usage: txn JSON"],
  isWrite: true,
  async run(store, { transaction, idempotencyKey }, signal) {
    const answer = await store.transact(
      typedTransaction(transaction),
      definedIn({ idempotencyKey, signal }),
    );
    if (!answer.ok) return answer;
    const { succeeded, results, revision } = answer;
    const side = `${succeeded ? "then" : "else"}, revision ${revision}`;
    const json = { succeeded, results: results.map(resultJson), revision };
    // A script can branch on the exit code, as for a missing key.
    return reply(() => [side, ...results.map(renderResult)].join("\n"), json, { isNo: !succeeded });
  },
});

function renderResult(result: TransactionOperationResult): string {
  switch (result.op) {
    case "put":
      return "put";
    case "delete":
    case "deleteRange":
      return `deleted ${result.deleted}`;
    case "get":
    case "getdel":
    case "touch":
      return result.row === null ? "not found" : renderValue(result.row.value);
    case "range": {
      const rows = result.rows.map((row) => renderRow(row));
      return [...rows, `(${rows.length}${result.more ? ", incomplete" : ""})`].join("\n");
    }
    case "incr":
    case "max":
    case "min":
      return result.value.toString();
    case "append":
      return renderValue(result.value);
    case "revision":
    case "setValue":
      return String(result.revision);
    case "leaseGrant":
    case "leaseRenew":
    case "leaseRevoke":
    case "join":
    case "leave":
      return result.op;
    default:
      return unreachable(result);
  }
}
