/**
 * How old this node's applied state may be. Local reads report it, and may require a maximum.
 *
 * The node asks the leader for read indexes, as linearizable reads do. Every write that was acknowledged before
 * the question is at or before the index in the answer. So once that index is applied, the state was the newest
 * one *when the question was asked*, however late the answer came. A node that has hung for a minute reads the
 * answers from a minute ago, and reports a state that is a minute old.
 *
 * The questions also tell whether the node has *caught up*. It has when it applies the answer to a question within
 * `caughtUpMs`, and until its state is older than `behindMs`. The gap between the two limits keeps a node under load from
 * changing back and forth.
 */

import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import type { Index } from "../../raft/entry.ts";
import { elapsedSince, readClocks, type ClockReading } from "./clock-reading.ts";

/** Questions without an answer. If there are more, the oldest is forgotten: the state only looks older. */
const questionsMax = 64;

/** The node asks often for this long after the age was last read. */
const wantedForMs = 10_000;
/** If the age is not read, the node asks this many times less often, because each question costs messages. */
const unwantedFactor = 5;

export class Freshness {
  readonly #caughtUpMs: number;
  readonly #behindMs: number;
  readonly #clock: Pick<Clock, "monotonicMs" | "wallMs">;
  /** Time of each question, by request id, oldest first. */
  readonly #asked = new Map<number, ClockReading>();
  /** Answers whose index is not applied yet. */
  #ahead: { readonly asked: ClockReading; readonly readIndex: Index }[] = [];
  #lastAskedMs = -Infinity;
  /** Time at which the age was last read. */
  #wantedMs = -Infinity;
  /** The last time at which the applied state was known to be the newest. */
  #current: ClockReading | null = null;
  /** Whether the node had caught up when `#current` was set. */
  #wasCaughtUp = false;
  /** `isCaughtUp` was false since the last question, so the next one is asked soon. */
  #isAwaited = false;

  constructor(
    clock: Pick<Clock, "monotonicMs" | "wallMs">,
    { electionTimeoutMs, heartbeatMs }: Pick<Limits, "electionTimeoutMs" | "heartbeatMs">,
  ) {
    this.#clock = clock;
    this.#caughtUpMs = electionTimeoutMs;
    // The state also gets older between two questions.
    this.#behindMs = 2 * electionTimeoutMs + unwantedFactor * 2 * heartbeatMs;
  }

  #nowMs(): number {
    return this.#clock.monotonicMs();
  }

  /** Milliseconds since the applied state was known to be the newest; null: never. */
  get ageMs(): number | null {
    this.#wantedMs = this.#nowMs();
    return this.#current === null ? null : this.#since(this.#current);
  }

  /** If the wall clock is set forward, the state looks older until the next answer. */
  #since(reading: ClockReading): number {
    return elapsedSince(reading, this.#clock);
  }

  /** Unlike `ageMs`, it does not make the node ask more often. */
  isOlderThan(ms: number): boolean {
    return this.#current === null || this.#since(this.#current) > ms;
  }

  /** Whether this node applies writes about as soon as the leader commits them. */
  get isCaughtUp(): boolean {
    if (this.#hasKeptUp) return true;
    this.#isAwaited = true;
    return false;
  }

  get #hasKeptUp(): boolean {
    return this.#wasCaughtUp && !this.isOlderThan(this.#behindMs);
  }

  /** Whether the last question is at least `afterMs` old; longer if the age was not read lately. */
  isDue(afterMs: number): boolean {
    const nowMs = this.#nowMs();
    const isWanted = this.#isAwaited || nowMs - this.#wantedMs < wantedForMs;
    return nowMs - this.#lastAskedMs >= (isWanted ? afterMs : unwantedFactor * afterMs);
  }

  /** Call before the question is sent. */
  asked(requestId: number): void {
    this.#isAwaited = false;
    const now = readClocks(this.#clock);
    this.#lastAskedMs = now.ms;
    this.#asked.set(requestId, now);
    if (this.#asked.size <= questionsMax) return;
    this.#asked.delete(must(this.#asked.keys().next().value, "a question is pending"));
  }

  /** The leader's answer to a question. */
  confirmed(requestId: number, readIndex: Index): void {
    const asked = this.#asked.get(requestId);
    if (asked === undefined) return;
    this.#asked.delete(requestId);
    this.#ahead.push({ asked, readIndex });
  }

  applied(appliedIndex: Index): void {
    if (this.#ahead.length === 0) return;
    for (const { asked, readIndex } of this.#ahead) {
      if (readIndex > appliedIndex) continue;
      if (this.#current !== null && asked.ms < this.#current.ms) continue;
      this.#wasCaughtUp = this.#hasKeptUp || this.#since(asked) <= this.#caughtUpMs;
      this.#current = asked;
    }
    this.#ahead = this.#ahead.filter(({ readIndex }) => readIndex > appliedIndex);
  }
}
