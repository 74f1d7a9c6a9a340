/** Executes a transaction that adds or finishes jobs, or stores a step. Its results name the operations of the request, not those of the log. */

import { Buffer } from "node:buffer";
import { newKinds } from "../../../../client/wire/step-records.ts";
import {
  concernsNoJob,
  withPutsOfJobs,
  type RequestedOperation,
  type RequestedTransaction,
} from "../../../api/operations/requested-transaction.ts";
import { jobValueKey } from "../state/job-rows.ts";
import type { TransactionCommand } from "../../../state/commands/transaction.ts";
import { oneResultEach } from "../../../state/earlier/job-additions.ts";
import {
  badRequest,
  notApplied,
  shownValue,
  type Failure,
  type Result,
} from "../../../store/failure.ts";
import { resultJson } from "../../../store/format/transaction-json.ts";
import { recentClocks, type JobSurroundings } from "../store/job-surroundings.ts";
import { idOfJob, jobIdsOf, queueWithoutShardKey } from "../store/new-jobs.ts";
import type { OnceOptions } from "../../../store/options.ts";
import type { Store, TransactionAnswer } from "../../../store/store.ts";
import { firstKeyOf } from "../../../store/transaction-keys.ts";

const standIns = { nowMs: 0, wallMs: 0, ids: { next: () => "0" }, newLink: () => "0" };

/** The operations that the log will get, with other ids and times. These are no part of a shard key. */
export const outlineOf = (sent: RequestedTransaction): TransactionCommand =>
  concernsNoJob(sent) ? sent : withPutsOfJobs(sent, standIns);

export const firstKeyWithJobs = (sent: RequestedTransaction): string | undefined =>
  firstKeyOf(outlineOf(sent));

const linkBytes = 16;

const isNewStep = (each: RequestedOperation): boolean =>
  each.op === "putStep" && newKinds.includes(each.step.kind);

/** Null if the nodes take all records of steps in the transaction. Call it after `loggedForms`, so that a new node knows the features. */
export function newStepProblem(
  { then }: RequestedTransaction,
  { replica }: JobSurroundings,
  prefix = "",
): Failure | null {
  const at = replica.hasFeature("release-3") ? -1 : then.findIndex(isNewStep);
  if (at < 0) return null;
  const field = `${prefix}then[${at}].kind`;
  const detail = `\`${field}\` needs the feature release-3; upgrade all nodes, and end the hold`;
  return notApplied(badRequest(detail, field));
}

/** Resolves to the function that makes the transactions for the log. */
export async function loggedForms(
  store: Store,
  jobs: JobSurroundings,
): Promise<Result<{ readonly logged: (sent: RequestedTransaction) => TransactionCommand }>> {
  const clocks = await recentClocks(store, jobs);
  if ("ok" in clocks) return clocks;
  const context = {
    nowMs: clocks.logMs,
    wallMs: clocks.wallMs,
    ids: jobIdsOf(jobs),
    newLink: () => Buffer.from(jobs.random.bytes(linkBytes)).toString("base64url"),
  };
  return { ok: true, logged: (sent) => withPutsOfJobs(sent, context) };
}

type JsonAnswer = Result<{
  readonly succeeded: boolean;
  readonly results: readonly unknown[];
  readonly revision: number;
}>;

/** The answer has one result for each operation of the request, as JSON. */
export async function transactWithJobs(
  sent: RequestedTransaction,
  { store, once, jobs }: { store: Store; once: OnceOptions; jobs: JobSurroundings },
): Promise<JsonAnswer> {
  const forms = await loggedForms(store, jobs);
  if (!forms.ok) return forms;
  const problem = newStepProblem(sent, jobs);
  if (problem !== null) return problem;
  const done = await store.transact(forms.logged(sent), once);
  if (!done.ok) {
    const detail = splitQueueIn(done, sent);
    return detail === undefined ? done : { ...done, detail };
  }
  return { ...done, results: resultsJson(sent, done) };
}

/** One result for each operation of the request. */
export function resultsJson(
  sent: RequestedTransaction,
  done: Extract<TransactionAnswer, { readonly ok: true }>,
): unknown[] {
  const side = done.succeeded ? sent.then : sent.otherwise;
  return oneResultEach(side, done.results).map((result, at) => {
    const asked = side[at];
    if (result.op !== "putJob" || asked?.op !== "addJob") return resultJson(result);
    if (asked.options === undefined) return { revision: done.revision };
    const id = idOfJob(result.token, asked.options);
    return { revision: done.revision, id, added: result.isAdded };
  });
}

/** The detail if a key of a job has another shard key. It names the queue, because the request has not named that key. */
function splitQueueIn(
  { keys, detail }: Failure,
  { then, otherwise }: RequestedTransaction,
): string | undefined {
  for (const job of [...then, ...otherwise]) {
    if (job.op !== "addJob") continue;
    const key = keys?.find((each) => each.startsWith(jobValueKey(job.queue, "")));
    if (key === undefined) continue;
    return key === keys?.[0] && keys[1].startsWith(`${job.queue}/`)
      ? queueWithoutShardKey(job.queue, "more segments")
      : detail.replace(shownValue(key), () => `the queue ${shownValue(job.queue)}`);
  }
  return undefined;
}
