/**
 * Decides which writes a leader accepts during a *shortage*: while the data is above its quota (`quota.ts`), or the disk of a
 * voter is low (`disk-monitor.ts`). It decides by what a write does to the size (`server/state/keys/write-effect.ts`).
 *
 * Work that frees space often stores a little first: an idempotency key, a lock, the tombstone of an object. The *reserve* is
 * the number of bytes by which such writes may make the data grow.
 *
 *   purpose               accepted
 *   frees                 always
 *   dismantles            if it fits into the reserve
 *   upkeep                if it fits into the first three quarters
 *   neutral, overwrites   if it fits into the first quarter
 *   adds                  never
 *
 * So no kind of write can stop a kind that matters more. A write that stores nothing always fits, such as the renewal of a
 * lease. An idempotency key with a day's life gets only the first quarter, because its space is not free again for two days.
 *
 * The used part of the reserve is the measured size above the *floor*. The floor begins at the size at which the shortage was
 * found, and follows the size down. Each removed row that is older than the shortage raises the floor a little, which pays for
 * the idempotency keys of that work. So a backlog of any size can be worked off, and the growth is still bounded: by the reserve,
 * plus a fixed amount for each row that the data had.
 *
 * The effect is found on the applied rows, and writes in flight may change it. So a write that shares a key with one of them
 * must fit with all that it writes. Otherwise many writes could each replace the same large value by a new key.
 *
 * Nothing here is replicated. A new leader begins with a whole reserve.
 */

import type { Index } from "../../../raft/entry.ts";
import { chainLinkIn } from "../../../state/commands/command-codec.ts";
import { machineNumbers, type MachineNumber } from "../../../state/commands/command-header.ts";
import type { StateMachine } from "../../../state/port/port.ts";
import type { WritePurpose } from "../../../state/keys/quota-rules.ts";
import type { EffectState, WriteEffect } from "../../../state/keys/write-effect.ts";
import { machineOf } from "../../../state/machines.ts";

export interface Shortage {
  readonly reserveBytes: number;
  /** The floor never falls below this size: the quota, or 0 for a disk. */
  readonly allowedBytes: number;
  /** Whether a value of equal size is rejected. The log stores it, which counts on a disk but not in a quota. */
  readonly rejectsOverwrites: boolean;
  /** Whether so little is left that no idempotency key with a day's life is stored. */
  readonly isScarce: boolean;
}

/** A command without its header. */
export interface OfferedWrite {
  readonly command: Uint8Array;
  readonly machineNumber: MachineNumber;
}

export type ReserveState = EffectState & Pick<StateMachine, "dataBytes" | "unflushedBytes">;

/** Maximum size of a reserve. */
export const reserveBytesMax: number = 64 << 20;
/** The part of the reserve that each kind of write may use. A write that frees space needs it only in a race. */
const parts: Readonly<Record<Exclude<WritePurpose, "adds">, number>> = {
  dismantles: 1,
  frees: 3 / 4,
  upkeep: 3 / 4,
  neutral: 1 / 4,
  overwrites: 1 / 4,
};
/** The removal of a row that is older than the shortage raises the floor by this many bytes. */
const rowCreditBytes = 2 << 10;

/** Accepted writes that are not applied yet. */
interface InFlight {
  /** The last entry that may have one of them. */
  lastIndex: Index;
  readonly keys: string[];
  /** The most that they can add, and the part of it that they are expected to add. */
  heldBytes: number;
  growthBytes: number;
}

/** The reserve of one shortage. */
export class SpaceReserve {
  readonly #state: ReserveState;
  /** The last entry of the log when the shortage was found. The effects of the entries up to here are unknown. */
  readonly #startIndex: Index;
  #floorBytes = Infinity;
  /** Oldest first. */
  readonly #inFlight: InFlight[] = [];
  /** For each key, the number of writes in flight that change it. */
  readonly #changing = new Map<string, number>();
  #heldBytes = 0;
  /** The growth by applied writes that `dataBytes` does not show before the next flush. */
  #unflushedBytes = 0;

  constructor(state: ReserveState, lastIndex: Index) {
    this.#state = state;
    this.#startIndex = lastIndex;
  }

  /**
   * Returns whether each write is accepted. `lastIndex` is the end of the log before these writes. Call `proposed` after the
   * accepted writes were proposed.
   */
  admit(writes: readonly OfferedWrite[], shortage: Shortage, lastIndex: Index): boolean[] {
    this.#settle(shortage);
    const flight: InFlight = { lastIndex, keys: [], heldBytes: 0, growthBytes: 0 };
    let isAlone = this.#state.applied.appliedIndex >= lastIndex;
    const accepted = requestsIn(writes).flatMap(({ machineNumber, commands, isWhole }) => {
      const effect = isWhole ? machineOf(machineNumber).effectOf(this.#state, commands) : null;
      const isAccepted = effect !== null && this.#take(effect, shortage, { flight, isAlone });
      if (isAccepted) isAlone = false;
      return commands.map(() => isAccepted);
    });
    if (accepted.includes(true)) this.#inFlight.push(flight);
    return accepted;
  }

  /** `lastIndex` is the end of the log now. */
  proposed(lastIndex: Index): void {
    const last = this.#inFlight.at(-1);
    if (last !== undefined) last.lastIndex = lastIndex;
  }

  get #sizeBytes(): number {
    return this.#state.dataBytes + this.#unflushedBytes;
  }

  /** Forgets the writes that are applied, and lowers the floor to the size. */
  #settle({ allowedBytes }: Shortage): void {
    const { applied, unflushedBytes } = this.#state;
    const open = this.#inFlight.findIndex(({ lastIndex }) => lastIndex > applied.appliedIndex);
    for (const flight of this.#inFlight.splice(0, open === -1 ? Infinity : open)) {
      for (const key of flight.keys) this.#count(key, -1);
      this.#heldBytes -= flight.heldBytes;
      this.#unflushedBytes += flight.growthBytes;
    }
    this.#unflushedBytes = Math.min(this.#unflushedBytes, unflushedBytes);
    // The writes from before the shortage are no part of the reserve.
    if (applied.appliedIndex < this.#startIndex) return;
    const sizeBytes = this.#sizeBytes + this.#heldBytes;
    this.#floorBytes = Math.max(allowedBytes, Math.min(this.#floorBytes, sizeBytes));
  }

  /** `isAlone`: no other write is in flight. */
  #take(
    effect: WriteEffect,
    shortage: Shortage,
    { flight, isAlone }: { readonly flight: InFlight; readonly isAlone: boolean },
  ): boolean {
    const { purpose, hasDayKey, growthBytes, changedKeys, conditionKeys } = effect;
    if (purpose === "adds" || (hasDayKey && shortage.isScarce)) return false;
    if (purpose === "overwrites" && shortage.rejectsOverwrites) return false;
    const isChanging = (key: string): boolean => this.#changing.has(key);
    const isCertain = !changedKeys.some(isChanging) && !conditionKeys.some(isChanging);
    const freeBytes = (part: number): number => part * shortage.reserveBytes - this.#usedBytes;
    const fits = (bytes: number, part: number): boolean => bytes === 0 || bytes <= freeBytes(part);

    const part = hasDayKey ? parts.neutral : parts[purpose];
    const isFree = purpose === "frees" && isCertain;
    if (!isFree && !fits(growthBytes, part)) return false;
    const riskBytes =
      (isCertain ? 0 : effect.writtenBytes - growthBytes) + (isAlone ? 0 : effect.skippedBytes);
    if (!fits(riskBytes, Math.max(part, parts.upkeep))) return false;

    flight.growthBytes += growthBytes;
    flight.heldBytes += growthBytes + riskBytes;
    this.#heldBytes += growthBytes + riskBytes;
    for (const key of changedKeys) {
      flight.keys.push(key);
      this.#count(key, 1);
    }
    if (isCertain) {
      const oldRows = effect.removed.filter((revision) => revision <= this.#startIndex);
      this.#floorBytes += rowCreditBytes * oldRows.length;
    }
    return true;
  }

  get #usedBytes(): number {
    const { appliedIndex } = this.#state.applied;
    if (appliedIndex < this.#startIndex) return this.#heldBytes;
    return Math.max(0, this.#sizeBytes + this.#heldBytes - this.#floorBytes);
  }

  #count(key: string, by: 1 | -1): void {
    const count = (this.#changing.get(key) ?? 0) + by;
    if (count === 0) this.#changing.delete(key);
    else this.#changing.set(key, count);
  }
}

/** The commands of one request. */
interface OfferedRequest {
  readonly machineNumber: MachineNumber;
  readonly commands: Uint8Array[];
  /** False if the end of a chain is missing. */
  isWhole: boolean;
}

/** Keeps the entries of a chain together. If only a later one were rejected, the request would be half executed. */
function requestsIn(writes: readonly OfferedWrite[]): OfferedRequest[] {
  const requests: OfferedRequest[] = [];
  let lastKey: string | null = null;
  for (const { command, machineNumber } of writes) {
    const link = machineNumber === machineNumbers.keys ? chainLinkIn(command) : null;
    const isWhole = link?.hasNext !== true;
    const open = requests.at(-1);
    if (open?.isWhole === false && link !== null && link.after === lastKey) {
      open.commands.push(command);
      open.isWhole = isWhole;
    } else requests.push({ machineNumber, commands: [command], isWhole });
    lastKey = link?.requestKey ?? null;
  }
  return requests;
}
