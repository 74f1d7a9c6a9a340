/**
 * The record of a job that a method adds to a queue with another shard key.
 *
 * The jobs of one object for one queue are a *line*. Their names have 32 hexadecimal digits, as the names of messages have, but
 * are sorted in the order of the line (`node/service/runner/job-lines.ts`):
 *
 *   8  a hash of the object and the queue
 *  12  the revision of the state that the method has read
 *   2  the position among the outgoing calls of the transaction
 *  10  random
 */

import type { AnyOperation } from "../keys/transaction.ts";
import { revisionsOfShard, shardHash } from "../wire/shard-key.ts";
import type { JobTarget } from "./call-rows.ts";

export const lineDigits = 8;

const hex = (number: number, digits: number): string => number.toString(16).padStart(digits, "0");

/** The part of the name before its random digits. `line` names the object and the queue. */
export const jobNameStart = (line: string, revision: number, position: number): string =>
  hex(shardHash(line) >>> 0, lineDigits) + hex(revision % revisionsOfShard, 12) + hex(position, 2);

export function additionOfTarget(to: JobTarget): AnyOperation<string> {
  const { queue, value, delayMs: delay, retryMs: retry } = to;
  const { options = { delay, ...(retry && { retry }) } } = to;
  // A token for the keys of the kind can write any record, so the options must not replace the other fields.
  return { contentType: "application/json", ...options, op: "addJob", queue, value };
}
