/** The option `output` of a new job. The nodes end that stream with the job (`server/domains/jobs/state/job-outputs.ts`). */

import { checkSameClient, partsOfCommit, type Transaction } from "../keys/transaction.ts";
import type { OutputOptions } from "../requests/new-job.ts";
import type { AddOptions } from "../wire/job-options.ts";
import { partsOfStream, type Stream, type StreamParts } from "../streams/stream.ts";
import { badArgument } from "../values/error.ts";

export const hasOutput = (options: OutputOptions | null): boolean =>
  (options?.output ?? null) !== null;

/** Checks that `stream` is a stream of the client of `txn`. `field` names the argument. */
export function partsOfOutput<T>(
  stream: unknown,
  txn: Pick<Transaction, typeof partsOfCommit>,
  field: string,
): StreamParts<T> {
  if (typeof (stream as Partial<Stream<T>> | null)?.[partsOfStream] !== "function") {
    const detail = "`output` takes a stream, such as `kv.stream(name)`";
    throw badArgument(detail, field, { outcome: "not_applied" });
  }
  const parts = (stream as Stream<T>)[partsOfStream]();
  checkSameClient(txn[partsOfCommit].client, parts.port.txn()[partsOfCommit].client, field);
  return parts;
}

/** The result of `adding` stays the first one. */
export function withOutput(
  adding: Transaction<["addJob"], [], false>,
  { output, id }: AddOptions & OutputOptions,
): Transaction<["addJob"], [], false> {
  const { fields } = partsOfOutput(output, adding, "output");
  if ((id ?? null) === null) {
    const detail = "`output` needs `id`, by which the handler finds the stream; give both";
    throw badArgument(detail, "id", { outcome: "not_applied" });
  }
  adding.do({ op: "restartStream", ...fields });
  return adding;
}
