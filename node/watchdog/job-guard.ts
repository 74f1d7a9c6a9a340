/** Confines a job that blocks its node: the workers in the other nodes give it back without a run. */

import type { GuardedJob, JobGuard } from "../../client/requests/local-workers.ts";
import { delay } from "../../server/base/delay.ts";
import type { Clock } from "../../server/ports.ts";
import { noticeMs } from "../../server/protocol/block-notice.ts";
import { partsOfToken } from "../../server/domains/jobs/state/job-rows.ts";
import type { BlockedNodes } from "./blocked-nodes.ts";
import type { Watchdog } from "./watchdog.ts";

/** A job that has blocked a node for this time loses an attempt with each lease. So it has failed before it can block another node. */
const guiltyMs = 60_000;

export interface JobGuardOptions {
  readonly watchdog: Pick<Watchdog, "job" | "start">;
  readonly blocked: Pick<BlockedNodes, "notices">;
  readonly clock: Clock;
}

const labelOf = ({ queue, token }: GuardedJob): string =>
  `the job ${partsOfToken(token)?.id} of the queue ${JSON.stringify(queue)}`;

export function jobGuard({ watchdog, blocked, clock }: JobGuardOptions): JobGuard {
  /** A node that has just started needs this time to get the notices of all blocked nodes. */
  let informedMs: number | undefined;
  return {
    start() {
      informedMs ??= clock.monotonicMs() + 2 * noticeMs;
      return watchdog.start();
    },
    async verdictOn(job) {
      const waitMs = (informedMs ?? 0) - clock.monotonicMs();
      if (waitMs > 0) await delay(clock, waitMs);
      const label = labelOf(job);
      const notice = blocked.notices.find(
        ({ labels, cause }) => cause === "unlisted" || labels.includes(label),
      );
      if (notice === undefined) return "free";
      return notice.cause === "known" && notice.blockedMs >= guiltyMs ? "guilty" : "confined";
    },
    run: (job, handler) => watchdog.job(labelOf(job), handler),
  };
}
