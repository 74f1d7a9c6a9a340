/** Answers batches of writes and reads. `batch-body.ts` describes their form. */

import type { HttpAnswer } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import type { WriteOptions } from "../../store/options.ts";
import type { Store } from "../../store/store.ts";
import { keysIn, operationsIn, rowsBody, writtenBody } from "./batch-body.ts";

const batchAnswer = (body: string | Uint8Array): HttpAnswer => ({
  status: 200,
  headers: {
    "Content-Type": "application/vnd.kv.batch",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
  },
  body,
});

/** Executes all writes together, in one log entry. */
export async function answerWrites(
  body: Uint8Array,
  options: WriteOptions,
  store: Store,
): Promise<HttpAnswer> {
  const batch = operationsIn(body);
  if (!batch.ok) return problemAnswer(batch, { write: true });
  const { operations: then } = batch;
  const transaction = { op: "transaction", conditions: [], then, otherwise: [] } as const;
  const answer = await store.transact(transaction, options);
  if (!answer.ok) return problemAnswer(answer, { write: true });
  return batchAnswer(writtenBody(answer.results, answer.revision));
}

/** Reads all rows, linearizably. */
export async function answerReads(body: Uint8Array, store: Store): Promise<HttpAnswer> {
  const batch = keysIn(body);
  if (!batch.ok) return problemAnswer(batch);
  const answer = await store.getMany(batch.keys);
  if (!answer.ok) return problemAnswer(answer);
  return batchAnswer(rowsBody(answer.rows, batch.keys.length));
}
