/** The id, the time and the rows of a new job. Both the routes of jobs and transactions add jobs. */

import { Buffer } from "node:buffer";
import { rowsOfJob } from "../state/commands/job-rows.ts";
import type { TransactionOperation } from "../state/commands/transaction.ts";
import { notApplied, shownValue, type Failure } from "./failure.ts";
import type { NewJob } from "./jobs.ts";
import type { Store } from "./store.ts";

/** The detail of an error. `segments` says how many the name needs, such as "2 segments". */
export const queueWithoutShardKey = (queue: string, segments: string): string =>
  `this keyspace has shards, so the name of a queue needs a whole shard key, and ${shownValue(queue)} has none; use ${segments}, or a name in braces such as {mail}`;

interface RandomBytes {
  bytes(count: number): Uint8Array;
}

const runBytes = 6;
const countDigits = 8;

/** Makes ids. Jobs that one node adds in the same millisecond are taken in the order of their ids. */
export class JobIds {
  /** Different for each start of a node, so that ids are unique. */
  readonly #run: string;
  #count = 0;

  constructor(random: RandomBytes) {
    this.#run = Buffer.from(random.bytes(runBytes)).toString("hex");
  }

  next(): string {
    this.#count++;
    return this.#count.toString(16).padStart(countDigits, "0") + this.#run;
  }
}

const idsOfNodes = new WeakMap<object, JobIds>();

export function jobIdsOf(node: { readonly random: RandomBytes }): JobIds {
  const ids = idsOfNodes.get(node) ?? new JobIds(node.random);
  idsOfNodes.set(node, ids);
  return ids;
}

/**
 * The time of the log, or why it is unknown. After a start or a pause, this node may be behind the others. Then it writes
 * an entry without operations, because the leader stamps every entry with the time.
 */
export async function recentLogTime(
  store: Pick<Store, "transact">,
  node: { readonly time: () => { readonly ms: number; readonly isRecent: boolean } },
): Promise<number | Failure> {
  if (!node.time().isRecent) {
    const nothing = { conditions: [], then: [], otherwise: [] };
    const answer = await store.transact({ op: "transaction", ...nothing });
    if (!answer.ok) return notApplied(answer);
  }
  return node.time().ms;
}

/** The two operations that add a job. */
export function putsOfJob(queue: string, token: string, job: NewJob): TransactionOperation[] {
  const { value, contentType, retryMs, keysIfFailed } = job;
  const state = { attempt: 0, retryMs, ...(keysIfFailed.length === 0 ? {} : { keysIfFailed }) };
  return rowsOfJob(queue, token, { state, value, contentType }).map((row) => ({
    op: "put",
    ...row,
  }));
}
