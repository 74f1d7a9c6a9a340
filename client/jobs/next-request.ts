/**
 * The request `POST QUEUE/next`, which finishes jobs and takes the next ones. A job that it has taken must not lose its attempt
 * with a response:
 *
 *   1. While the outcome is unknown, the client retries with the same idempotency key, also beyond the time limit of a call.
 *   2. If the caller cannot wait any longer, the retries continue without the caller, and the client gives the jobs back.
 *   3. If the lease of a last attempt has ended meanwhile, so that the job has failed, the client moves it back to its queue.
 *
 * A header asks for a wait. It is no part of the fingerprint, so a retry omits it.
 * A held claim that may get an offer, and the request that accepts one, follow the same steps (`offers.ts`).
 */

import type { Call, Reply } from "../requests/call.ts";
import { abortedBy } from "../requests/limit.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { CallEffect } from "../values/call-effect.ts";
import { isOutage } from "../values/error.ts";
import { pause, quietPause, thisMoment, type Moment } from "../values/time.ts";
import { stepsVersion } from "../wire/step-records.ts";
import { gaveBack, heldJobOf, persistent, restoreFailed } from "./handover.ts";
import { withKey, type HeldJob, type JobWriteCall, type TakingPort } from "./job-port.ts";
import { acceptingCall, type JobOffer } from "./offers.ts";
import { againMs, outlastOutages } from "./outages.ts";

interface NextRequest extends Pick<HeldJob, "path" | "ttlMs"> {
  readonly finish: readonly string[];
  readonly take: number;
  /** The time for which the node may hold the request if no job is due. Default: 0. */
  readonly waitMs?: number;
  /** Set if the request accepts this offer. With `waitMs`, it first waits for it. */
  readonly offer?: JobOffer | undefined;
  /** Sends the request for the time of one call. */
  readonly send: (
    call: JobWriteCall & Pick<Call, "onDoubt" | "waitMs">,
    signal: AbortSignal,
  ) => Promise<Reply>;
  /** The caller waits for retries until `signal` aborts, or until `performance.now()` reaches `endMs`. */
  readonly signal: AbortSignal;
  readonly endMs: number;
}

interface NextResponse {
  readonly finished: unknown;
  readonly jobs: HeldJob[];
  /** No job was due when the request arrived. */
  readonly waited: boolean;
  /** The wait has ended with an offer. */
  readonly offered: boolean;
}

export async function requestNext(port: TakingPort, request: NextRequest): Promise<NextResponse> {
  const { path, ttlMs, finish, take, waitMs = 0, offer, send, signal } = request;
  const endMs = Math.max(request.endMs, performance.now() + (port.doubtMs ?? 0));
  const from = thisMoment();
  const effect = new CallEffect();
  // The wait for the offer may have taken a job.
  if (offer && waitMs === 0) effect.mark();
  let hasDoubt = false;
  const onDoubt = (): void => {
    hasDoubt = true;
    effect.mark();
  };
  const json = jsonPost(`${path}/next`, { finish, take, ttl: `${ttlMs}ms` });
  const post = { ...json, headers: { ...json.headers, "KV-Steps": String(stepsVersion) } };
  const keyed = offer ? withKey(acceptingCall(request), offer.key) : withKey(post, port.newKey());
  const plain = { ...keyed, onDoubt };
  const wait = waitMs > 0 && { "KV-Wait": `${waitMs}ms`, ...(offer && { "KV-Take": "1" }) };
  const ask = async (until: AbortSignal, call = plain): Promise<NextResponse> => {
    const reply = await effect.of(send(call, until));
    const { finished, jobs, failed, waited, offered, ageMs } = jsonOf(reply);
    if (!Array.isArray(jobs) || jobs.length > take) throw notOfNode("unknown");
    if (Array.isArray(failed))
      await Promise.all(failed.map((id) => restoreFailed(port, { path, ttlMs }, String(id))));
    // The lease of an offered job has begun before this request.
    const since = typeof ageMs === "number" ? momentBefore(from, ageMs) : from;
    const held = jobs.map((job) => heldJobOf(job, { path, ttlMs, from: since }));
    return { finished, jobs: held, waited: waited === true, offered: offered === true };
  };
  for (let isFirst = true; ; isFirst = false) {
    try {
      if (!isFirst) return await ask(signal);
      const first = { ...plain, headers: { ...plain.headers, ...wait }, waitMs };
      const response = await ask(signal, first);
      const { offered, waited } = response;
      if (offered) return { ...(await ask(signal)), offered, waited };
      // A wait without a job stores no result, so an earlier try that is still on its way could take a job.
      const isFinal = waitMs === 0 || !hasDoubt || response.jobs.length > 0;
      return isFinal ? response : await ask(signal);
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

const momentBefore = ({ monotonicMs, wallMs }: Moment, ms: number): Moment => ({
  monotonicMs: monotonicMs - ms,
  wallMs: wallMs - ms,
});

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
