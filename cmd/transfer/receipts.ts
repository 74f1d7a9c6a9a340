/**
 * Keeps a repeated import from adding a job or a message twice. A job or a call that has run leaves no key, so the import
 * leaves *receipts*:
 *
 *   QUEUE/imported/RANDOM    the tokens that some jobs had in the input, one on each line. It is written in the transaction
 *                            that adds these jobs, so a repeated import adds exactly the missing jobs
 *   deno/NAME/imported/ID    empty. It is written after a queued value of a Deno KV file is added
 *   KIND///imported          empty. It is written before the first pending call of the kind is activated. A call changes other
 *                            keys of the input, so a repeated import cannot know which keys are missing, and is rejected
 *
 * A receipt is deleted with its queue, or with the prefix of its kind. Exports leave receipts out.
 */

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { callsPrefix } from "../../client/objects/call-rows.ts";
import { denoQueue } from "../../server/domains/deno/state/deno-write.ts";
import {
  receiptPrefix,
  receiptType as contentType,
} from "../../server/domains/jobs/state/job-rows.ts";
import { noBytes } from "../../server/state/commands/row.ts";
import type { Exported } from "./entry.ts";

export const isReceipt = (row: Pick<Exported, "contentType">): boolean =>
  row.contentType === contentType;

export const receiptOfJobs = (queue: string, tokens: readonly string[]): Exported => ({
  key: receiptPrefix(queue) + randomUUID(),
  value: Buffer.from(tokens.join("\n")),
  contentType,
});

/** The tokens in a row below `receiptPrefix`. A longer key is the receipt of a queue whose name begins with the prefix. */
export const tokensInReceipt = (queue: string, row: Exported): string[] =>
  isReceipt(row) && !row.key.includes("/", receiptPrefix(queue).length)
    ? Buffer.from(row.value).toString().split("\n")
    : [];

export const receiptOfQueued = (
  database: string,
  id: string,
): Exported & { readonly contentType: string } => ({
  key: receiptPrefix(denoQueue(database)) + id,
  value: noBytes,
  contentType,
});

export const receiptOfCalls = (kind: string): Exported => ({
  key: `${callsPrefix(kind)}imported`,
  value: noBytes,
  contentType,
});
