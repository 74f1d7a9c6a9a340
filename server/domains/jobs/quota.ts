/** The writes of jobs while space is short (`server/state/keys/quota-rules.ts`). A queue must be able to work off its backlog. */

import { Buffer } from "node:buffer";
import type { Index } from "../../raft/entry.ts";
import type { Rules } from "../../state/keys/newest-rules.ts";
import {
  upkeepBytesMax,
  type QuotaRules,
  type SizedRow,
  type TrialLayer,
} from "../../state/keys/quota-rules.ts";
import type { Overlay, Rows, Table } from "../../state/rows/rows.ts";
import { addsSoleOccurrence } from "./state/dormant-schedules.ts";
import { jobsOf, jobTableName } from "./state/job-access.ts";
import { isGateKey } from "./state/job-gate.ts";
import { JobOverlay } from "./state/job-overlay.ts";
import { isRefill } from "./state/job-record.ts";
import { dueKey, jobOfKey, jobValueKey } from "./state/job-rows.ts";
import { JobView, stateRowOf } from "./state/job-view.ts";
import { QueueParts } from "./state/queue-parts.ts";
import { sheddableBytes } from "./state/recap-sheets.ts";

export const jobQuota: QuotaRules = {
  ofOperations({ rows, done }) {
    // A scheduled job may be the work that frees space.
    if (addsSoleOccurrence(rows, done)) return "neutral";
    const ops = new Set(done.map(({ op }) => op));
    // A job frees its space only after its last step. Its children are new jobs.
    if (ops.has("appendStep") && !ops.has("putJob")) return "neutral";
    if (ops.has("signalById") && done.every(({ op }) => op === "signalById" || op === "cancelById"))
      return "neutral";
    // A lower bound frees space.
    if (ops.has("setRecaps")) return "upkeep";
    // An export may precede the deletion that frees space.
    return ops.has("keepJobHistory") ? "neutral" : null;
  },
  ofGrowth({ written, createdKeys, removedKeys, rowGrowth }) {
    if (written.every(({ key }) => isGateKey(key))) return "neutral";
    if (!removedKeys.some(isStateKey)) return null;
    // A job that ends may leave its value in several keys, its result, or the effects of its work.
    if (!written.some(({ key }) => isStateKey(key))) return "neutral";
    // A job that is given back, or has failed, gets its error.
    const isMove = rowGrowth <= upkeepBytesMax && createdKeys.length <= removedKeys.length;
    return isMove ? "upkeep" : null;
  },
  ofReplacement: ({ removedKeys }) => (removedKeys.some(isStateKey) ? "upkeep" : null),
  exchangesRows: (done) => done.length === 1 && done[0]?.op === "nextJobs",
  contentBytes: (row) => (isStateKey(row.key) ? stateBytes(row) : null),
  sheddableBytes,
  trialLayer: (rows, rules) => new TriedJobs(rows, rules),
};

const isStateKey = (key: string): boolean => jobOfKey(key) !== null;

/** The fields that change when a job is taken or given back. */
const triesForm = /^\{"attempt":\d{1,16}/;
const takenField = ',"isTaken":true';
/** The most bytes of these fields. */
const triesBytes = 42;
/** A job with a limited number of tries may move to the queue of failed jobs, where both of its keys are longer. */
const failedKeysBytes = 2 * "/failed".length;

/** The state of a job counts with the size that it can reach. So only an error makes the data of a job larger. */
function stateBytes({ value, contentType }: SizedRow): number {
  // A program may have written the state without the content type that each step gives it.
  const typeBytes = Math.max(contentType?.length ?? 0, "application/json".length);
  const json = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("latin1");
  const fixed = json.replace(triesForm, "").replace(takenField, "");
  const keyBytes = fixed.includes('"retryMs":') ? failedKeysBytes : 0;
  return typeBytes + triesBytes + fixed.length + keyBytes;
}

/** The sizes and the purpose of a write follow from the key form of its jobs. */
class TriedJobs extends JobView implements TrialLayer {
  readonly #jobs: JobOverlay | undefined;

  constructor(rows: Rows, rules: Rules) {
    super(new QueueParts(rows));
    this.#jobs = rules.jobs.hasRecords ? new JobOverlay(this.stored) : undefined;
  }

  override tableOf(name: symbol): Table | undefined {
    return name === jobTableName ? this.#jobs : super.tableOf(name);
  }

  finish(overlay: Overlay, revision: Index): void {
    for (const [before, after] of (jobsOf(overlay) as JobOverlay | undefined)?.changes ?? []) {
      const isRefilled = isRefill(before, after);
      if (before && !isRefilled) overlay.remove(dueKey(before.queue, before.token));
      if (after) overlay.put(stateRowOf(dueKey(after.queue, after.token), after), revision);
      const job = after ?? before;
      if (job === null || (before && after && !isRefilled)) continue;
      const key = jobValueKey(job.queue, job.id);
      if (after?.value)
        overlay.put({ key, value: after.value, contentType: after.contentType }, revision);
      else overlay.remove(key);
    }
  }
}
