/**
 * Opens the outputs of a failed job again when the job is retried. Its failure has deleted or closed them (`job-outputs.ts`), and a
 * worker deletes the output of a failed step even earlier. So the hidden row `\0stream-output/NAME` has the `OutputTerms` of a
 * stream for as long as a job in the queue, or a failed job, lists that stream.
 *
 * The terms are not in the state of the job, because a program can write any state, and has no right on every stream.
 * An export lacks the row, so an imported failed job opens no output before its step.
 */

import { decodeJson } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { dateOf } from "../../../state/commands/dates.ts";
import { failedQueue, originOfFailed } from "./job-rows.ts";
import { streamOperation } from "../../streams/state/stream.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { runOnStream } from "../../streams/state/stream-operation.ts";
import {
  headKey,
  headOf,
  outputTermsKey,
  type StreamHead,
} from "../../streams/state/stream-rows.ts";
import { labelOf, openOutput } from "./job-outputs.ts";
import type { Job } from "./job-record.ts";
import type { Jobs } from "./job-access.ts";

/** `owner` is the label of the job. */
interface OutputTerms extends Pick<StreamHead, "id" | "type" | "idleMs" | "keepMs" | "owner"> {
  readonly dateMs?: number | undefined;
}

type JobRows = Rows & { readonly jobs: Jobs };

const encoder = new TextEncoder();
const jsonBytes = (json: unknown): Uint8Array => encoder.encode(JSON.stringify(json));

export class RetriedOutputs {
  /** The streams that a job has begun or ceased to list in one of its two queues. */
  readonly #changed: (readonly [job: Job, name: string])[] = [];

  change(before: Job | null, after: Job | null): void {
    const [was, is] = [before?.state.outputs, after?.state.outputs];
    if (was === is) return;
    for (const name of [...(was ?? []), ...(is ?? [])])
      if (!was?.includes(name) || !is?.includes(name))
        this.#changed.push([(after ?? before) as Job, name]);
  }

  /** Call it after the last change of the command, and before `endOutputs`. */
  finish(rows: JobRows, revision: Index): void {
    for (const [job, name] of this.#changed) {
      const queue = (job.state.failure && originOfFailed(job.queue)) ?? job.queue;
      follow(rows, { job: { ...job, queue }, name }, revision);
    }
  }
}

/** `job.queue` is the queue in which the job runs. */
function follow(rows: JobRows, { job, name }: { job: Job; name: string }, revision: Index): void {
  const [isQueued, hasFailed] = [job.queue, failedQueue(job.queue)].map((queue) =>
    rows.jobs.find(queue, job.id)?.state.outputs?.includes(name),
  );
  const [key, owner, row] = [outputTermsKey(name), labelOf(job), rows.get(headKey(name))];
  const open = isQueued || hasFailed ? openOutput(rows, job, name) : null;
  if (open !== null) {
    const { id, type, idleMs, keepMs } = open;
    const terms: OutputTerms = { id, type, idleMs, keepMs, owner, dateMs: dateOf(row?.expiresMs) };
    return void rows.put({ key, value: jsonBytes(terms), contentType: null }, revision);
  }
  const [stored, head] = [rows.get(key), headOf(row)];
  const terms = stored && (decodeJson(stored.value) as OutputTerms);
  if (terms?.owner !== owner) return;
  if (isQueued && head === null) create(rows, name, { terms, revision });
  else if (isQueued && row !== null && head?.id === terms.id) {
    const value = jsonBytes({ ...head, isClosed: undefined, owner });
    rows.put({ key: row.key, value, contentType: null, expiresMs: row.expiresMs }, revision);
  }
  // If a step or a program has closed the output before the failure, it stays closed.
  else if (!hasFailed || head !== null) rows.remove(key);
}

function create(
  rows: Rows,
  name: string,
  { terms, revision }: { readonly terms: OutputTerms; readonly revision: Index },
): void {
  const { type: contentType, idleMs = null, keepMs = null, dateMs = null, owner = null } = terms;
  const settings = { contentType, idleMs, keepMs, dateMs, owner };
  runOnStream(rows, { ...streamOperation(name, "create"), ...settings }, revision);
}
