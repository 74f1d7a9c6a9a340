/**
 * # The memory of responses
 *
 * A node has one budget for all responses that it builds, or that wait for a client or for another node. All replicas, both
 * versions of HTTP and the relay share it.
 *
 *     read      takes at most the *allowance*. If it needs more, it stops, waits for room and reads again
 *     charge    counts the bytes of a response until its client has them
 *     collect   counts the parts of a response that is made of several reads
 *     reserve   waits for room for a response that is made of large responses of shards
 *
 * The store runs each query with the allowance (`server/replica/requests/metered-reads.ts`). So an operation needs no code for
 * the budget, unless it collects several reads. A large body is encoded as its client reads it (`server/api/http/pieces.ts`).
 *
 * The allowance follows from the bytes that are held, as parts of `responseBytesMax`:
 *
 *     large responses hold less than 3/8    any size. One response can exceed the limit, because its size is not known before
 *     small responses hold less than 1/8    64 KiB, so small reads pass while large reads wait
 *     otherwise                             4 KiB. The limit of connections bounds such responses
 *
 * A response is held in the turn of the event loop in which it was read. So a turn reads at most some megabytes, which also
 * keeps heartbeats and writes in time.
 *
 * The node cannot limit what another node sends, or what a method of an object returns. So there are two more limits. Above 3/4,
 * it rejects relayed and collected reads. Above the whole budget, it disconnects the clients that have read nothing for the
 * longest time. While reads lack room, it also disconnects clients that have read nothing for `responseStallMs`.
 *
 * A node merges two large pages of shards at a time. `npm run soak -- readers` sends every kind of read at its largest size from
 * 400 clients, and fails if a node passes 600 MB.
 */

import { TimeShare } from "../base/time-share.ts";
import { noResponseRoomText } from "../store/failure-reason.ts";
import { failureReason, type Failure } from "../store/failure.ts";
import { ScanBudget } from "./scan-budget.ts";
import { SliceBudget } from "./slice-budget.ts";

/** `server/limits.ts` explains them. */
export interface ResponseLimits {
  readonly responseBytesMax: number;
  readonly responseWaitMs: number;
  readonly responseStallMs: number;
}

/** A part of `Clock` (`server/ports.ts`). */
interface BudgetClock {
  monotonicMs(): number;
  after(ms: number, run: () => void): { cancel(): void };
  soon(run: () => void): void;
}

/** A response of at most this size always has room, and is not counted. */
export const tinyResponseBytesMax: number = 4 << 10;
/** A response of at most this size has room while large responses wait. */
export const smallResponseBytesMax: number = 64 << 10;

const [largeShare, smallShare, reservedShare, crowdedShare] = [3 / 8, 1 / 8, 1 / 4, 3 / 4];

/** After this many bytes, further reads wait for the next turn. */
const turnBytesMax = 4 << 20;

/** Time between two searches for stalled clients. */
const sweepMs = 1_000;

export const noResponseRoom: Failure = {
  ok: false,
  code: "overloaded",
  [failureReason]: { kind: "noResponseRoom" },
  detail: noResponseRoomText,
  retryAfterSeconds: 1,
};

export const lacksResponseRoom = (failure: Failure): boolean =>
  failure[failureReason]?.kind === "noResponseRoom";

/** A read adds the bytes that it has read. It may stop when they exceed `bytesMax`, because its result is then dropped. */
export interface ReadMeter {
  readonly bytesMax: number;
  bytes: number;
}

/** A read without effects. It may be called several times. */
export type MeteredRead<T> = (meter: ReadMeter) => T;

/** Options for a read that has to wait for room. */
export interface RoomWait {
  /** The bytes of its request and of its earlier steps, which stay in memory. */
  readonly heldBytes: number;
  /** Other reads have waited long for the caller. So a large read takes its place behind them, even if it has room. */
  readonly givesWay?: boolean;
  /** Wraps the wait, for example to pass on a lock meanwhile. */
  readonly during?: <T>(waiting: Promise<T>) => Promise<T>;
}

/** The memory of one response. */
export interface ResponseCharge {
  /** Replaces the number of bytes. The owner must set 0 in the end. */
  set(bytes: number): void;
  /** The client has read a part of the response. */
  advanced(): void;
}

/** The parts of one response. The owner must call `set(0)` in the end. */
export interface ResponseParts {
  /** Replaces the number of bytes. Returns the failure of the request if the parts have no room. */
  set(bytes: number): Failure | null;
  /** Sets the bytes to 0. */
  [Symbol.dispose](): void;
}

interface Held {
  bytes: number;
  /** When the client has last read, or when the bytes began to wait. */
  advancedMs: number;
  readonly cutOff: (() => void) | null;
}

const tooLarge = Symbol("too large");

export class ResponseBudget {
  /** The time for all sliced work. */
  readonly slices = new SliceBudget();
  /** The time for scans of requests that wait for the disk. */
  readonly scanTime: TimeShare;
  /** The time for scans that no request waits for. */
  readonly backgroundTime: TimeShare;
  readonly scans: ScanBudget;
  /** The number of listings that keep rows between their steps. */
  keepingCount = 0;
  /** Requests that got `noResponseRoom`. */
  rejectedTotal = 0;
  /** Responses that were ended to make room. */
  cutOffTotal = 0;
  /** Called after a turn with the bytes that were read or held since the last call. Tiny responses do not count. */
  afterTurn: ((usedBytes: number) => void) | null = null;
  readonly #limits: ResponseLimits;
  readonly #clock: BudgetClock;
  readonly #held = new Set<Held>();
  #smallBytes = 0;
  #largeBytes = 0;
  /** These do not lower the allowance. Otherwise responses could wait for each other to be completed. */
  #collectedBytes = 0;
  /** The responses that have collected parts, oldest first. */
  readonly #collecting = new Set<ResponseParts>();
  /** The part of `#collectedBytes` that is reserved, and the requests that wait for a reservation. */
  #reservedBytes = 0;
  readonly #reserving = new Set<() => boolean>();
  #newlyHeldBytes = 0;
  /** The bytes that this turn has read, and the part of them that belongs to small responses. */
  #turnBytes = 0;
  #turnSmallBytes = 0;
  /** The part of `#turnBytes` that waiting and postponed reads have taken. */
  #earlierBytes = 0;
  /** Reads that need the whole allowance, in the order of their arrival. */
  readonly #waiting = new Set<() => void>();
  /** Reads of unknown size that wait for the next turn. */
  readonly #postponed: (() => void)[] = [];
  #isNewestNext = false;
  #isTurnScheduled = false;
  #isSweepScheduled = false;

  constructor(limits: ResponseLimits, clock: BudgetClock) {
    this.#limits = limits;
    this.#clock = clock;
    const spend = (ms: number): void => this.slices.spend(ms, clock.monotonicMs());
    this.scanTime = new TimeShare(clock, 1 / 2, spend);
    this.backgroundTime = new TimeShare(clock, 1 / 10, spend);
    const bytesMax = limits.responseBytesMax * reservedShare;
    this.scans = new ScanBudget({ clock, bytesMax, collect: () => this.collect(), onSpend: spend });
  }

  /** The bytes of all responses that are held or collected. */
  get bytes(): number {
    return this.#smallBytes + this.#largeBytes + this.#collectedBytes;
  }

  /** The number of reads and watchers that wait for room. */
  get waitingCount(): number {
    return this.#waiting.size + this.#reserving.size;
  }

  // ------------------------------------------------------------------ reading

  /** The maximum bytes that a read may take now, without waiting. Call `spend` after the read. */
  get allowance(): number {
    if (this.#waiting.size === 0 && this.#hasLargeRoom && !this.#isTurnSpent) return Infinity;
    return this.#hasSmallRoom ? smallResponseBytesMax : tinyResponseBytesMax;
  }

  spend(bytes: number): void {
    this.scans.noteRead();
    if (bytes <= tinyResponseBytesMax) return;
    this.#turnBytes += bytes;
    if (bytes <= smallResponseBytesMax) this.#turnSmallBytes += bytes;
    this.#scheduleTurn();
  }

  /** Calls `run` when it may read any size. `run` must not throw. Call the result to stop waiting. */
  whenRoom(run: () => void): () => void {
    this.#waiting.add(run);
    this.#scheduleTurn();
    this.#scheduleSweep();
    return () => void this.#waiting.delete(run);
  }

  /** Returns the result of `read`, or a promise if it has to wait. After `responseWaitMs`, that resolves to `noResponseRoom`. */
  read<T>(read: MeteredRead<T>, wait?: RoomWait): T | Promise<T | Failure> {
    const mustPostpone = this.#turnBytes - this.#earlierBytes >= turnBytesMax;
    const bytesMax = Math.min(this.allowance, wait?.givesWay ? smallResponseBytesMax : Infinity);
    const result = mustPostpone ? tooLarge : this.#attempt(read, bytesMax);
    if (result !== tooLarge) return result;
    const later = this.#readLater(read, wait?.heldBytes ?? 0, mustPostpone);
    return wait?.during?.(later) ?? later;
  }

  #attempt<T>(read: MeteredRead<T>, bytesMax: number): T | typeof tooLarge {
    const meter = { bytesMax, bytes: 0 };
    const result = read(meter);
    this.spend(meter.bytes);
    return meter.bytes > bytesMax ? tooLarge : result;
  }

  #readLater<T>(
    read: MeteredRead<T>,
    heldBytes: number,
    isPostponed: boolean,
  ): Promise<T | Failure> {
    const request = this.collect();
    const failure = request.set(heldBytes);
    return new Promise<T | Failure>((resolve, reject) => {
      if (failure !== null) return resolve(failure);
      let isLate = false;
      const attempt = (bytesMax: number): void => {
        try {
          const result = this.#attempt(read, bytesMax);
          if (result === tooLarge && !isLate) return void this.whenRoom(withRoom);
          resolve(result === tooLarge ? this.#rejected() : result);
        } catch (error) {
          reject(error);
        }
        timer.cancel();
      };
      const inLaterTurn = (): void => attempt(this.allowance);
      const withRoom = (): void => attempt(Infinity);
      const timer = this.#clock.after(this.#limits.responseWaitMs, () => {
        // A postponed read may be small, so it still gets its attempt.
        isLate = true;
        if (this.#waiting.delete(withRoom)) resolve(this.#rejected());
      });
      if (isPostponed) this.#postponed.push(inLaterTurn);
      else this.whenRoom(withRoom);
    }).finally(() => request.set(0));
  }

  /** Resolves after the node has handled other input. */
  nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#clock.soon(resolve));
  }

  // ------------------------------------------------------------------ holding

  /** `cutOff` ends the response, so that its client notices. It must not throw. Null if the response cannot be ended. */
  charge(cutOff: (() => void) | null): ResponseCharge {
    const held: Held = { bytes: 0, advancedMs: 0, cutOff };
    return {
      set: (bytes) => this.#resize(held, bytes),
      advanced: () => void (held.advancedMs = this.#clock.monotonicMs()),
    };
  }

  collect(): ResponseParts {
    let own = 0;
    const parts: ResponseParts = {
      set: (bytes) => {
        const isGrowing = bytes > own;
        if (bytes > 0) this.#collecting.add(parts);
        else this.#collecting.delete(parts);
        this.#collectedBytes += bytes - own;
        own = bytes;
        const [oldest] = this.#collecting;
        // The oldest response does not give way to later ones. Otherwise all could be rejected before any is complete.
        const ignoredBytes = oldest === parts ? this.#collectedBytes : own;
        return isGrowing ? this.#rejectionOf(bytes, ignoredBytes) : null;
      },
      [Symbol.dispose]: () => void parts.set(0),
    };
    return parts;
  }

  /** Returns the function that ends the reservation. Null if there is no room now. */
  tryReserve(bytes: number): (() => void) | null {
    return this.#reserving.size === 0 ? this.#reserveNow(bytes) : null;
  }

  /** Waits for a reservation, at most for `responseWaitMs`. */
  reserve(bytes: number): Promise<(() => void) | Failure> {
    return new Promise((resolve) => {
      const attempt = (): boolean => {
        const release = this.#reserveNow(bytes);
        if (release === null) return false;
        timer.cancel();
        resolve(release);
        return true;
      };
      const timer = this.#clock.after(this.#limits.responseWaitMs, () => {
        this.#reserving.delete(attempt);
        resolve(this.#rejected());
      });
      this.#reserving.add(attempt);
      this.#scheduleTurn();
    });
  }

  #reserveNow(bytes: number): (() => void) | null {
    const isFull = this.#reservedBytes >= reservedShare * this.#limits.responseBytesMax;
    if (isFull || !this.#hasLargeRoom) return null;
    const count = (sign: 1 | -1): void => {
      this.#reservedBytes += sign * bytes;
      this.#collectedBytes += sign * bytes;
    };
    count(1);
    return () => {
      count(-1);
      this.#newlyHeldBytes += bytes;
      this.#scheduleTurn();
    };
  }

  /** The failure of a read whose response of this size was made on another node. Null if the response has room. */
  rejectionOf(bytes: number): Failure | null {
    return this.#rejectionOf(bytes, 0);
  }

  #rejectionOf(bytes: number, ignoredBytes: number): Failure | null {
    const isSmall = bytes <= (this.#hasSmallRoom ? smallResponseBytesMax : tinyResponseBytesMax);
    const isCrowded = this.bytes - ignoredBytes >= crowdedShare * this.#limits.responseBytesMax;
    return isCrowded && !isSmall ? this.#rejected() : null;
  }

  #rejected(): Failure {
    this.rejectedTotal++;
    this.#scheduleSweep();
    return noResponseRoom;
  }

  #resize(held: Held, given: number): void {
    const bytes = given > tinyResponseBytesMax ? given : 0;
    if (bytes === held.bytes) return;
    if (held.bytes === 0) held.advancedMs = this.#clock.monotonicMs();
    this.#newlyHeldBytes += Math.max(0, bytes - held.bytes);
    this.#count(held.bytes, -1);
    this.#count(bytes, 1);
    held.bytes = bytes;
    if (bytes === 0) this.#held.delete(held);
    else this.#held.add(held);
    const mayWake = this.waitingCount > 0 && this.#hasLargeRoom;
    const isOver = this.bytes > this.#limits.responseBytesMax;
    if (mayWake || isOver || this.#newlyHeldBytes >= turnBytesMax) this.#scheduleTurn();
  }

  #count(bytes: number, sign: 1 | -1): void {
    if (bytes > smallResponseBytesMax) this.#largeBytes += sign * bytes;
    else this.#smallBytes += sign * bytes;
  }

  // ------------------------------------------------------------------ turns

  /** Small responses beyond their share take the room of large responses. */
  get #hasLargeRoom(): boolean {
    const { responseBytesMax } = this.#limits;
    const beyond = Math.max(0, this.#smallBytes - smallShare * responseBytesMax);
    return this.#largeBytes + beyond < largeShare * responseBytesMax;
  }

  get #hasSmallRoom(): boolean {
    return this.#smallBytes + this.#turnSmallBytes < smallShare * this.#limits.responseBytesMax;
  }

  get #isTurnSpent(): boolean {
    return this.#turnBytes >= turnBytesMax;
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.#clock.soon(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#isTurnScheduled = false;
    this.afterTurn?.(this.#turnBytes + this.#newlyHeldBytes);
    this.#newlyHeldBytes = 0;
    this.#turnBytes = this.#turnSmallBytes = 0;
    this.#keepWithinBudget();
    for (const attempt of this.#reserving) {
      if (!attempt()) break;
      this.#reserving.delete(attempt);
    }
    for (const run of this.#waiting) {
      if (!this.#hasLargeRoom || this.#isTurnSpent) break;
      this.#waiting.delete(run);
      run();
    }
    // Postponed reads, and then new reads, get bytes of their own. So no number of large reads keeps a small read out.
    const endBytes = this.#turnBytes + turnBytesMax;
    while (this.#postponed.length > 0 && this.#turnBytes < endBytes) {
      // The newest and the oldest take turns, so that a small read does not wait for a whole burst of large ones.
      this.#isNewestNext = !this.#isNewestNext;
      (this.#isNewestNext ? this.#postponed.pop() : this.#postponed.shift())?.();
    }
    this.#earlierBytes = this.#turnBytes;
  }

  // ------------------------------------------------------------------ making room

  /** The largest response does not count, because one response may be larger than a small budget. */
  #keepWithinBudget(): void {
    const { responseBytesMax } = this.#limits;
    if (this.bytes <= responseBytesMax) return;
    let largestBytes = 0;
    for (const { bytes } of this.#held) largestBytes = Math.max(largestBytes, bytes);
    const oldestFirst = [...this.#held].sort((a, b) => a.advancedMs - b.advancedMs);
    this.#cutOff(oldestFirst, () => this.bytes - largestBytes <= responseBytesMax);
  }

  #scheduleSweep(): void {
    if (this.#isSweepScheduled) return;
    this.#isSweepScheduled = true;
    this.#clock.after(sweepMs, () => this.#sweep());
  }

  #sweep(): void {
    this.#isSweepScheduled = false;
    const stalledMs = this.#clock.monotonicMs() - this.#limits.responseStallMs;
    const stalled = [...this.#held].filter(({ advancedMs }) => advancedMs <= stalledMs);
    this.#cutOff(
      stalled.sort((a, b) => b.bytes - a.bytes),
      () => this.#hasLargeRoom,
    );
    if (this.waitingCount > 0) this.#scheduleSweep();
  }

  #cutOff(candidates: readonly Held[], isEnough: () => boolean): void {
    for (const held of candidates) {
      if (isEnough()) return;
      if (held.cutOff === null || held.bytes === 0) continue;
      this.cutOffTotal++;
      this.#resize(held, 0);
      held.cutOff();
    }
  }
}
