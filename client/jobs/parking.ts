/**
 * A job that waits for its turn (`requests/last-attempts.ts`) is *parked*: the worker gives it back with a delay, and renews that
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
  // Without the feature `job-turns` the nodes do not count, so each earlier attempt of a suspect may have lost its lease.
  const { lostLeases = job.isSuspect === true ? job.attempt - 1 : 0 } = job;
  if (lostLeases === 0) return null;
  // Without that count no attempt can be waived, so the job must wait until an isolated attempt ends.
  if (job.attemptsLeft !== 0) return job.lostLeases === undefined ? "shared" : "spare";
  return lostLeases > 1 ? "alone" : "shared";
}

interface Parking {
  readonly kind: AttemptKind;
  /** Aborts when the worker takes no more jobs. */
  readonly stopping: AbortSignal;
}

/** Parks the job until its turn has come or the worker stops, and then makes it due. It never rejects. */
export async function park(
  port: JobPort,
  job: HeldJob,
  { kind, stopping }: Parking,
): Promise<void> {
  const { returns } = port.isolation.lastAttempts;
  const turn = port.isolation.lastAttempts.wait(kind);
  const over = AbortSignal.any([turn.signal, stopping]);
  const { path } = job;
  const ttlMs = Math.max(delayMsMin, job.ttlMs);
  // A job that is given back as a suspect counts as taken. Only nodes that do not count lost leases need that sign.
  const isSuspect = job.lostLeases === undefined;
  const returning = returnedToken(
    persistent(port, stopping),
    { ...job, isSuspect },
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
  turn.abort();
}
