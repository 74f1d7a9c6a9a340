/**
 * One watcher. It holds places in the change history instead of changes, in two parts:
 *
 *   - `#queue`: places of changes that are known to match
 *   - `#scanPlace`: from this place on, the history has not been searched for matches
 *
 * A watcher that starts at an earlier revision begins with a scan, and switches to the queue at the end of the history.
 * If the queue is full, it goes back to scanning.
 */

import type { Index } from "../../raft/entry.ts";
import type { RetainedChange, ChangeHistory } from "./change-history.ts";
import { isWatched, type Watched } from "./watch-index.ts";
import type { ChangeEvent, WatchEvent } from "../../store/watching.ts";

/**
 * Why a watcher has ended:
 *
 * - `behind`: the client was too slow, and its next change is no longer in the history.
 * - `replaced`: a snapshot has replaced the state, so the changes in between are unknown.
 * - `stopped`: the node is stopping, or the client has closed the watch.
 * - `failed`: making a batch has thrown `bug`.
 */
export type WatchEnd = "behind" | "replaced" | "stopped" | "failed";

export type WatchBatch = readonly WatchEvent[] | WatchEnd;

export interface WatcherLimits {
  /** Places in the queue. Further changes are found by scanning the history. */
  readonly queuedMax: number;
  /** Bytes in one batch. It has at least one change. */
  readonly batchBytesMax: number;
  /** Maximum places that are searched before other work gets a turn. */
  readonly scanMax: number;
}

export interface WatcherOptions {
  readonly watched: Watched;
  readonly wantsBefore: boolean;
  readonly history: ChangeHistory;
  readonly appliedIndex: () => Index;
  readonly limits: WatcherLimits;
  /** The place of the first change to watch. */
  readonly place: number;
  /** Called after `scanMax` places: call `deliver` on the watcher after other work. */
  readonly continueLater: (watcher: Watcher) => void;
  readonly onClose: (watcher: Watcher) => void;
}

const batchEventsMax = 256;

export class Watcher {
  readonly watched: Watched;
  readonly wantsBefore: boolean;
  readonly #options: WatcherOptions;
  /** Places of matching changes, in order. */
  #queue: number[] = [];
  /** The history must be searched from here on, after the queue is empty. Null if the queue has all matches. */
  #scanPlace: number | null;
  /** The client has every matching change up to this revision. */
  #toldRevision = -1;
  #owesProgress = true;
  /** The client waits for the next batch. */
  #waiting: ((batch: WatchBatch) => void) | null = null;
  #end: WatchEnd | null = null;
  bug: unknown = null;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.watched = options.watched;
    this.wantsBefore = options.wantsBefore;
    this.#scanPlace = options.place;
  }

  get end(): WatchEnd | null {
    return this.#end;
  }

  /** Calls `done` with the next batch, as soon as there is one. Call again only after that. */
  take(done: (batch: WatchBatch) => void): void {
    this.#waiting = done;
    this.deliver();
  }

  next(): Promise<WatchBatch> {
    return new Promise((resolve) => this.take(resolve));
  }

  /** Adds a matching change. Returns whether the client waits for it. */
  push(place: number): boolean {
    if (this.#scanPlace === null) {
      if (this.#queue.length < this.#options.limits.queuedMax) this.#queue.push(place);
      else this.#scanPlace = place;
    }
    return this.#waiting !== null;
  }

  /** Sends a `progress` event as soon as the client has all changes. */
  progress(): void {
    this.#owesProgress = true;
    this.deliver();
  }

  /**
   * Ends the watcher if its next change is no longer in the history. A watcher that already has every change of the
   * dropped revisions continues.
   */
  check(): void {
    const { firstPlace, floor } = this.#options.history;
    const next = this.#queue[0] ?? this.#scanPlace;
    if (next === null || next >= firstPlace) return;
    if (this.#queue.length === 0 && this.#toldRevision >= floor) this.#scanPlace = firstPlace;
    else this.finish("behind");
  }

  /** Called when the client needs no more changes. */
  close(): void {
    this.finish("stopped");
  }

  finish(end: WatchEnd): void {
    if (this.#end !== null) return;
    this.#end = end;
    this.#queue = [];
    this.#scanPlace = null;
    this.#options.onClose(this);
    this.deliver();
  }

  /** Gives the client the next batch, if it waits for one and there is one. */
  deliver(): void {
    const resolve = this.#waiting;
    if (resolve === null) return;
    let batch: WatchBatch;
    // The caller may be a timer for all watchers, and its exception would end the process.
    try {
      if (this.#end === null) this.check();
      batch = this.#end ?? this.#take();
    } catch (error) {
      this.bug = error;
      return this.finish("failed");
    }
    if (typeof batch !== "string" && batch.length === 0) return;
    this.#waiting = null;
    resolve(batch);
  }

  #take(): WatchEvent[] {
    const { history, limits, appliedIndex, continueLater } = this.#options;
    const events: WatchEvent[] = [];
    let bytes = 0;
    const isFull = (): boolean => events.length >= batchEventsMax || bytes >= limits.batchBytesMax;
    let taken = 0;
    while (taken < this.#queue.length && !isFull()) {
      const change = history.at(this.#queue[taken] as number);
      taken++;
      events.push(this.#eventOf(change, this.#hasMoreInQueue(taken, change)));
      bytes += change.bytes;
    }
    this.#queue.splice(0, taken);
    for (
      let steps = 0;
      this.#scanPlace !== null && this.#queue.length === 0 && !isFull();
      steps++
    ) {
      if (this.#scanPlace === history.nextPlace) {
        this.#scanPlace = null;
        break;
      }
      if (steps === limits.scanMax) {
        continueLater(this);
        return events;
      }
      const change = history.at(this.#scanPlace);
      this.#scanPlace++;
      if (!isWatched(this.watched, change.key)) continue;
      events.push(this.#eventOf(change, this.#hasMoreFrom(this.#scanPlace, change)));
      bytes += change.bytes;
    }
    if (this.#owesProgress && this.#queue.length === 0 && this.#scanPlace === null) {
      this.#owesProgress = false;
      events.push({ type: "progress", revision: appliedIndex() });
    }
    return events;
  }

  /** Whether another matching change of the same revision follows. `taken` places were taken from the queue. */
  #hasMoreInQueue(taken: number, change: RetainedChange): boolean {
    const { history } = this.#options;
    const next = this.#queue[taken];
    if (next !== undefined) return history.at(next).revision === change.revision;
    return this.#scanPlace !== null && this.#hasMoreFrom(this.#scanPlace, change);
  }

  #hasMoreFrom(from: number, { revision }: RetainedChange): boolean {
    const { history } = this.#options;
    for (let place = from; place < history.nextPlace; place++) {
      const other = history.at(place);
      if (other.revision !== revision) return false;
      if (isWatched(this.watched, other.key)) return true;
    }
    return false;
  }

  #eventOf(change: RetainedChange, hasMore: boolean): ChangeEvent {
    const { type, key, row, revision, revisionsBefore } = change;
    if (!hasMore) this.#toldRevision = revision;
    const before = this.wantsBefore ? this.#options.history.rowBefore(change) : null;
    return { type, key, row, revision, isLast: !hasMore, before, revisionsBefore };
  }
}
