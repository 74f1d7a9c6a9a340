/** Takes a job through the client, which waits as long as it is asked to, and gives a job back after an abort. */

import type { Client } from "../../client/client.ts";
import { takeJob, type TakingPort } from "../../client/jobs/taking.ts";
import { timingOf } from "../../client/requests/request-parts.ts";
import { answered } from "../../node/outbound/answers.ts";
import { pathOfJobs } from "../../server/store/format/key-path.ts";
import type { Taking } from "../../server/store/jobs.ts";

export function takeRemoteJob(kv: Client, queue: string, { leaseMs, waitMs, gone }: Taking) {
  // Two nodes that are asked at a time could both give a job.
  const alone = { isExclusive: true, isUncut: true };
  const port: TakingPort = {
    claim: (call, signal) => kv.request({ ...call, ...alone }, { idempotencyKey: false, signal }),
    wait: (call, signal) =>
      kv.request({ method: "GET", ...call, timing: timingOf(call.path, {}, true) }, { signal }),
    writeUncut: (call) => kv.request({ ...call, ...alone }),
    warn: console.warn,
  };
  return answered(async () => {
    const held = await takeJob(port, {
      path: pathOfJobs(queue),
      ttlMs: leaseMs,
      waitMs,
      signal: gone,
    });
    if (held === undefined) return { job: null };
    const { token, attempt, value, contentType = null } = held;
    return { job: { token, attempt, value: { value, contentType } } };
  });
}
