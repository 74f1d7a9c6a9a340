/**
 * Takes one job. If the answer to a request that takes a job is lost, the job has used up a try and no program has
 * seen it. So waiting and taking are different requests:
 *
 *   1. A claim takes the job that is due first, and does not wait. An abort waits for its answer.
 *   2. If no job is due, a read waits until there is one. It can be aborted at any moment. Then 1 follows again.
 *   3. If the caller has aborted during a claim, the job is given back, and the try does not count.
 *
 * Nodes of older versions know neither 2 nor 3. With them, the client claims twice a second, and a job that it has taken
 * goes to the caller even after an abort.
 */

import { CallEffect } from "../values/call-effect.ts";
import { abortedBy } from "../requests/limit.ts";
import { waitInParts, type WaitPart } from "../requests/long-wait.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { bytesOfJson } from "../values/entry.ts";
import { isOutage, KvError } from "../values/error.ts";
import { elapsedMs, pause, thisMoment } from "../values/time.ts";
import { renewedToken } from "./job-hold.ts";
import { occurrenceOf, queueOfPath, type HeldJob, type JobPort } from "./job-port.ts";

export type TakingPort = Pick<JobPort, "claim" | "wait" | "writeUncut" | "warn">;

interface Taking {
  /** The path of the queue. */
  readonly path: string;
  readonly ttlMs: number;
  readonly waitMs: number;
  /** Aborts when the caller aborts or the client is closed. */
  readonly signal: AbortSignal;
  /** Is called whenever a claim has got no job. */
  readonly onNone?: () => void;
  /** Set if the call of the program takes many jobs. */
  readonly effect?: CallEffect;
}

/** The time between two claims, if the first has failed or the node cannot wait for a job without taking it. */
const pollMs = 500;

/** Resolves to undefined if no job is due in time. */
export async function takeJob(port: TakingPort, taking: Taking): Promise<HeldJob | undefined> {
  const { effect = new CallEffect() } = taking;
  try {
    const job = await takeInTime(markingLosses(port, effect), taking);
    if (job !== undefined) effect.mark();
    return job;
  } catch (error) {
    throw effect.errorFor(error);
  }
}

/** A job may lose a try if the response to its claim is lost, or if the client can neither renew it nor give it back. */
const markingLosses = (port: TakingPort, effect: CallEffect): TakingPort => ({
  ...port,
  claim: (call, signal) => port.claim({ ...call, onDoubt: () => effect.mark() }, signal),
  writeUncut: (call) =>
    port.writeUncut(call).catch((error: unknown) => {
      effect.mark();
      throw error;
    }),
});

async function takeInTime(port: TakingPort, taking: Taking): Promise<HeldJob | undefined> {
  const endMs = performance.now() + taking.waitMs;
  for (;;) {
    try {
      const job = await claim(port, taking);
      if (job !== undefined) return job;
      taking.onNone?.();
    } catch (error) {
      // The wait lasts until a node serves again.
      if (!isOutage(error) || performance.now() >= endMs) throw error;
      await pause(pollMs, taking.signal);
    }
    const leftMs = endMs - performance.now();
    if (leftMs <= 0) return undefined;
    const mayBeDue = await waitInParts(leftMs, (part) => awaitDue(port, taking, part));
    if (mayBeDue === undefined) return undefined;
  }
}

/** Resolves to undefined if no job is due within this part of the wait. */
async function awaitDue(
  port: TakingPort,
  { path, signal }: Taking,
  part: WaitPart,
): Promise<true | undefined> {
  try {
    const { isDue } = jsonOf(await port.wait({ path: `${path}/due`, ...part }, signal));
    return isDue === true || undefined;
  } catch (error) {
    if (!KvError.is(error, "method_not_allowed")) throw error;
    await pause(Math.min(pollMs, part.holdMs), signal);
    return true;
  }
}

async function claim(
  port: TakingPort,
  { path, ttlMs, signal }: Taking,
): Promise<HeldJob | undefined> {
  const throwIfAborted = (): void => {
    if (signal.aborted) throw abortedBy(signal);
  };
  throwIfAborted();
  const from = thisMoment();
  const call = jsonPost(`${path}/take`, { ttl: `${ttlMs}ms` });
  const answer = jsonOf(await port.claim(call, signal));
  if (answer["job"] === null) return undefined;
  const taken = heldJobOf(answer["job"], { path, ttlMs, from });
  const held = signal.aborted ? taken : await withFreshLease(port, taken);
  if (held === undefined || !signal.aborted) return held;
  if (!(await gaveBack(port, held))) return held;
  throwIfAborted();
  return undefined;
}

/** Reads a job in an answer. */
export function heldJobOf(json: unknown, terms: Pick<HeldJob, "path" | "ttlMs" | "from">): HeldJob {
  const job = (json ?? {}) as Readonly<Record<string, unknown>>;
  const { token, attempt, contentType, id, attemptsLeft } = job;
  if (typeof token !== "string" || typeof attempt !== "number") throw notOfNode("unknown");
  const type = typeof contentType === "string" ? contentType : undefined;
  const { path, ttlMs, from } = terms;
  const isSuspect = job["suspect"] === true;
  return {
    path,
    token,
    attempt,
    id: typeof id === "string" ? id : undefined,
    attemptsLeft: typeof attemptsLeft === "number" ? attemptsLeft : undefined,
    wantsResult: job["wantsResult"] === true,
    schedule: occurrenceOf(job["schedule"]),
    isSuspect,
    ttlMs,
    from,
    value: bytesOfJson(job),
    contentType: type,
  };
}

/** Whether the lease has to be renewed before a program begins the job. */
export const hasAged = ({ from, ttlMs }: HeldJob): boolean => elapsedMs(from) > ttlMs / 3;

/** After a slow claim, the age of the lease is unknown. Resolves to undefined if another client has the job by now. */
export async function withFreshLease(port: TakingPort, job: HeldJob): Promise<HeldJob | undefined> {
  if (!hasAged(job)) return job;
  const from = thisMoment();
  try {
    return { ...job, token: await renewedToken(port.writeUncut, job), from };
  } catch (error) {
    if (!KvError.is(error, "not_found")) return job;
    const what = `a job of ${queueOfPath(job.path)} was lost before this program could begin it`;
    port.warn(`kv: ${what}, which has used up a try; use a \`ttl\` above ${job.ttlMs} ms`);
    return undefined;
  }
}

/** Gives back a job that no program has seen. Resolves to false if this client may still have the job. */
export async function gaveBack(
  port: TakingPort,
  job: HeldJob,
  terms: { readonly tried?: boolean; readonly delay?: string } = {},
): Promise<boolean> {
  const body = { tried: false, ...terms, ...(job.isSuspect === true && { suspect: true }) };
  try {
    await port.writeUncut(jsonPost(`${job.path}/${job.token}/back`, body));
    return true;
  } catch (error) {
    // Nodes of older versions know no suspects.
    if (job.isSuspect === true && KvError.is(error, "bad_request"))
      return gaveBack(port, { ...job, isSuspect: false }, terms);
    return KvError.is(error, "conflict");
  }
}
