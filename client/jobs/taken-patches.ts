/** A job from `take` has no steps, so its program lacks every patch (`job-patches.ts`), and must not end a job that has one. */

import { KvError } from "../values/error.ts";
import { reasonOf } from "./failure-reason.ts";
import { givingBack, type JobCustody } from "./job-custody.ts";
import { missingPatch, otherCodeDelay } from "./patch-history.ts";
import { StepStore } from "./step-store.ts";

/** Null if the job may end now. If the promise rejects, this client no longer has the job. */
export const checkTakenJob = (custody: JobCustody): Promise<void> | null =>
  custody.held.hasSteps === true && !custody.isOver ? giveBackIfPatched(custody) : null;

async function giveBackIfPatched(custody: JobCustody): Promise<void> {
  // Like the other calls of such a job, the read does not outlast an outage.
  const store = new StepStore(custody, { signal: AbortSignal.abort() });
  try {
    await store.read();
  } catch (error) {
    custody.drop();
    throw error;
  }
  const patch = missingPatch(store.history, new Set());
  if (patch === undefined) return;
  const detail = `the job waits for code with \`job.patched(${JSON.stringify(patch.name)})\`, because it has taken the new path; run it with \`work\`, or cancel it`;
  const error = new KvError("conflict", detail, { outcome: "not_applied" });
  const terms = { tried: false, delay: otherCodeDelay, ...reasonOf(error) };
  await custody.end(givingBack(custody, terms));
  throw error;
}
