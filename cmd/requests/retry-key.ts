/** Some writes do more when they are repeated. If their outcome is unknown, the message names the key for a safe retry. */

import { daySendingMsMax, newIdempotencyKey } from "../../client/requests/idempotency-key.ts";
import type { DeclaredQuestion } from "../../repl/parse/declared-words.ts";
import {
  isForLog,
  type RequestedTransaction,
} from "../../server/api/operations/requested-transaction.ts";
import { readsOnly } from "../../server/state/commands/transaction.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";

/** The nodes keep the keys of these commands for a day. Other commands use the short-lived keys of the client. */
const unrepeatable = ["incr", "append", "getdel", "txn", "lease grant", "stream append"];

function needsKey({ command, values }: DeclaredQuestion): boolean {
  if (!unrepeatable.includes(command.name) || values["idempotencyKey"] !== undefined) return false;
  const transaction = values["transaction"] as RequestedTransaction | undefined;
  return transaction === undefined || !(isForLog(transaction) && readsOnly(transaction));
}

export async function askWithRetryKey(
  question: DeclaredQuestion,
  ask: (question: DeclaredQuestion) => Promise<ReplyForms | Failure>,
): Promise<ReplyForms | Failure> {
  if (!needsKey(question)) return ask(question);
  const idempotencyKey = newIdempotencyKey(daySendingMsMax);
  const answer = await ask({ ...question, values: { ...question.values, idempotencyKey } });
  if (answer.ok) return answer;
  // Without a key, a node gives larger results than it can remember under one.
  if (answer.code === "too_large" && answer.outcome === "not_applied") return ask(question);
  if (answer.outcome !== "unknown" || answer.code === "already_applied") return answer;
  const advice = `to retry safely within a day, add --idempotency-key ${idempotencyKey}`;
  return { ...answer, detail: `${answer.detail}; ${advice}` };
}
