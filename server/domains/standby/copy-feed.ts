/**
 * The source's side of a starting copy. If the log does not reach back to the last entry of a standby, the standby
 * gets the whole state as a snapshot, in the messages in which a leader sends it to a follower.
 *
 * `Copies` makes the file, in small slices between other work. All standbys that need a copy at the same time share
 * it. It is deleted when none has used it for `keptMs`.
 */

import { CopySlices, ReadPauses } from "../../base/copy-slices.ts";
import type { Clock, SnapshotInfo, SnapshotStore, Timer } from "../../ports.ts";
import { index, term, type Index } from "../../raft/entry.ts";
import type { FeedEnd, Fed } from "./feed.ts";
import { SendRate } from "./send-rate.ts";

export interface CopiesOptions {
  readonly clock: Clock;
  /** Null before the cluster has formed. A node that replaces damaged files has a new one. */
  readonly store: () => SnapshotStore | null;
  /** The first entry that is left in the log. A copy that ends before it would be useless. */
  readonly firstLogIndex: () => Index;
}

/** The pause between two stints of the work, and the time that a slice should take at most. */
const sliceMs = 4;
/** Time after which the node tries again to begin a copy, because another snapshot is being made. */
const busyPollMs = 100;
const busyWaitMs = 10_000;
const keptMs = 30_000;
const chunkBytes = 128 << 10;
const sayBusyMs = 1_000;

const start = { previousIndex: index(0), previousTerm: term(0), commitIndex: index(0) };
const stillMaking: Fed = { type: "append", term: term(0), ...start, entries: [] };

export class Copies {
  readonly #options: CopiesOptions;
  readonly #slices: CopySlices;
  #users = 0;
  /** Counts how often the files were closed or the copy has expired. Both end the work that began before. */
  #closings = 0;
  #expiry: Timer | null = null;

  constructor(options: CopiesOptions) {
    this.#options = options;
    this.#slices = new CopySlices(options.clock, sliceMs);
  }

  /** The last entry in the copy. The standby that gets it needs the entries after it. Null without a copy. */
  get pinnedIndex(): Index | null {
    const store = this.#options.store();
    return store?.newest?.lastIndex ?? store?.makingIndex ?? null;
  }

  /** Begins to use the copy. Call `left` once at the end. */
  entered(): void {
    this.#users++;
    this.#expiry?.cancel();
  }

  left(): void {
    this.#users--;
    if (this.#users > 0) return;
    this.#expiry = this.#options.clock.after(keptMs, () => {
      this.#closings++;
      this.#options.store()?.discard();
    });
  }

  /** The files are about to be closed, so no work on a copy of them continues. */
  closed(): void {
    this.#closings++;
  }

  /** Calls `done` with a copy after which the log continues, or with the reason why there is none. */
  make(done: (made: SnapshotInfo | FeedEnd) => void): void {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + busyWaitMs;
    const closings = this.#closings;
    const runStint = (): void => {
      if (closings !== this.#closings) return done(end("the source has closed its files"));
      const store = this.#options.store();
      if (store === null) return done(end("the source has no data yet"));
      const { newest } = store;
      if (newest !== null && newest.lastIndex >= this.#options.firstLogIndex() - 1)
        return done(newest);
      if (store.makingIndex === null) {
        if (newest === null || this.#users <= 1) store.make();
        if (store.makingIndex === null) {
          if (clock.monotonicMs() >= endMs) return done(end(busy));
          return void clock.after(busyPollMs, runStint);
        }
      }
      if (this.#slices.run((bytesMax) => store.work(bytesMax)) === "full")
        return done(end("the disk of the source has no space for the copy"));
      clock.after(sliceMs, runStint);
    };
    runStint();
  }

  read(id: number, offset: number, bytesMax: number): Uint8Array | null {
    const store = this.#options.store();
    return store?.newest?.id === id ? store.read(offset, bytesMax) : null;
  }

  get clock(): Clock {
    return this.#options.clock;
  }
}

const busy = "the source is making another snapshot, or a backup";
const end = (detail: string): FeedEnd => ({ type: "end", detail });

/** The part of a copy that a standby has received before its connection broke. */
export interface CopyPart {
  readonly id: number;
  readonly offset: number;
}

export class CopyFeed {
  readonly #copies: Copies;
  readonly #part: CopyPart | null;
  readonly #pace: SendRate;
  readonly #pauses: ReadPauses;
  readonly #chunkBytes: number;
  #copy: SnapshotInfo | null = null;
  #isMaking = false;
  #made: SnapshotInfo | FeedEnd | null = null;
  /** The connection waits until the copy is made. */
  #done: ((fed: Fed) => void) | null = null;
  #offset = 0;
  #end: FeedEnd | null = null;

  constructor(
    copies: Copies,
    { part, rateBytes }: { readonly part: CopyPart | null; readonly rateBytes: number | null },
  ) {
    this.#copies = copies;
    this.#part = part;
    this.#pace = new SendRate(copies.clock, rateBytes);
    this.#pauses = new ReadPauses(copies.clock);
    this.#chunkBytes = Math.min(chunkBytes, rateBytes ?? Infinity);
    copies.entered();
  }

  /** The last entry that the standby will have after this copy. */
  get sent(): Index {
    return this.#copy?.lastIndex ?? index(0);
  }

  next(done: (fed: Fed) => void): void {
    const waitMs = Math.max(this.#pace.waitMs, this.#pauses.waitMs);
    if (this.#end !== null) done(this.#end);
    else if (waitMs > 0) this.#copies.clock.after(waitMs, () => this.#nextLater(done));
    else if (this.#copy !== null) done(this.#chunk(this.#copy));
    else this.#awaitCopy(done);
  }

  /** The exception of a timer would end the process. */
  #nextLater(done: (fed: Fed) => void): void {
    try {
      this.next(done);
    } catch (bug) {
      done({ ...end("the source has failed"), bug });
    }
  }

  /** Making a copy may take minutes. The standby gets a message in each second, so that it knows of the work. */
  #awaitCopy(done: (fed: Fed) => void): void {
    const timer = this.#copies.clock.after(sayBusyMs, () => {
      this.#done = null;
      done(stillMaking);
    });
    this.#done = (fed) => {
      timer.cancel();
      this.#done = null;
      done(fed);
    };
    if (this.#made !== null) this.#done(this.#begin(this.#made));
    else if (!this.#isMaking) {
      this.#isMaking = true;
      this.#copies.make((made) => {
        this.#made = made;
        this.#done?.(this.#begin(made));
      });
    }
  }

  end(detail: string): void {
    if (this.#end !== null) return;
    this.#end = end(detail);
    this.#copies.left();
  }

  #begin(made: SnapshotInfo | FeedEnd): Fed {
    if ("type" in made) {
      this.end(made.detail);
      return made;
    }
    this.#copy = made;
    if (this.#part?.id === made.id) this.#offset = Math.min(this.#part.offset, made.bytes);
    return { type: "snapshotOffer", term: made.lastTerm, ...made };
  }

  #chunk({ id, bytes }: SnapshotInfo): Fed {
    const offset = this.#offset;
    const data =
      offset < bytes
        ? this.#pauses.timed(() => this.#copies.read(id, offset, this.#chunkBytes))
        : null;
    if (data === null) {
      const isComplete = offset >= bytes;
      const detail = isComplete ? "the copy is complete" : "the copy was replaced by a newer one";
      this.end(detail);
      return { ...end(detail), isComplete };
    }
    this.#offset += data.byteLength;
    this.#pace.sent(data.byteLength);
    return { type: "snapshotChunk", id, offset, data };
  }
}
