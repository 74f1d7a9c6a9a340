/**
 * Waits until a queue has a job to take. It only reads, so a taker that waits writes nothing.
 *
 *   1. A *look* lists the first rows of each lane, and the rows of the pause and the rate limit.
 *   2. If one of these jobs is due, and no other taker of this node is claiming it, the caller tries to take a job.
 *   3. Otherwise the search sleeps until the first job is due. A watch wakes it for an earlier job, or if the gate changes.
 *      If the queue is at its limit of taken jobs, the search sleeps until a lease ends, or until a job moves.
 *
 * A due schedule counts as a due job, because the taker adds its occurrence (`schedules.ts`).
 */

import {
  dueInMsOf,
  dueKey,
  duePrefix,
  isInGroupLane,
  isWallLane,
  jobOfKey,
  partsOfToken,
  scheduleLane,
  tokenOfDueKey,
  type JobClocks,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import { isGateKey, type JobGate } from "../../state/jobs/job-gate.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import { clocksOf, recentClocks, type JobSurroundings } from "../../store/job-surroundings.ts";
import type { Taking } from "../../store/jobs.ts";
import type { Store } from "../../store/store.ts";
import type { WatchBatches } from "../../store/watching.ts";
import { fullUntilMs } from "./job-concurrency.ts";
import { gateIn, lanesOf, local } from "./queue-lanes.ts";
import { noteQueue } from "./queue-names.ts";

export interface Waiting extends Pick<Taking, "waitMs" | "gone"> {
  /** Is called whenever the queue has no job to take. */
  readonly onNone?: () => void;
}

/** Takers choose among this number of jobs that no other taker of this node is claiming. */
export const seenMax = 64;
/** If other takers are claiming all due jobs, the next look is at most this much later. */
const againMs = 1_000;
/** A search that waits for a wall time looks again after this time, because a clock may be corrected. */
const wallCheckMs = 10_000;
/** Takers that wake up in so many turns of the loop share a listing. */
const sharedTurns = 8;

type Look = Result<{
  readonly rows: readonly Row[];
  /** Whether the queue has further rows. */
  readonly more: boolean;
  readonly gate: JobGate;
  /** The end of the first lease, if the queue is at its limit of taken jobs. */
  readonly fullMs?: number;
  readonly revision: number;
}>;

/** The log time from which the job with this key is due. Infinity for other keys, and for a job that its group has yet to release. */
export function dueMsOf(queue: string, key: string, clocks: JobClocks): number {
  const parts = partsOfToken(tokenOfDueKey(queue, key));
  return parts === null || isInGroupLane(parts.lane)
    ? Infinity
    : clocks.logMs + dueInMsOf(parts, clocks);
}

/** A random whole number from 0 to before `count`. */
export const randomBelow = ({ random }: JobSurroundings, count: number): number =>
  (random.bytes(1)[0] ?? 0) % count;

export class JobSearch {
  /** The keys of jobs that this node is claiming for a taker. */
  readonly claiming = new Set<string>();
  readonly #store: Store;
  readonly #node: JobSurroundings;
  /** Looks that have not begun, by queue. */
  readonly #looks = new Map<string, Promise<Look>>();

  constructor(store: Store, node: JobSurroundings) {
    this.#store = store;
    this.#node = node;
  }

  /** Calls `use` with jobs that are due, until it returns something other than null. Null if the wait ends before. */
  async run<T>(
    queue: string,
    { waitMs, gone, onNone }: Waiting,
    use: (due: Row) => Promise<Result<T> | null>,
  ): Promise<Result<T> | null> {
    const { replica } = this.#node;
    noteQueue(replica, queue);
    let endMs: number | null = null;
    let wasSlower = false;
    /** The first due job of the look before the last call of `use`. */
    let firstKey: string | undefined;
    for (;;) {
      const look = await this.#look(queue);
      if (!look.ok) return notApplied(look);
      const clocks = await recentClocks(this.#store, this.#node);
      if ("ok" in clocks) return clocks;
      if (gone.aborted) return null;
      const nowMs = clocks.logMs;
      endMs ??= nowMs + waitMs;
      const { fullMs = 0 } = look;
      const openMs = Math.max(look.gate.openMs, fullMs);
      const takenMsOf = (key: string): number => Math.max(openMs, dueMsOf(queue, key, clocks));
      const allDue = look.rows.filter(({ key }) => takenMsOf(key) <= nowMs);
      const free = allDue.filter(({ key }) => !this.claiming.has(key));
      // Takers on other nodes begin with the oldest job too.
      const due = free[wasSlower ? randomBelow(this.#node, free.length) : 0];
      const first = allDue[0]?.key;
      // A step moves a job if the first one is due. If it has not, the time of this node is ahead of the log.
      const isEarly = first !== undefined && first === firstKey && replica.hasJobSteps;
      firstKey = due === undefined || isEarly ? undefined : first;
      if (due !== undefined && !isEarly) {
        const answer = await use(due);
        if (answer !== null) return answer;
        wasSlower = true;
        continue;
      }
      // Other takers of this node are claiming all listed jobs. The next listing is longer.
      if (allDue.length > 0 && allDue.length === look.rows.length && look.more && !isEarly)
        continue;
      onNone?.();
      if (nowMs >= endMs) return null;
      const isOnWall = ({ key }: Row): boolean => isWallLane(jobOfKey(key)?.lane ?? "");
      const latestMs = Math.min(endMs, look.rows.some(isOnWall) ? nowMs + wallCheckMs : Infinity);
      const untilMs = look.rows
        .map(({ key }) => takenMsOf(key))
        .reduce((least, ms) => Math.min(least, ms <= nowMs ? nowMs + againMs : ms), latestMs);
      const failure = await this.#sleep(
        queue,
        { since: look.revision, untilMs },
        { takenMsOf, isFull: fullMs > nowMs, gone },
      );
      if (failure !== null) return notApplied(failure);
    }
  }

  /** Takers that ask at the same time share one look. */
  #look(queue: string): Promise<Look> {
    const known = this.#looks.get(queue);
    if (known !== undefined) return known;
    const look = this.#lookSoon(queue);
    this.#looks.set(queue, look);
    return look;
  }

  async #lookSoon(queue: string): Promise<Look> {
    for (let turn = 0; turn < sharedTurns; turn++) await Promise.resolve();
    this.#looks.delete(queue);
    const limit = seenMax + this.claiming.size;
    const listed = await this.#store.list({ prefix: duePrefix(queue), limit });
    if (!listed.ok) return listed;
    const { logTime, hasJobOptions } = this.#node.replica;
    const isPlain = ({ key }: Row): boolean => !key.startsWith(dueKey(queue, "_"));
    const plain = { ...listed, rows: listed.rows.filter(isPlain) };
    // Usually the listing shows that the queue has nothing but the empty lane.
    const hasAll = !listed.more && plain.rows.length === listed.rows.length;
    if (hasAll || !hasJobOptions) return { ...plain, gate: gateIn(queue, [], logTime.ms) };
    const found = await lanesOf(this.#store, queue, { logMs: logTime.ms, ...local });
    if (!found.ok) return found;
    const others = await this.#firstRows(
      queue,
      found.hasSchedules ? [scheduleLane, ...found.lanes] : found.lanes,
    );
    if ("ok" in others) return others;
    const fullMs = await fullUntilMs(this.#node.replica, queue, found.gate.concurrency);
    if (typeof fullMs !== "number") return fullMs;
    return { ...plain, rows: [...others, ...plain.rows], gate: found.gate, fullMs };
  }

  /** The first rows of these lanes without the empty one, until a lane has a job to take. */
  async #firstRows(queue: string, lanes: readonly string[]): Promise<Row[] | Failure> {
    const rows: Row[] = [];
    for (const lane of lanes.filter((each) => each !== "")) {
      const limit = 1 + this.claiming.size;
      const listed = await this.#store.list({ prefix: dueKey(queue, lane), limit, ...local });
      if (!listed.ok) return listed;
      rows.push(...listed.rows);
      const clocks = clocksOf(this.#node);
      const isFree = ({ key }: Row): boolean =>
        !this.claiming.has(key) && dueMsOf(queue, key, clocks) <= clocks.logMs;
      if (lane !== scheduleLane && listed.rows.some(isFree)) break;
    }
    return rows;
  }

  /** Returns null when it is time to look again. */
  async #sleep(
    queue: string,
    first: Sleep,
    { gone, ...waking }: Waking & { readonly gone: AbortSignal },
  ): Promise<Failure | null> {
    for (let { since, untilMs } = first; ;) {
      const forMs = untilMs - this.#node.replica.logTime.ms;
      if (forMs <= 0 || gone.aborted) return null;
      const watch = await this.#store.watch({
        prefix: duePrefix(queue),
        since,
        forMs,
        signal: gone,
      });
      // Without the history, the jobs have to be read again.
      if (!watch.ok) return watch.code === "compacted" ? null : watch;
      const heard = await earlierIn(watch.batches, untilMs, waking);
      if (heard === null || "ok" in heard) return heard;
      ({ since, untilMs } = heard);
    }
  }
}

interface Waking {
  /** The log time from which the job with a key may be taken. */
  readonly takenMsOf: (key: string) => number;
  /** The queue is at its limit of taken jobs, so a deleted key may free a place. */
  readonly isFull: boolean;
}

interface Sleep {
  /** The revision at which the known jobs were read. */
  readonly since: number;
  readonly untilMs: number;
}

/** The sleep until the first job that may be taken before `untilMs`. Null if the gate changes, or if the watch ends without such a job. */
async function earlierIn(
  batches: WatchBatches,
  untilMs: number,
  { takenMsOf, isFull }: Waking,
): Promise<Sleep | Failure | null> {
  for await (const batch of batches) {
    for (const event of batch) {
      if (event.type === "over") return event.failure;
      if ("key" in event && isGateKey(event.key)) return null;
      if (isFull && "key" in event && event.type !== "put") return null;
      if (event.type !== "put" || takenMsOf(event.key) >= untilMs) continue;
      // Other jobs may have the same revision, so the next watch begins before it.
      return { untilMs: takenMsOf(event.key), since: event.revision - 1 };
    }
  }
  return null;
}
