/** Translates a transaction that adds, finishes, signals or cancels jobs, or stores a step (`../store/requested-jobs.ts`). */

import { Buffer } from "node:buffer";
import { newKinds } from "../../../../client/wire/step-records.ts";
import type {
  RequestedOperation,
  RequestedTransaction,
  Translation,
} from "../../../api/operations/requested-transaction.ts";
import { jobValueKey } from "../state/job-rows.ts";
import { oneResultEach } from "../../../state/earlier/job-additions.ts";
import { badRequest, notApplied, shownValue, type Failure } from "../../../store/failure.ts";
import { recentClocks, type JobSurroundings } from "../store/job-surroundings.ts";
import { jobIdsOf, queueWithoutShardKey } from "../store/new-jobs.ts";
import { checkJobs, requestedJobOperations, withPutsOfJobs } from "../store/requested-jobs.ts";
import {
  checkedById,
  checkSignals,
  namesJobs,
  requestedById,
  withOperationsById,
} from "./requested-by-id.ts";

const standIns = {
  nowMs: 0,
  wallMs: 0,
  ids: { next: () => "0" },
  newLink: () => "0",
  writable: null,
};

export const jobTranslation: Translation = {
  operations: { ...requestedJobOperations, ...requestedById },
  check(fields, sent) {
    checkJobs(fields, sent);
    checkSignals(fields, sent);
  },
  outline: (sent) =>
    withPutsOfJobs(namesJobs(sent) ? withOperationsById(sent, standIns) : sent, standIns),
  async logged(all, { port, node }, pathOf) {
    const clocks = await recentClocks(port.store, node);
    if ("ok" in clocks) return clocks;
    const [problem] = all.flatMap((sent, at) => newStepProblem(sent, node, pathOf(at)) ?? []);
    if (problem !== undefined) return problem;
    const context = {
      nowMs: clocks.logMs,
      wallMs: clocks.wallMs,
      ids: jobIdsOf(node),
      newLink: () => Buffer.from(node.random.bytes(linkBytes)).toString("base64url"),
    };
    const forms = all.map((sent) => withPutsOfJobs(sent, context));
    for (const [at, sent] of forms.entries()) {
      if (!namesJobs(sent)) continue;
      const checked = checkedById(sent, pathOf(at));
      if ("ok" in checked) return checked;
      const rights = await port.jobs.writable();
      if (!rights.ok) return notApplied(rights);
      forms[at] = withOperationsById(checked, { wallMs: clocks.wallMs, writable: rights.prefixes });
    }
    return forms;
  },
  pairResults: oneResultEach,
  explain(failure, sent) {
    const detail = splitQueueIn(failure, sent);
    return detail === undefined ? failure : { ...failure, detail };
  },
};

const linkBytes = 16;

const isNewStep = (each: RequestedOperation): boolean =>
  each.op === "putStep" && newKinds.includes(each.step.kind);

/** Null if the nodes take all records of steps in the transaction. Call it after `recentClocks`, so that a new node knows the features. */
function newStepProblem(
  { then }: RequestedTransaction,
  { replica }: JobSurroundings,
  prefix: string,
): Failure | null {
  if (replica.hasFeature("release-3")) return null;
  const remedy = "needs the feature release-3; upgrade all nodes, and end the hold";
  const at = then.findIndex(isNewStep);
  const field = at < 0 ? `${prefix}then` : `${prefix}then[${at}].kind`;
  if (at >= 0) return notApplied(badRequest(`\`${field}\` ${remedy}`, field));
  if (then.filter(({ op }) => op === "putStep").length < 2) return null;
  return notApplied(badRequest(`\`${field}\` has several steps, which ${remedy}`, field));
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
