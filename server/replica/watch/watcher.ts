/**
 * One watcher. It holds places in the change history instead of changes, in two parts:
 *
 *   - `#queue`: places of changes that are known to match
 *   - `#scanPlace`: from this place on, the history has not been searched for matches
 *
 * A watcher that starts at an earlier revision begins with a scan, and switches to the queue at the end of the history.
 * If the queue is full, it goes back to scanning. If its next change is no longer in memory, it reads the history on disk,
 * from the last change that its client has, and returns to a scan when it has reached the changes in memory.
 *
 * A batch keeps within the allowance of the budget of responses. If its first change exceeds it, the watcher waits for room.
 */

import { index, type Index } from "../../raft/entry.ts";
import type { Row } from "../../state/commands/row.ts";
import {
  HistoryUnreadable,
  type ChangePlace,
  type ChangeSelection,
  type HistoryStore,
} from "../../state/history/port.ts";
import type { RetainedChange, ChangeHistory } from "./change-history.ts";
import { isWatched, rangesOf, type Watched } from "./watch-index.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import type { ChangeEvent, WatchEvent } from "../../store/watching.ts";
import { addressOf, atAddress } from "../../state/rows/addressed-rows.ts";

/**
 * Why a watcher has ended:
 *
 * - `behind`: the client was too slow, and its next change is no longer in the history.
 * - `replaced`: a snapshot has replaced the state, so the changes in between are unknown.
 * - `unreadable`: a file of the history on disk cannot be read.
 * - `failing`: the node is sick, and gets changes late or never.
 * - `stopped`: the node is stopping, or the client has closed the watch.
 * - `failed`: making a batch has thrown `bug`.
 */
export type WatchEnd = "behind" | "replaced" | "unreadable" | "failing" | "stopped" | "failed";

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
  readonly stored: HistoryStore | null;
  readonly responses: Pick<ResponseBudget, "allowance" | "scanTime" | "spend" | "whenRoom">;
  readonly appliedIndex: () => Index;
  readonly limits: WatcherLimits;
  /** The changes after this revision are watched. */
  readonly since: Index;
  /** The client has not named `since`. Until it is told a revision, it cannot continue on another connection. */
  readonly isFromNow: boolean;
  /** Called when the watcher must read the history on disk: call its `takeTurn` later. */
  readonly awaitTurn: (watcher: Watcher) => void;
  /** Called after `scanMax` places: call `deliver` on the watcher after other work. */
  readonly continueLater: (watcher: Watcher) => void;
  readonly onClose: (watcher: Watcher) => void;
}

const batchEventsMax = 256;
/** The time after which a batch from the history on disk ends. */
export const storedBatchMs = 10;

/** Every event is made here, so that none has the key of an addressed row. */
const eventOf = (
  { type, key, row, revision, revisionsBefore }: Omit<RetainedChange, "bytes">,
  before: Row | null,
  isLast: boolean,
): ChangeEvent => ({
  type,
  key: addressOf(key),
  row: row && atAddress(row),
  revision,
  isLast,
  before: before && atAddress(before),
  revisionsBefore,
});

export class Watcher {
  readonly watched: Watched;
  readonly wantsBefore: boolean;
  readonly #options: WatcherOptions;
  /** Places of matching changes, in order. */
  #queue: number[] = [];
  /** The history must be searched from here on, after the queue is empty. Null if the queue has all matches. */
  #scanPlace: number | null = null;
  /** Set while the watcher reads the history on disk. Then it has no queue and no scan. */
  #selection: ChangeSelection | null = null;
  /** The client has every matching change up to this revision. */
  #toldRevision: Index;
  /** The client also has this many changes of the next revision that has matching ones. */
  #toldCount = 0;
  /** A `progress` event is sent `atEnd`, when the client has all changes. One that is due `now` also interrupts a search on disk. */
  #owedProgress: "atEnd" | "now" | null = "atEnd";
  /** The next batch must begin with a `progress` event. */
  #owesStart: boolean;
  /** The client waits for the next batch. */
  #waiting: ((batch: WatchBatch) => void) | null = null;
  /** Ends the wait for room. Null if the watcher does not wait for room. */
  #stopAwaitingRoom: (() => void) | null = null;
  /** Maximum bytes of the batch that is being made. */
  #allowance = 0;
  #end: WatchEnd | null = null;
  bug: unknown = null;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.watched = options.watched;
    this.wantsBefore = options.wantsBefore;
    this.#toldRevision = options.since;
    this.#owesStart = options.isFromNow;
    if (!this.#returnToMemory()) this.#turnToDisk();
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
    if (this.#selection !== null) return false;
    if (this.#scanPlace === null) {
      if (this.#queue.length < this.#options.limits.queuedMax) this.#queue.push(place);
      else this.#scanPlace = place;
    }
    return this.#waiting !== null;
  }

  /** Sends a `progress` event as soon as the client has all changes that were found. */
  progress(): void {
    this.#owedProgress = "now";
    this.deliver();
  }

  /**
   * Ends the watcher if its next change is neither in memory nor on disk. A watcher that already has every change of the
   * dropped revisions continues.
   */
  check(): void {
    const { history, stored } = this.#options;
    const next = this.#queue[0] ?? this.#scanPlace;
    if (this.#selection === null && (next === null || next >= history.firstPlace)) return;
    if (this.#returnToMemory()) return;
    if (stored !== null && this.#toldRevision >= stored.floor) this.#turnToDisk();
    else this.finish("behind");
  }

  /** Returns false if the changes in memory do not reach back to the next change. */
  #returnToMemory(): boolean {
    const { history } = this.#options;
    if (this.#toldCount > 0 || this.#toldRevision < history.floor) return false;
    this.#selection = null;
    this.#queue = [];
    this.#scanPlace = history.placeAfter(this.#toldRevision);
    return true;
  }

  #turnToDisk(): void {
    const { watched, wantsBefore, limits } = this.#options;
    // The last change of a batch may exceed `bytesMax`.
    const bytesMax = (): number => Math.min(limits.batchBytesMax, this.#allowance / 2);
    this.#queue = [];
    this.#scanPlace = null;
    this.#selection ??= {
      ranges: rangesOf(watched),
      has: (key) => isWatched(watched, key),
      wantsBefore,
      countMax: batchEventsMax,
      get bytesMax() {
        return bytesMax();
      },
    };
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
    this.#selection = null;
    this.#stopAwaitingRoom?.();
    this.#options.onClose(this);
    this.deliver();
  }

  /** Gives the client the next batch, if it waits for one and there is one. */
  deliver(): void {
    this.#deliver(false);
  }

  /** Delivers the next batch, and may read the history on disk for it. */
  takeTurn(): void {
    this.#deliver(true);
  }

  /** Returns the events that the client gets meanwhile. */
  #awaitRoom(): WatchEvent[] {
    this.#stopAwaitingRoom ??= this.#options.responses.whenRoom(() => {
      this.#stopAwaitingRoom = null;
      this.#deliver(true, Infinity);
    });
    return this.#progressOfSearch();
  }

  #deliver(hasTurn: boolean, allowance?: number): void {
    const resolve = this.#waiting;
    if (resolve === null) return;
    this.#allowance = allowance ?? this.#options.responses.allowance;
    let batch: WatchBatch;
    // The caller may be a timer for all watchers, and its exception would end the process.
    try {
      if (this.#end === null) this.check();
      batch = this.#end ?? this.#withStart(this.#nextEvents(hasTurn));
    } catch (error) {
      if (error instanceof HistoryUnreadable) return this.finish("unreadable");
      this.bug = error;
      return this.finish("failed");
    }
    if (typeof batch !== "string" && batch.length === 0) return;
    this.#waiting = null;
    resolve(batch);
  }

  #withStart(events: WatchEvent[]): WatchEvent[] {
    if (this.#owesStart && events[0]?.type !== "progress")
      events.unshift({ type: "progress", revision: this.#options.since });
    this.#owesStart = false;
    return events;
  }

  #nextEvents(hasTurn: boolean): WatchEvent[] {
    if (this.#stopAwaitingRoom !== null) return this.#awaitRoom();
    return this.#selection === null ? this.#take() : this.#takeStored(this.#selection, hasTurn);
  }

  #takeStored(selection: ChangeSelection, hasTurn: boolean): WatchEvent[] {
    const { stored, responses, awaitTurn } = this.#options;
    const place: ChangePlace = { revision: this.#toldRevision, count: this.#toldCount };
    const mayRead = hasTurn && stored?.isBehind === false;
    const found = mayRead
      ? stored.reader.changesAfter(place, selection, responses.scanTime.deadline(storedBatchMs))
      : undefined;
    if (found === undefined || found.changes.length === 0) awaitTurn(this);
    if (found === undefined) return this.#progressOfSearch();
    let bytes = 0;
    for (const { key, row, rowBefore } of found.changes) {
      bytes += key.length + (row?.value.byteLength ?? 0) + (rowBefore?.value.byteLength ?? 0);
    }
    responses.spend(bytes);
    if (bytes > this.#allowance) return this.#awaitRoom();
    this.#toldRevision = found.next.revision;
    this.#toldCount = found.next.count;
    return found.changes.map((change) => eventOf(change, change.rowBefore, change.isLast));
  }

  /** A search without a match, or a wait for room, may take so long that a client would take the node for silent, and begin it again. */
  #progressOfSearch(): WatchEvent[] {
    if (this.#owedProgress !== "now" || this.#toldCount > 0) return [];
    this.#owedProgress = "atEnd";
    return [{ type: "progress", revision: this.#toldRevision }];
  }

  #take(): WatchEvent[] {
    const { history, limits, responses, appliedIndex, continueLater } = this.#options;
    // The old rows of the newest changes may not be on the disk yet.
    if (this.wantsBefore && this.#options.stored?.isBehind === true) {
      continueLater(this);
      return [];
    }
    const events: WatchEvent[] = [];
    let bytes = 0;
    /** The next change does not fit into the allowance. */
    let lacksRoom = false;
    const add = (change: RetainedChange, hasMore: boolean): boolean => {
      const before = this.#rowBefore(change);
      // The size of a change includes its old row only if that was read with it.
      bytes += change.bytes + (change.rowBefore === null ? (before?.value.byteLength ?? 0) : 0);
      lacksRoom = bytes > this.#allowance;
      if (!lacksRoom) events.push(this.#eventOf(change, before, hasMore));
      return !lacksRoom;
    };
    const isFull = (): boolean =>
      lacksRoom || events.length >= batchEventsMax || bytes >= limits.batchBytesMax;
    let taken = 0;
    while (taken < this.#queue.length && !isFull()) {
      const change = history.at(this.#queue[taken] as number);
      if (add(change, this.#hasMoreInQueue(taken + 1, change))) taken++;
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
        break;
      }
      const change = history.at(this.#scanPlace);
      const isWanted = isWatched(this.watched, change.key);
      if (!isWanted || add(change, this.#hasMoreFrom(this.#scanPlace + 1, change)))
        this.#scanPlace++;
    }
    // A change that does not fit costs nothing, unless its old row was read from the disk.
    if (events.length > 0 || this.wantsBefore) responses.spend(bytes);
    if (lacksRoom && events.length === 0) return this.#awaitRoom();
    if (this.#queue.length > 0 || this.#scanPlace !== null) return events;
    this.#toldRevision = appliedIndex();
    if (this.#owedProgress !== null)
      events.push({ type: "progress", revision: this.#toldRevision });
    this.#owedProgress = null;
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

  #eventOf(change: RetainedChange, before: Row | null, hasMore: boolean): ChangeEvent {
    const { revision } = change;
    if (!hasMore) this.#toldRevision = revision;
    this.#toldCount = hasMore ? this.#toldCount + 1 : 0;
    return eventOf(change, before, !hasMore);
  }

  #rowBefore(change: RetainedChange): Row | null {
    const { history, stored } = this.#options;
    if (!this.wantsBefore || change.revisionsBefore === null) return null;
    const row = history.rowBefore(change);
    if (row !== null || stored === null || change.revision <= stored.floor) return row;
    return stored.reader.rowAt(index(change.revision - 1), change.key) ?? null;
  }
}
