/**
 * The request `POST QUEUE/next`, which finishes jobs and takes the next ones. A job that it has taken must not lose its attempt
 * with a response:
 *
 *   1. While the outcome is unknown, the client retries with the same idempotency key, also beyond the time limit of a call.
 *   2. If the caller cannot wait any longer, the retries continue without the caller, and the client gives the jobs back.
 *   3. If the lease of a last attempt has ended meanwhile, so that the job has failed, the client moves it back to its queue.
 */

import type { Call, Reply } from "../requests/call.ts";
import { abortedBy } from "../requests/limit.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { CallEffect } from "../values/call-effect.ts";
import { isOutage } from "../values/error.ts";
import { pause, quietPause, thisMoment } from "../values/time.ts";
import { gaveBack, heldJobOf, persistent, restoreFailed } from "./handover.ts";
import { withKey, type HeldJob, type JobWriteCall, type TakingPort } from "./job-port.ts";
import { againMs, outlastOutages } from "./outages.ts";

interface NextRequest extends Pick<HeldJob, "path" | "ttlMs"> {
  readonly finish: readonly string[];
  readonly take: number;
  /** Sends the request for the time of one call. */
  readonly send: (
    call: JobWriteCall & Pick<Call, "onDoubt">,
    signal: AbortSignal,
  ) => Promise<Reply>;
  /** The caller waits for retries until `signal` aborts, or until `performance.now()` reaches `endMs`. */
  readonly signal: AbortSignal;
  readonly endMs: number;
}

interface NextResponse {
  readonly finished: unknown;
  readonly jobs: HeldJob[];
}

export async function requestNext(port: TakingPort, request: NextRequest): Promise<NextResponse> {
  const { path, ttlMs, finish, take, send, signal } = request;
  const endMs = Math.max(request.endMs, performance.now() + (port.doubtMs ?? 0));
  const from = thisMoment();
  const effect = new CallEffect();
  const post = jsonPost(`${path}/next`, { finish, take, ttl: `${ttlMs}ms` });
  const call = { ...withKey(post, port.newKey()), onDoubt: () => effect.mark() };
  const ask = async (until: AbortSignal): Promise<NextResponse> => {
    const { finished, jobs, failed } = jsonOf(await effect.of(send(call, until)));
    if (!Array.isArray(jobs) || jobs.length > take) throw notOfNode("unknown");
    if (Array.isArray(failed))
      await Promise.all(failed.map((id) => restoreFailed(port, { path, ttlMs }, String(id))));
    return { finished, jobs: jobs.map((job) => heldJobOf(job, { path, ttlMs, from })) };
  };
  for (;;) {
    try {
      return await ask(signal);
    } catch (error) {
      const mayHaveJobs = take > 0 && effect.isPossible && (isOutage(error) || signal.aborted);
      if (!mayHaveJobs) throw effect.errorFor(error);
      if (performance.now() < endMs) await pause(againMs, signal);
      if (performance.now() < endMs && !signal.aborted) continue;
      returnJobs(port, ask).catch(() => {});
      throw effect.errorFor(signal.aborted ? abortedBy(signal) : error);
    }
  }
}

/** Step 2. A program that has nothing else to do ends in a pause. */
async function returnJobs(
  port: TakingPort,
  ask: (signal: AbortSignal) => Promise<NextResponse>,
): Promise<void> {
  const signal = port.closing;
  await quietPause(againMs, signal);
  if (signal.aborted) return;
  const { jobs } = await outlastOutages(() => ask(signal), { signal, isQuiet: true });
  // Each job becomes the first of its queue.
  for (const job of jobs.toReversed()) await gaveBack(persistent(port), job);
}
