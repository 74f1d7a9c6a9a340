/**
 * Compares the earliest deadlines of a replica with the present, outside the state machine. A follower only estimates the
 * present. So this decides when to propose `expire`, and never whether a row exists.
 */

import { isOverdue, msSince, type Moment } from "../../state/commands/dates.ts";
import { areDatesHeld } from "../../state/keys/expire.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface ExpiryState {
  /** The age of the oldest overdue deadline. 0 if no row is overdue. */
  readonly lateMs: number;
  /** `none`: no row has a date, and there is no hold. `held`: see `heldDatesKey`. `waiting`: the time of day is unknown. */
  readonly dates: "none" | "running" | "held" | "waiting";
}

/** The earliest `expiresMs` of each kind, in the state at `appliedIndex`. */
interface Earliest {
  readonly appliedIndex: number;
  readonly ttlMs: number | null;
  /** Null also while the dates are held. */
  readonly dateMs: number | null;
  readonly isHeld: boolean;
}

export type DeadlineClockOptions = Pick<
  ReplicaParts,
  "conditions" | "logTime" | "machine" | "raft"
>;

export class DeadlineClock {
  readonly #options: DeadlineClockOptions;
  #earliest: Earliest = { appliedIndex: -1, ttlMs: null, dateMs: null, isHeld: false };
  #term = -1;

  constructor(options: DeadlineClockOptions) {
    this.#options = options;
  }

  /** Reads the earliest deadlines if the state has changed. It throws if the state is damaged. No other member reads data. */
  update(): void {
    const { machine } = this.#options;
    const { appliedIndex, appliedTerm } = machine.applied;
    if (appliedIndex === this.#earliest.appliedIndex) return;
    const { nextDeadlineMs: ttlMs, nextDateMs } = machine;
    // A hold begins before the first term of a restored or promoted group. Without dated rows, one look in each term finds it.
    const mayBeHeld = nextDateMs !== null || this.#earliest.isHeld || appliedTerm !== this.#term;
    this.#term = appliedTerm;
    const isHeld = mayBeHeld && machine.readRows(areDatesHeld);
    this.#earliest = { appliedIndex, ttlMs, dateMs: isHeld ? null : nextDateMs, isHeld };
  }

  get now(): Moment {
    const { conditions, logTime, machine, raft } = this.#options;
    const { role } = raft;
    const leastMs = role.kind === "leader" ? role.logTimeMs : machine.applied.appliedTimeMs;
    return { timeMs: logTime.nowMs(leastMs), wallMs: conditions.timeOfDayMs() ?? undefined };
  }

  get hasDeadlines(): boolean {
    return this.#earliest.ttlMs !== null || this.#earliest.dateMs !== null;
  }

  /** The time since the earliest deadline. It is negative before that deadline. */
  get sinceFirstMs(): number {
    if (!this.hasDeadlines) return -Infinity;
    const { now } = this;
    const since = (ms: number | null): number => (ms === null ? -Infinity : msSince(ms, now));
    return Math.max(since(this.#earliest.ttlMs), since(this.#earliest.dateMs));
  }

  get hasOverdueDate(): boolean {
    const { dateMs } = this.#earliest;
    return dateMs !== null && isOverdue(dateMs, this.now);
  }

  /** The best estimate of the time of day, if a date has passed by it and is not held. Throws if the state is damaged. */
  overdueWallMs(ownWallMs: number): number | undefined {
    this.update();
    const { dateMs } = this.#earliest;
    if (dateMs === null) return undefined;
    const wallMs = this.#options.conditions.agreedWallMs(ownWallMs);
    return isOverdue(dateMs, { timeMs: 0, wallMs }) ? wallMs : undefined;
  }

  get dates(): ExpiryState["dates"] {
    const { dateMs, isHeld } = this.#earliest;
    if (dateMs === null) return isHeld ? "held" : "none";
    return this.#options.conditions.timeOfDayMs() === null ? "waiting" : "running";
  }

  /** False if no applied row is overdue. That is the usual case, in which requests need no further check. */
  get mayHaveOverdue(): boolean {
    return this.sinceFirstMs > 0 || this.dates === "waiting";
  }
}
