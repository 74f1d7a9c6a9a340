/**
 * Takes one job. Waiting and taking are different requests, so that an idle worker writes nothing, and can stop at any moment:
 *
 *   1. A read waits until a job is due.
 *   2. A *claim* takes the job that is due first (`next-request.ts`). An abort waits for its response. If another client was
 *      faster, 1 follows again.
 *   3. If the caller has aborted during a claim, the job is given back, and the try does not count.
 *
 * A worker that has just had a job begins with a *held* claim, which waits briefly at the node. So its next job needs no further round trip.
 * An idle worker waits for an *offer* in step 1 (`offers.ts`), so that step 2 overlaps with the add. A held claim that has waited gets an offer too.
 */

import { CallEffect } from "../values/call-effect.ts";
import { abortedBy } from "../requests/limit.ts";
import { waitInParts, waitPartOf, type WaitPart } from "../requests/long-wait.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { isOutage } from "../values/error.ts";
import { pause, thisMoment } from "../values/time.ts";
import { gaveBack, heldJobOf, withFreshLease } from "./handover.ts";
import type { HeldJob, TakingPort } from "./job-port.ts";
import { requestNext } from "./next-request.ts";
import type { JobOffer, JobOffers } from "./offers.ts";

interface Taking {
  /** The path of the queue. */
  readonly path: string;
  readonly ttlMs: number;
  readonly waitMs: number;
  /** Aborts when the caller aborts or the client is closed. */
  readonly signal: AbortSignal;
  /** A job is probably due, so the first claim needs no read. */
  readonly expectsJob?: boolean;
  /** The first claim is held. */
  readonly isHeld?: boolean;
  /** Set if the wait may end with an offer. */
  readonly offers?: JobOffers | undefined;
  /** Is called whenever the queue has no job to take. */
  readonly onNone?: () => void;
  /** Set if the call of the program takes many jobs. */
  readonly effect?: CallEffect;
}

/** The time between two claims, if the first has failed. */
const pollMs = 500;
/** After this number of claims in a row that get no job although one is due, the client pauses. */
const emptyClaimsMax = 8;
/** An abort waits for a held claim. So the wait is short. */
const heldMsMax = 250;
/** Without offers, a worker that freezes during a held claim may get a job. A node in the same process freezes with it. */
const heldMsWithoutOffers = 10;
/** The client counts the wait as a part of the lease. It takes at most this part, so that a job needs no renewal before it begins. */
const heldLeasePart = 1 / 6;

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
  claim(call, signal) {
    const onDoubt = (): void => {
      effect.mark();
      call.onDoubt?.();
    };
    return port.claim({ ...call, onDoubt }, signal);
  },
  writeUncut: (call) =>
    port.writeUncut(call).catch((error: unknown) => {
      effect.mark();
      throw error;
    }),
});

/** The reason for a claim. */
type DueSign = "due" | "held" | JobOffer | undefined;

function firstSign({ support }: TakingPort, { expectsJob, isHeld }: Taking): DueSign {
  if (expectsJob === true) return "due";
  return isHeld === true && !support.isRefused ? "held" : undefined;
}

async function takeInTime(port: TakingPort, taking: Taking): Promise<HeldJob | undefined> {
  const endMs = performance.now() + taking.waitMs;
  for (let sign = firstSign(port, taking); ;) {
    try {
      for (let claims = 0; claims < emptyClaimsMax; claims++) {
        if (sign === undefined || claims > 0) sign = await awaitDue(port, taking, waitPartOf(0));
        const job = sign && (await claim(port, taking, { sign, endMs }));
        if (job !== undefined) return job;
        taking.onNone?.();
        if (sign !== "due") break;
      }
      if (sign === "due" && performance.now() < endMs) await pause(pollMs, taking.signal);
    } catch (error) {
      // The wait lasts until a node serves again.
      if (!isOutage(error) || performance.now() >= endMs) throw error;
      await pause(pollMs, taking.signal);
    }
    const leftMs = endMs - performance.now();
    if (leftMs <= 0) return undefined;
    sign = await waitInParts(leftMs, (part) =>
      taking.offers?.isOn === true
        ? taking.offers.wait(taking, part)
        : awaitDue(port, taking, part),
    );
    if (sign === undefined) return undefined;
  }
}

/** Resolves to undefined if no job is due within this part of the wait. */
async function awaitDue(
  port: TakingPort,
  { path, signal }: Taking,
  part: WaitPart,
): Promise<DueSign> {
  const { isDue } = jsonOf(await port.wait({ path: `${path}/due`, ...part }, signal));
  if (typeof isDue !== "boolean") throw notOfNode();
  return isDue ? "due" : undefined;
}

interface JobClaim {
  readonly sign: DueSign;
  readonly endMs: number;
}

async function requestJob(
  port: TakingPort,
  { path, ttlMs, signal, onNone, offers }: Taking,
  { sign, endMs }: JobClaim,
): Promise<HeldJob | undefined> {
  const request = { path, ttlMs, finish: [], take: 1, send: port.claim, signal, endMs };
  if (typeof sign === "object")
    return offers?.accepted(requestNext(port, { ...request, offer: sign }));
  const ask = async (waitMs: number, offer?: JobOffer) => {
    const response = await requestNext(port, { ...request, waitMs, offer });
    if (response.waited) onNone?.();
    return response;
  };
  const heldMs = sign === "held" ? Math.min(heldMsMax, Math.floor(heldLeasePart * ttlMs)) : 0;
  if (heldMs > 0 && offers?.isOnForHeld === true)
    return offers.held(ask(heldMs, { key: port.newKey() }));
  try {
    const waitMs = port.isInProcess === true ? heldMs : Math.min(heldMs, heldMsWithoutOffers);
    if (!port.support.isRefused) return (await ask(waitMs)).jobs[0];
  } catch (error) {
    // A proxy may admit only the paths that it knows.
    if (isOutage(error) || !port.support.isForSome(error)) throw error;
  }
  const from = thisMoment();
  const { job } = jsonOf(await port.claim(jsonPost(`${path}/take`, { ttl: `${ttlMs}ms` }), signal));
  return job === null ? undefined : heldJobOf(job, { path, ttlMs, from });
}

async function claim(
  port: TakingPort,
  taking: Taking,
  terms: JobClaim,
): Promise<HeldJob | undefined> {
  const { signal } = taking;
  const throwIfAborted = (): void => {
    if (signal.aborted) throw abortedBy(signal);
  };
  throwIfAborted();
  const taken = await requestJob(port, taking, terms);
  if (taken === undefined) return undefined;
  const held = signal.aborted ? taken : await withFreshLease(port, taken);
  if (held === undefined || !signal.aborted) return held;
  if (!(await gaveBack(port, held))) return held;
  throwIfAborted();
  return undefined;
}
