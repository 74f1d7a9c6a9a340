/**
 * The searches that wait for one queue on one node, the oldest first. Only the first search follows the queue, so a job costs
 * the same beside any number of idle workers. The other searches are *parked* until they are first, or until enough jobs are due.
 *
 * A search that reports a due job to its worker *reserves* that job for a moment, so that the next search does not report it too.
 * If the job is still there afterwards, the worker may be dead or frozen. Then one search after the other reports the job.
 *
 * A job that this node is about to add goes to the first search at once, if that search takes offers (`job-offers.ts`).
 *
 * Nothing here is replicated, and a take ignores reservations.
 */

import type { JobReplica } from "./job-surroundings.ts";

/** A worker that does not take its job delays the job by this time. */
export const reservedMs = 100;

interface Line {
  readonly places: Set<LinePlace>;
  /** By the key of a job: the log time at which its reservation ends. */
  readonly reserved: Map<string, number>;
  /** Whether the last look has found no pause, no limit and no due job. Otherwise an offer could be empty, or use up a rate limit. */
  isOpen: boolean;
}

/** Each token has its own view of the store, but all views share these lines. */
const linesOfReplicas = new WeakMap<JobReplica, Map<string, Line>>();

/** The oldest search that has no offer yet. Undefined if no job may be offered. */
export function placeForOffer(replica: JobReplica, queue: string): LinePlace | undefined {
  const line = linesOfReplicas.get(replica)?.get(queue);
  return line?.isOpen === true ? line.places.values().find(({ hasOffer }) => !hasOffer) : undefined;
}

/** The place of one search in its line. */
export class LinePlace {
  readonly #lines: Map<string, Line>;
  readonly #name: string;
  readonly #line: Line;
  /** The job that this search has reserved. */
  #ownKey: string | null = null;
  /** Set while the search is parked. */
  onWake: (() => void) | null = null;
  /** Set while the search sleeps or is parked, if it takes offers. */
  onJob: (() => void) | null = null;
  hasOffer = false;

  constructor(replica: JobReplica, name: string) {
    this.#lines = linesOfReplicas.get(replica) ?? new Map<string, Line>();
    linesOfReplicas.set(replica, this.#lines);
    this.#name = name;
    this.#line = this.#lines.get(name) ?? { places: new Set(), reserved: new Map(), isOpen: false };
    this.#lines.set(name, this.#line);
    this.#line.places.add(this);
  }

  get isFirst(): boolean {
    const [first] = this.#line.places;
    return first === this;
  }

  set isOpen(isOpen: boolean) {
    this.#line.isOpen = isOpen;
  }

  get reservedCount(): number {
    return this.#line.reserved.size;
  }

  /** The log time until which another search has reserved the job. */
  reservedUntilMs(key: string): number {
    return key === this.#ownKey ? 0 : (this.#line.reserved.get(key) ?? 0);
  }

  /** Drops the reservations of all other jobs. */
  keepReservations(keys: readonly string[]): void {
    const { reserved } = this.#line;
    if (reserved.size === 0) return;
    const kept = new Set(keys);
    for (const key of reserved.keys()) if (!kept.has(key)) reserved.delete(key);
  }

  /** A job is reserved only once. */
  reserve(key: string, nowMs: number): void {
    this.#ownKey = key;
    if (!this.#line.reserved.has(key)) this.#line.reserved.set(key, nowMs + reservedMs);
  }

  /** A search that takes no offers, or is awake, finds the job after the add. */
  offer(): void {
    this.hasOffer = this.onJob !== null;
    this.onJob?.();
  }

  /** Wakes the first `count` other searches, if they are parked. */
  wakeOthers(count: number): void {
    for (const place of this.#line.places) {
      if (place === this) continue;
      if (count-- <= 0) return;
      place.onWake?.();
    }
  }

  leave(): void {
    this.wakeOthers(1);
    this.#line.places.delete(this);
    if (this.#line.places.size === 0) this.#lines.delete(this.#name);
  }
}
