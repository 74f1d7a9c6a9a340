/**
 * Limits the number, the size and the rate of the reports of one token for backups, because that token must not fill the
 * disks. Each node counts only its own requests in flight, so concurrent requests to several nodes can each use the free places.
 */

import { reportBytesMax, reportRowsPrefix, reportsMax } from "../domains/standby/stored-reports.ts";
import { queuePrefix } from "../state/rows/hidden-rows.ts";
import { archiveElections } from "../store/archive.ts";
import { badRequest, conflict, notApplied, type Failure } from "../store/failure.ts";
import type { Store } from "../store/store.ts";
import type { OwnedSessions } from "./owned-sessions.ts";

const periodMs = 10_000;
/** Enough for one report a second from each archiver. */
const writesMax = (reportsMax * periodMs) / 1_000;

const tooMany = conflict(
  `the cluster has the reports of ${reportsMax} archives, which is the maximum; use kv archive forget`,
);
const tooLarge = notApplied(
  badRequest(`the report of an archive is too large; use at most ${reportBytesMax} bytes`, "value"),
);
const cannotWait = notApplied(
  badRequest("a token for backups cannot wait in an election; leave out `wait`", "wait"),
);
const tooOften: Failure = {
  ok: false,
  code: "overloaded",
  detail: `a token for backups may report ${writesMax} times in ${periodMs / 1_000} s; try again later`,
  outcome: "not_applied",
};

interface ReportLimitOptions {
  readonly store: Pick<Store, "list">;
  readonly nowMs: () => number;
  /** Whether the token may write this election only because of its right for backups. */
  readonly isLimited: (name: string) => boolean;
}

export function withReportLimits(
  sessions: OwnedSessions,
  { store, nowMs, isLimited }: ReportLimitOptions,
): OwnedSessions {
  let period = { untilMs: -Infinity, writes: 0 };
  /** The requests in flight that may store a report. */
  const entering = new Set<{ readonly name: string }>();

  /** Counts a write. Returns null if it may be made. */
  function admit(name: string, bytes = 0): Failure | null {
    if (!isLimited(name)) return null;
    if (bytes > reportBytesMax) return tooLarge;
    if (period.untilMs <= nowMs()) period = { untilMs: nowMs() + periodMs, writes: 0 };
    return period.writes++ < writesMax ? null : tooOften;
  }

  /** The report with this name does not count, so a retry gets the result of its first attempt. */
  async function lackOfRoom(name: string, inFlight: readonly string[]): Promise<Failure | null> {
    const prefix = reportRowsPrefix(archiveElections);
    const listed = await store.list({ prefix, limit: reportsMax + 1, keysOnly: true });
    if (!listed.ok) return notApplied(listed);
    const rowsOf = (report: string): number =>
      listed.rows.filter(({ key }) => key.startsWith(queuePrefix(`election/${report}`))).length;
    // A request that is still in flight may have stored its report already.
    const unstored = inFlight.filter((other) => rowsOf(other) === 0);
    return listed.rows.length - rowsOf(name) + unstored.length < reportsMax ? null : tooMany;
  }

  return {
    ...sessions,
    async enter(queue, asked, options) {
      if (!isLimited(queue.name)) return sessions.enter(queue, asked, options);
      const failure = asked.waitMs > 0 ? cannotWait : admit(queue.name, asked.value.length);
      if (failure !== null) return failure;
      const inFlight = Array.from(entering, ({ name }) => name);
      const request = { name: queue.name };
      entering.add(request);
      try {
        return (
          (await lackOfRoom(queue.name, inFlight)) ?? (await sessions.enter(queue, asked, options))
        );
      } finally {
        entering.delete(request);
      }
    },
    leave: async (queue, token, options) =>
      admit(queue.name) ?? sessions.leave(queue, token, options),
    proclaim: async (name, about, options) =>
      admit(name, about.value.length) ?? sessions.proclaim(name, about, options),
  };
}
