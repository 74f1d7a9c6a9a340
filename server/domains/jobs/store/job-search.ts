/**
 * Waits until a queue has a job to take. It only reads, so a taker that waits writes nothing.
 *
 *   1. A *look* lists the first rows of each lane, and the rows of the pause and the rate limit.
 *   2. If more jobs are due than this node has takes in flight, the caller tries to take a job. If these takes are enough
 *      for the due jobs, the search waits for them, and looks again. So one job causes one write on a node.
 *   3. If no job is due, the search joins the line of its queue (`search-line.ts`). So one job wakes one worker on a node.
 *   4. The first search of the line sleeps until the first job is due. The news of the queue wake it for an
 *      earlier job. A watch wakes it if the gate changes, and for jobs that are keys.
 *      If the queue is at its limit of taken jobs, the search sleeps until a lease ends, or until a job moves.
 *
 * A due schedule counts as a due job, because the taker adds its occurrence (`schedules.ts`).
 */

import { defaultLimits } from "../../../limits.ts";
import {
  dueInMsOf,
  dueKey,
  duePrefix,
  isInJobGroupLane,
  isWallLane,
  jobOfKey,
  partsOfToken,
  scheduleLane,
  tokenOfDueKey,
  type JobClocks,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { isGateKey, type JobGate } from "../state/job-gate.ts";
import { notApplied, type Failure, type Result } from "../../../store/failure.ts";
import { clocksOf, recentClocks, type JobSurroundings } from "./job-surroundings.ts";
import type { Taking } from "./job-port.ts";
import type { Store } from "../../../store/store.ts";
import type { WatchBatches } from "../../../store/watching.ts";
import { Interruption } from "./interruption.ts";
import { fullUntilMs } from "./job-concurrency.ts";
import { QueueBell } from "./queue-bell.ts";
import { gateIn, lanesOf, local } from "./queue-lanes.ts";
import { noteQueue } from "./queue-names.ts";
import { LinePlace } from "./search-line.ts";

export interface Waiting extends Pick<Taking, "waitMs" | "gone"> {
  /** Is called whenever the queue has no job to take. */
  readonly onNone?: () => void;
  /** The search is for a held claim. These have a line of their own, because they get a job sooner than a worker that must be told. */
  readonly isHeld?: boolean;
  /** Is called if this node has just proposed a job for this search (`job-offers.ts`). The caller must end the search. */
  readonly onJob?: (() => void) | undefined;
}

/** The state of one search for a job. */
interface SearchState {
  readonly bell: QueueBell;
  /** Null until the search has to wait. */
  place: LinePlace | null;
}

/** A look lists this number of rows more than its takers need, so that it sees all rows of a short queue. */
const spareRows = 8;
/** If the spare rows are due too, further jobs may be. Then this many searches wake for each listed job, and share the next look. */
const burstFactor = 4;
/** If a due job cannot be taken yet, the next look is at most this much later. */
const againMs = 1_000;
/** A search that waits for a wall time looks again after this time, because a clock may be corrected. */
const wallCheckMs = 10_000;
/** Takers that wake up within this number of microtasks share a listing. */
const sharedMicrotasks = 8;

type Look = Result<{
  readonly rows: readonly Row[];
  readonly gate: JobGate;
  /** The end of the first lease, if the queue is at its limit of taken jobs. */
  readonly fullMs?: number;
  readonly revision: number;
}>;

/** The log time from which the job with this key is due. Infinity for other keys, and for a job that its group has yet to release. */
function dueMsOf(queue: string, key: string, clocks: JobClocks): number {
  const parts = partsOfToken(tokenOfDueKey(queue, key));
  return parts === null || isInJobGroupLane(parts.lane)
    ? Infinity
    : clocks.logMs + dueInMsOf(parts, clocks);
}

interface SharedLook {
  readonly look: Promise<Look>;
  /** The number of due jobs that its searches can use, or must pass over. */
  jobs: number;
}

export class JobSearch {
  readonly #store: Store;
  readonly #node: JobSurroundings;
  /** Looks that have not begun, by queue. */
  readonly #looks = new Map<string, SharedLook>();
  /** The takes in flight, by queue. No set is empty. */
  readonly #takes = new Map<string, Set<Promise<unknown>>>();

  constructor(store: Store, node: JobSurroundings) {
    this.#store = store;
    this.#node = node;
  }

  /** Other searches leave one due job to `take` until it has ended. */
  async countTaker<T>(queue: string, take: Promise<T>): Promise<T> {
    const takes = this.#takes.get(queue) ?? new Set();
    this.#takes.set(queue, takes.add(take));
    try {
      return await take;
    } finally {
      takes.delete(take);
      if (takes.size === 0) this.#takes.delete(queue);
    }
  }

  /** Calls `use` whenever a job is due, until it returns something other than null. Null if the wait ends before. */
  async run<T>(
    queue: string,
    waiting: Waiting,
    use: () => Promise<Result<T> | null>,
  ): Promise<Result<T> | null> {
    noteQueue(this.#node.replica, queue);
    const state: SearchState = { bell: new QueueBell(), place: null };
    try {
      return await this.#run(queue, { ...waiting, state }, use);
    } finally {
      state.bell.close();
      state.place?.leave();
    }
  }

  async #run<T>(
    queue: string,
    waiting: Waiting & { readonly state: SearchState },
    use: () => Promise<Result<T> | null>,
  ): Promise<Result<T> | null> {
    const { waitMs, gone, onNone, onJob = null, isHeld = false, state } = waiting;
    const { bell } = state;
    let endMs: number | null = null;
    let hasYielded = false;
    /** The first due job of the look before the last call of `use`. */
    let firstKey: string | undefined;
    for (;;) {
      if (state.place !== null) state.place.onJob = null;
      bell.reset(this.#node.replica, queue);
      const look = await this.#look(queue, state.place?.reservedCount ?? 0);
      if (!look.ok) return notApplied(look);
      const clocks = await recentClocks(this.#store, this.#node);
      if ("ok" in clocks) return clocks;
      if (gone.aborted) return null;
      const nowMs = clocks.logMs;
      endMs ??= nowMs + waitMs;
      const { fullMs = 0 } = look;
      const openMs = Math.max(look.gate.openMs, fullMs);
      const takenMsOf = (key: string): number => Math.max(openMs, dueMsOf(queue, key, clocks));
      const allDue = look.rows.map(({ key }) => key).filter((key) => takenMsOf(key) <= nowMs);
      // The last look of a wait reports every job.
      const place = nowMs < endMs ? state.place : null;
      place?.keepReservations(allDue);
      const allowed = allDue.slice(
        0,
        Math.min(look.gate.room || 1, look.gate.concurrency ?? Infinity),
      );
      const reservedMsOf = (key: string): number => place?.reservedUntilMs(key) ?? 0;
      const free = allowed.filter((key) => reservedMsOf(key) <= nowMs);
      const [first] = free;
      // A step moves a job if the first one is due. If it has not, the time of this node is ahead of the log.
      const isEarly = first === firstKey;
      firstKey = undefined;
      if (first !== undefined && !isEarly) {
        const takes = this.#takes.get(queue) ?? new Set();
        // A take may have its job already. So a search that is out of time yields only once, and then tries too.
        if (takes.size >= allDue.length && (!hasYielded || nowMs < endMs)) {
          hasYielded = true;
          await Promise.allSettled(takes);
          continue;
        }
        firstKey = first;
        place?.reserve(first, nowMs);
        place?.wakeOthers(free.length > spareRows ? burstFactor * free.length : free.length - 1);
        const answer = await use();
        if (answer !== null || gone.aborted) return answer;
        continue;
      }
      onNone?.();
      if (nowMs >= endMs) return null;
      state.place ??= new LinePlace(this.#node.replica, isHeld ? `${queue}\0held` : queue);
      state.place.onJob = onJob;
      const { isPaused, limit, concurrency } = look.gate;
      state.place.isOpen = !isPaused && (limit ?? concurrency) === null && allDue.length === 0;
      if (!state.place.isFirst) {
        bell.close();
        const failure = await this.#park(queue, state.place, {
          since: look.revision,
          forMs: endMs - nowMs,
          gone,
        });
        if (failure !== null) return notApplied(failure);
        continue;
      }
      const isOnWall = ({ key }: Row): boolean => isWallLane(jobOfKey(key)?.lane ?? "");
      const latestMs = Math.min(endMs, look.rows.some(isOnWall) ? nowMs + wallCheckMs : Infinity);
      const untilMs = look.rows
        .map(({ key }) => Math.max(takenMsOf(key), reservedMsOf(key)))
        .reduce((least, ms) => Math.min(least, ms <= nowMs ? nowMs + againMs : ms), latestMs);
      const awaitsMove = fullMs > nowMs || free.length < allowed.length;
      const rungMs = (): number =>
        awaitsMove && bell.hasMoved ? 0 : Math.max(openMs, bell.dueMs(clocks));
      const failure = await this.#sleep(
        queue,
        { since: look.revision, untilMs },
        { takenMsOf, awaitsMove, gone, bell, rungMs },
      );
      if (failure !== null) return notApplied(failure);
    }
  }

  /** Takers that ask at the same time share one look. It also lists `reserved` further jobs. */
  #look(queue: string, reserved: number): Promise<Look> {
    const shared = this.#looks.get(queue) ?? { look: this.#lookSoon(queue), jobs: reserved };
    this.#looks.set(queue, shared);
    shared.jobs++;
    return shared.look;
  }

  async #lookSoon(queue: string): Promise<Look> {
    for (let microtask = 0; microtask < sharedMicrotasks; microtask++) await Promise.resolve();
    const takers = (this.#looks.get(queue)?.jobs ?? 1) + (this.#takes.get(queue)?.size ?? 0);
    this.#looks.delete(queue);
    const wanted = Math.min(takers, defaultLimits.listRowsMax - spareRows);
    const listed = await this.#store.list({ prefix: duePrefix(queue), limit: wanted + spareRows });
    if (!listed.ok) return listed;
    const { logTime } = this.#node.replica;
    const isPlain = ({ key }: Row): boolean => !key.startsWith(dueKey(queue, "_"));
    const plain = { ...listed, rows: listed.rows.filter(isPlain) };
    // Usually the listing shows that the queue has nothing but the empty lane.
    const hasAll = !listed.more && plain.rows.length === listed.rows.length;
    if (hasAll) return { ...plain, gate: gateIn(queue, [], logTime.ms) };
    const found = await lanesOf(this.#store, queue, { logMs: logTime.ms, ...local });
    if (!found.ok) return found;
    const others = await this.#firstRows(
      queue,
      found.hasSchedules ? [scheduleLane, ...found.lanes] : found.lanes,
      wanted + spareRows,
    );
    if ("ok" in others) return others;
    const fullMs = await fullUntilMs(this.#node.replica, queue, found.gate.concurrency);
    if (typeof fullMs !== "number") return fullMs;
    return { ...plain, rows: [...others, ...plain.rows], gate: found.gate, fullMs };
  }

  /** The first rows of these lanes without the empty one, until `limit` jobs are due. */
  async #firstRows(
    queue: string,
    lanes: readonly string[],
    limit: number,
  ): Promise<Row[] | Failure> {
    const rows: Row[] = [];
    let dueCount = 0;
    for (const lane of lanes.filter((each) => each !== "")) {
      const listed = await this.#store.list({ prefix: dueKey(queue, lane), limit, ...local });
      if (!listed.ok) return listed;
      rows.push(...listed.rows);
      if (lane === scheduleLane) continue;
      const clocks = clocksOf(this.#node);
      dueCount += listed.rows.filter(
        ({ key }) => dueMsOf(queue, key, clocks) <= clocks.logMs,
      ).length;
      if (dueCount >= limit) break;
    }
    return rows;
  }

  /** Returns null when it is time to look again. The watch has no events, but it ends with the access of the caller and with the node. */
  async #park(
    queue: string,
    place: LinePlace,
    {
      gone,
      ...asked
    }: { readonly since: number; readonly forMs: number; readonly gone: AbortSignal },
  ): Promise<Failure | null> {
    const woken = new Interruption(gone);
    place.onWake = () => woken.interrupt();
    try {
      const watch = await this.#store.watch({
        ...asked,
        key: duePrefix(queue),
        signal: woken.signal,
      });
      if (!watch.ok) return watch.code === "compacted" ? null : watch;
      for await (const batch of watch.batches)
        for (const event of batch) if (event.type === "over") return event.failure;
      return null;
    } finally {
      place.onWake = null;
      woken.close();
    }
  }

  /** Returns null when it is time to look again. */
  async #sleep(
    queue: string,
    first: Sleep,
    { gone, bell, rungMs, ...waking }: Waking & Ringing,
  ): Promise<Failure | null> {
    for (let { since, untilMs } = first; ;) {
      untilMs = Math.min(untilMs, rungMs());
      const forMs = untilMs - this.#node.replica.logTime.ms;
      if (forMs <= 0 || gone.aborted) return null;
      const rung = new Interruption(gone);
      bell.onNews = () => void (rungMs() < untilMs && rung.interrupt());
      try {
        const asked = { prefix: duePrefix(queue), since, forMs, signal: rung.signal };
        const watch = await this.#store.watch(asked);
        // Without the history, the jobs have to be read again.
        if (!watch.ok) return watch.code === "compacted" ? null : watch;
        const heard = await earlierIn(watch.batches, untilMs, waking);
        if (heard === null ? !rung.isInterrupted : "ok" in heard) return heard as Failure | null;
        if (heard !== null) ({ since, untilMs } = heard as Sleep);
      } finally {
        bell.onNews = null;
        rung.close();
      }
    }
  }
}

interface Ringing {
  readonly gone: AbortSignal;
  readonly bell: QueueBell;
  /** The log time from which a job in the news may be taken. */
  readonly rungMs: () => number;
}

interface Waking {
  /** The log time from which the job with a key may be taken. */
  readonly takenMsOf: (key: string) => number;
  /** The queue is at its limit of taken jobs, or has a reserved job. So a job that moves may let another job be taken. */
  readonly awaitsMove: boolean;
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
  { takenMsOf, awaitsMove }: Waking,
): Promise<Sleep | Failure | null> {
  for await (const batch of batches) {
    for (const event of batch) {
      if (event.type === "over") return event.failure;
      if ("key" in event && isGateKey(event.key)) return null;
      if (awaitsMove && "key" in event && event.type !== "put") return null;
      if (event.type !== "put" || takenMsOf(event.key) >= untilMs) continue;
      // Other jobs may have the same revision, so the next watch begins before it.
      return { untilMs: takenMsOf(event.key), since: event.revision - 1 };
    }
  }
  return null;
}
