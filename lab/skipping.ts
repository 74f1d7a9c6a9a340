/**
 * `lab.skip`: a sleep that leaves out the time in which nothing happens. An idle cluster still sends heartbeats, and
 * a day of them takes minutes to simulate. So the time *leaps* to just before the next *due time*, and runs as usual from there:
 *
 *   ──work──calm──┤ leap ├──lead──●──work──calm──┤ leap ├──lead──●
 *                               alarm                         the end
 *
 *   1. Wait for *calm*: no replica applies an entry, and nothing reaches the story.
 *   2. Find the next due time: in the rows of the replicas (`due-times.ts`), among the timers of the story, or the end of a pause.
 *   3. Leap. All clocks move together, except for the ticks of Raft, so no leader is lost (`world/time.ts`).
 *   4. During the *lead*, the timers that the leap has passed fire once. Runners look at their calls, waiting requests
 *      are repeated, and clients renew their leases.
 *
 * The due times are read anew before each leap, so they include those that the last one has set.
 *
 * While the cluster has *trouble*, a calm may be the wait for a timeout. Then the skip allows more time before and after each due time.
 */

import { dueTimesIn, type DueTime } from "./due-times.ts";
import type { SimulatedGlobals } from "./simulated-globals.ts";
import type { StoryCluster } from "./story-cluster.ts";
import { wakeMs } from "./world/time.ts";

const calmMs = 100;
/** The client library has time for a request after its timers have fired. */
const leadMs = wakeMs.library + 200;
/** Long enough for an election, for a runner to stand in, and for a call to time out. */
const troubleMs = 15_000;
/** The client library pauses at most this long before a retry. */
const retryMs = 2_000;
/** A job that is due for longer has no worker. */
const takeMs = 500;
/** A longer lease is approached by halves, so that its client renews it about as early as without a skip. */
const shortLeaseMs = 4_000;

export class Skipping {
  readonly #cluster: StoryCluster;
  readonly #globals: Pick<SimulatedGlobals, "libraryWaitsUntilMs">;
  /** Calls of `skip` that have not returned. */
  #open = 0;
  #isLooking = false;
  /** The value of `#countWork` at the last look. */
  #work = -1;
  /** The last due time, or the beginning of the trouble if that is later. */
  #eventMs = 0;
  #hadTrouble = false;

  constructor(cluster: StoryCluster, globals: Pick<SimulatedGlobals, "libraryWaitsUntilMs">) {
    this.#cluster = cluster;
    this.#globals = globals;
  }

  /** Leaps until `sleep` resolves. It must wait for a timer of the story, which no leap passes. */
  async during(sleep: Promise<void>): Promise<void> {
    this.#open++;
    this.#eventMs = this.#cluster.waits.time.nowMs;
    if (!this.#isLooking) this.#lookAfter(0);
    await sleep;
    this.#open--;
  }

  #lookAfter(ms: number): void {
    this.#isLooking = true;
    this.#cluster.waits.time.after(ms, () => {
      this.#isLooking = false;
      if (this.#open > 0) this.#lookAfter(this.#look());
    });
  }

  /** Leaps if it may. Returns the time until the next look. */
  #look(): number {
    const { time } = this.#cluster.waits;
    const workBefore = this.#work;
    this.#work = this.#countWork();
    if (this.#work !== workBefore) return calmMs;
    const { untilMs, isOverdue } = this.#nextDue();
    const hasTrouble = isOverdue || this.#hasTrouble();
    if (hasTrouble && !this.#hadTrouble) this.#eventMs = time.nowMs;
    this.#hadTrouble = hasTrouble;
    const eventMs = Math.max(this.#eventMs, time.lastOfStoryMs);
    if (hasTrouble && time.nowMs < eventMs + troubleMs) return calmMs;
    const dueMs = time.nowMs + untilMs;
    const leapMs = Math.floor(untilMs - (hasTrouble ? troubleMs : leadMs));
    if (leapMs > 0) time.leap(leapMs);
    this.#eventMs = dueMs;
    this.#work = -1;
    return dueMs - time.nowMs;
  }

  /** The running replicas of all nodes. */
  *#replicas() {
    for (const machine of this.#cluster.machines) {
      for (const [group, { replica, files }] of machine.life?.host.replicas ?? [])
        if (replica !== null) yield { machine, group, replica, state: files.machine };
    }
  }

  /** A number that changes with each applied entry, and with each event of the story. */
  #countWork(): number {
    let work = this.#cluster.waits.events;
    for (const { replica } of this.#replicas()) work += replica.appliedIndex;
    return work;
  }

  /** A node that is down is no trouble by itself, because it rejects connections at once. */
  #hasTrouble(): boolean {
    const { machines, network, waits } = this.#cluster;
    if (network.hasCut || machines.some(({ hasFault }) => hasFault)) return true;
    if (this.#globals.libraryWaitsUntilMs < waits.time.nowMs + retryMs) return true;
    const replicas = [...this.#replicas()];
    const leaders = replicas.filter(({ replica }) => replica.leadership.role === "leader");
    const indexes = new Map(leaders.map(({ group, replica }) => [group, replica.appliedIndex]));
    return replicas.some(({ group, replica }) => replica.appliedIndex !== indexes.get(group));
  }

  /** `untilMs` is the time until the next stop. `isOverdue` says whether a key or a call still waits after its time. */
  #nextDue(): { readonly untilMs: number; readonly isOverdue: boolean } {
    const { machines, waits } = this.#cluster;
    const { nowMs, nextOfStoryMs } = waits.time;
    const pauseEnds = machines.map(({ busyUntilMs }) => busyUntilMs).filter((ms) => ms > nowMs);
    let untilMs = Math.min(nextOfStoryMs, ...pauseEnds) - nowMs;
    let isOverdue = false;
    for (const { machine, replica, state } of this.#replicas()) {
      const wallMs = replica.conditions.agreedWallMs(machine.clock.wallMs);
      const clocks = { wallMs, logTimeMs: replica.logTime.ms };
      for (const due of dueTimesIn(state.rows, clocks)) {
        untilMs = Math.min(untilMs, stopFor(due));
        isOverdue ||= due.inMs < 0 && due.of !== "job" && due.of !== "takenJob";
      }
    }
    return { untilMs, isOverdue };
  }
}

/** The time until a skip has to stop for this due time. Infinity if that time has passed. */
function stopFor({ inMs, of }: DueTime): number {
  if (inMs < -takeMs) return Infinity;
  const isRenewable = of === "lease" || of === "takenJob";
  return isRenewable && inMs > shortLeaseMs ? inMs / 2 : Math.max(0, inMs);
}
