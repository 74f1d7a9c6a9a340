/**
 * Lets one node at a time give a slow method its whole time, because that node is blocked meanwhile. Both keys expire:
 *
 *   KIND///slow/METHOD      the *claim*: "running", or "ended" for some time after a run was ended
 *   KIND///slow/METHOD/ID   the method was ended for this object, so no other node waits for it again
 */

import { withOutcome, callError } from "../../../client/objects/call-error.ts";
import { callsPrefix, commitPlan, type PlanClient } from "../../../client/objects/call-rows.ts";
import { isPassing, KvError } from "../../../client/values/error.ts";
import { delay } from "../../../server/base/delay.ts";
import type { Clock } from "../../../server/ports.ts";

/** Time for which a method that was ended stays under suspicion for its object. */
export const suspicionMs = 600_000;
/** A claim outlives its run by this time, because its node may lose the leadership meanwhile. */
const marginMs = 3_000;
const lookMs = 200;
const [running, ended] = ['"running"', '"ended"'];
const contentType = "application/json";

export interface SlowCall {
  readonly kind: string;
  readonly id: string;
  readonly method: string;
  readonly timeoutMs: number;
}

/** After another error of a claim, the call runs without one. A standby or a full disk takes no write, and the call may need none. */
export const isOutage = (error: unknown): boolean =>
  !KvError.is(error) || isPassing(error) || error.code === "aborted";

export interface Claim {
  /** Never rejects. */
  readonly release: (wasEnded: boolean) => Promise<void>;
}

/** The method was just ended for another object, so no call gets its whole time for `restMs`. */
export interface Rest {
  readonly restMs: number;
}

/** `ended`: the method was ended for this object. Rejects in an outage. */
export async function claimRun(
  { kv, clock }: { readonly kv: PlanClient; readonly clock: Clock },
  { kind, id, method, timeoutMs }: SlowCall,
): Promise<Claim | Rest | "ended"> {
  const key = `${callsPrefix(kind)}slow/${method}`;
  const ofObject = `${key}/${id}`;
  const release = async (revision: number, wasEnded: boolean): Promise<void> => {
    const mark = { op: "put", value: ended, contentType } as const;
    // So a method that loops for every object blocks a node for at most a third of the time.
    const marks = [
      { ...mark, key, ttl: 2 * timeoutMs },
      { ...mark, key: ofObject, ttl: suspicionMs },
    ];
    const plan = wasEnded
      ? { when: [], do: marks }
      : { when: [{ key, revision }], do: [{ op: "delete", key } as const] };
    // If that fails, the claim expires.
    await commitPlan(kv, plan).catch(() => null);
  };
  const endMs = clock.monotonicMs() + timeoutMs + 2 * marginMs;
  try {
    do {
      const claimed = await kv
        .txn()
        .when({ key, exists: false }, { key: ofObject, exists: false })
        .do({ op: "put", key, value: running, contentType, ttl: timeoutMs + marginMs })
        .otherwise({ op: "get", key }, { op: "get", key: ofObject })
        .commit();
      if (claimed.succeeded) return { release: (wasEnded) => release(claimed.revision, wasEnded) };
      if (claimed.results[1].entry !== undefined) return "ended";
      const { entry } = claimed.results[0];
      if (entry?.text() === ended) return { restMs: entry.ttlMs ?? lookMs };
      await delay(clock, lookMs);
    } while (clock.monotonicMs() < endMs);
  } catch (error) {
    return isOutage(error) ? withOutcome("not_applied")(error) : { release: async () => {} };
  }
  throw callError("overloaded", `other slow calls of ${kind}.${method} run; try again later`);
}
