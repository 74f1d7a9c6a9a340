/**
 * A job that waits for its permit (`requests/last-attempts.ts`) is *parked*: the worker gives it back with a delay, and renews that
 * delay like a lease. So the job has no place, no worker takes it again and again, and it keeps its attempt if the process dies.
 */

import type { AttemptKind } from "../requests/last-attempts.ts";
import { pause } from "../values/time.ts";
import { persistent, returnedToken } from "./handover.ts";
import { renewedToken } from "./job-token.ts";
import type { HeldJob, JobPort } from "./job-port.ts";

const delayMsMin = 2_000;

/** Null if the job has lost no lease. */
export function attemptKindOf(job: HeldJob): AttemptKind | null {
  const { lostLeases = 0, attemptsLeft, hasClearedLeases } = job;
  if (lostLeases === 0) return hasClearedLeases === true ? "spare" : null;
  if (attemptsLeft !== 0) return "spare";
  return lostLeases > 1 ? "alone" : "shared";
}

interface Parking {
  readonly kind: AttemptKind;
  /** Aborts when the worker takes no more jobs. */
  readonly stopping: AbortSignal;
}

/** Parks the job until it gets its permit or the worker stops, and then makes it due. It never rejects. */
export async function park(
  port: JobPort,
  job: HeldJob,
  { kind, stopping }: Parking,
): Promise<void> {
  const { returns } = port.isolation.lastAttempts;
  const permit = port.isolation.lastAttempts.wait(kind);
  const over = AbortSignal.any([permit.signal, stopping]);
  const { path } = job;
  const ttlMs = Math.max(delayMsMin, job.ttlMs);
  // A job that is given back as a suspect counts as taken.
  const returning = returnedToken(
    persistent(port, stopping),
    { ...job, isSuspect: false },
    { delay: `${ttlMs}ms` },
  );
  returns.add(returning);
  let token = await returning;
  returns.delete(returning);
  try {
    for (let isCalled = false; typeof token === "string" && !isCalled;) {
      await pause(ttlMs / 3, over);
      isCalled = over.aborted;
      token = await renewedToken(port.writeUncut, { path, token, ttlMs: isCalled ? 1 : ttlMs });
    }
  } catch {
    // The job was cancelled or taken, or it is due after its delay.
  }
  permit.abort();
}
