/**
 * Watches the free space on this node's disk. The room of a majority of the voters decides about writes (`group-space.ts`):
 *
 *   - ok     writes are accepted
 *   - low    less is free than the watermark, or few inodes: only commands that add no data are accepted (`space-reserve.ts`)
 *   - full   something could not be written: every command is rejected
 *
 * A delete with an idempotency key stores that key. If the leader itself has less than half of the watermark, it
 * also rejects deletes whose key has a day's life, because their keys would fill the disk.
 *
 * A part of the disk is reserved. It is released when the disk is full, so that the node can still write what
 * frees space: a delete, a checkpoint. No delete frees space before the pending checkpoint has ended, so the reserve grows
 * with that checkpoint, and a small disk has small checkpoints.
 *
 * The history uses only space that is well above the watermark, and gives it back
 * before the disk is low. Backups give their space back before the history does (`../../sharing/disk-room.ts`).
 */

import type { Room } from "../../../protocol/peer-message.ts";
import { assert, unreachable } from "../../../base/assert.ts";
import type { HistoryStore } from "../../../state/history/port.ts";
import type { StateMachine } from "../../../state/port/port.ts";
import {
  historyFactor,
  spareForHistory,
  watermarkOf,
  watermarkPart,
} from "../../../store/disk-levels.ts";
import type { DiskRoom, DiskShare } from "../../sharing/disk-room.ts";
import { reserveBytesMax, type Shortage } from "./space-reserve.ts";
import type { DiskSpace, ReplicaPorts } from "../../../ports.ts";

export interface DiskMonitorOptions extends Pick<ReplicaPorts, "limits" | "warn"> {
  readonly space: DiskSpace;
  readonly machine: Pick<
    StateMachine,
    "dataBytes" | "stateBytes" | "unsyncedBytes" | "reusableBytes"
  >;
  readonly history?: Pick<HistoryStore, "bytes" | "partBytes" | "displacedBytes" | "fit">;
  readonly shared?: { readonly diskRoom?: DiskRoom };
}

/**
 * What the node writes. After a write that found the disk full, only a successful write of the same kind shows that
 * the disk has space for it.
 */
export type DiskUse = "log" | "state" | "checkpoint" | "note" | "vote";

/** How much a replica can still store while its disk is short of space. */
export interface Allowance {
  /** Maximum size of the data. */
  readonly dataBytes: number;
  /** The free space, or the reserve if that is more. */
  readonly usableBytes: number;
}

/** The reserve is at most this part of the whole disk. */
const reservePart = 1 / 32;
/** The reserve grows in steps of this size. */
const reserveStepBytes = 1 << 20;
/** With fewer free inodes, the disk is low. A restart, a snapshot and a new segment of a log all create files. */
const freeInodesMin = 64;
/** To end `low`, this many times the watermark must be free. Otherwise the node would switch back and forth. */
const easedFactor = 1.25;
/** While the disk is low, writes that add no data may store this part of the watermark, and at most half of what is free. */
const growthPart = 1 / 4;
/** On a low disk, the data may grow by this part of what is free, or of the reserve if that is more. */
const allowancePart = 1 / 4;
/** All replicas of a node share the disk. Their data stops growing when only this part is left of what was free. */
const keptPart = 1 / 2;
/** Below this part of the watermark, no key with a day's life is stored. */
const scarcePart = 1 / 2;
/** Backups leave this part of the smallest watermark as a margin, but at most the size of the data, because their loans do not count their temporary files. */
const backupMarginPart = 1 / 8;

/** The free space is measured again after this many written bytes. */
const measureBytes = 256 << 10;

/** A small disk may be low before each checkpoint. If a shortage returns within this time, the log names its end only after this time. */
const calmMs = 60_000;

export class DiskMonitor implements DiskShare {
  readonly #options: DiskMonitorOptions;
  #allowance: Allowance = { dataBytes: Infinity, usableBytes: Infinity };
  /** The allowance leaves this much of the usable space. It is fixed when the disk becomes low. */
  #keptBytes = 0;
  #freeBytes = 0;
  #totalBytes = 0;
  #neededBytes = 0;
  /** The size of the history after its last `fit`. */
  #fittedBytes: number;
  /** The `displacedBytes` of the history that the room knows of. */
  #displacedBytes = 0;
  /** The last backup was smaller than its data by `part`. Later data may save nothing, so only `dataBytes` count. */
  #saving = { part: 0, dataBytes: 0 };
  #reservableBytes = 0;
  /** Bytes written since the last measurement. */
  #wroteBytes = 0;
  #isLow = false;
  /** The number of free inodes, if only the inodes make the disk low. */
  #fewInodes: number | null = null;
  /** Less is free than `scarcePart` of the watermark. */
  #isScarce = false;
  /** The kinds that found the disk full and have not been written since. */
  readonly #full = new Set<DiskUse>();
  #checkedMs = -Infinity;
  /** The state that the log of the node has named last. */
  #logged: Room;
  /** Until this time, the end of a shortage is not logged. */
  #calmAtMs = -Infinity;

  constructor(options: DiskMonitorOptions) {
    this.#options = options;
    this.#fittedBytes = this.historyBytes;
    this.#measure();
    this.#logged = this.lacksInodes ? "ok" : this.own;
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  get lacksInodes(): boolean {
    return this.#fewInodes !== null;
  }

  /** Free space below which the disk is low. */
  get neededBytes(): number {
    return this.#neededBytes;
  }

  /** The largest checkpoint that the reserve can cover. A tiny disk does not force a checkpoint for each write. */
  get checkpointBytesMax(): number {
    return Math.max(reserveStepBytes, this.#reservableBytes);
  }

  /** The free space that backups must leave, so that the history stays and the disk is not low. */
  get keptFreeBytes(): number {
    const { limits, machine } = this.#options;
    const watermark = this.#neededBytes;
    const hasHistory = this.historyBytes > 0;
    const marginBytes = Math.min(
      machine.dataBytes,
      backupMarginPart * Math.min(watermark, limits.diskFreeBytesMin),
    );
    return machine.unsyncedBytes + (hasHistory ? historyFactor : 1) * watermark + marginBytes;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  get unsyncedBytes(): number {
    return this.#options.machine.unsyncedBytes;
  }

  get dataBytes(): number {
    return this.#options.machine.dataBytes;
  }

  get backupBytes(): number {
    const { part, dataBytes } = this.#saving;
    return this.dataBytes - part * Math.min(dataBytes, this.dataBytes);
  }

  backedUp(dataBytes: number, fileBytes: number): void {
    this.#saving = { part: 1 - fileBytes / Math.max(1, dataBytes), dataBytes };
  }

  get historyBytes(): number {
    return this.#options.history?.bytes ?? 0;
  }

  get historyPartBytes(): number {
    return this.#options.history?.partBytes ?? 0;
  }

  shortenHistory(bytes: number): number {
    return this.#fitHistory(-bytes);
  }

  /** The space on this node's own disk. */
  get own(): Room {
    if (this.#full.size > 0) return "full";
    return this.#isLow ? "low" : "ok";
  }

  /** Whether the database has found the disk full, while the log can still store entries. */
  get isOnlyStateFull(): boolean {
    return (
      this.#full.size > 0 && [...this.#full].every((use) => use === "state" || use === "checkpoint")
    );
  }

  /** Measures the free space every `diskCheckMs`. Returns whether it did. */
  tick(nowMs: number): boolean {
    if (nowMs - this.#checkedMs < this.#options.limits.diskCheckMs) return false;
    this.#checkedMs = nowMs;
    this.#measure();
    this.#logChange();
    return true;
  }

  /** Counts written bytes. Many in a short time may fill the disk before the next tick measures it. */
  wrote(bytes: number): void {
    this.#wroteBytes += bytes;
    if (this.#wroteBytes < measureBytes) return;
    this.#measure();
    this.#logChange();
  }

  /** Called when a write found the disk full. Returns true if space was released: retry at once. */
  foundFull(use: DiskUse): boolean {
    if (this.releaseSpace()) return true;
    this.#full.add(use);
    this.#measure();
    this.#logChange();
    return false;
  }

  /** Deletes the history, or else a part of the reserve. False if neither is left. The history stays while backups return their space. */
  releaseSpace(): boolean {
    const { shared, space } = this.#options;
    const hasLoans = (shared?.diskRoom?.lentBytes ?? 0) > 0;
    if (hasLoans && this.#fitBackups(space.measure().freeBytes) > 0) return space.release();
    return this.#fitHistoryToQuota() > 0 || this.shortenHistory(Infinity) > 0 || space.release();
  }

  /** A node may reach a large quota again and again, so it deletes only the history that a disk of that size would not hold. */
  #fitHistoryToQuota(): number {
    const { limits, machine, space } = this.#options;
    const quota = this.historyBytes > 0 ? space.measureQuota?.() : null;
    if (!quota) return 0;
    const watermarkBytes = watermarkOf(
      limits.diskFreeBytesMin,
      machine.stateBytes,
      quota.totalBytes,
    );
    const { unsyncedBytes } = machine;
    return this.#fitHistory(spareForHistory({ ...quota, unsyncedBytes, watermarkBytes }));
  }

  /** Called after a successful write. */
  foundRoom(use: DiskUse): void {
    if (this.#full.delete(use)) this.#logChange();
  }

  get allowance(): Allowance {
    return this.#allowance;
  }

  /** The limits for writes while this replica leads, and no majority has enough space. */
  get shortage(): Shortage {
    const leftBytes = this.#freeBytes + this.#options.machine.reusableBytes;
    return {
      reserveBytes: Math.min(reserveBytesMax, this.#neededBytes * growthPart, leftBytes / 2),
      allowedBytes: 0,
      rejectsOverwrites: true,
      isScarce: this.#isScarce,
    };
  }

  /** Before that, the room of the node does not count this replica. */
  get #hasTicked(): boolean {
    return this.#checkedMs > -Infinity;
  }

  #measure(): void {
    const { space, limits, machine, shared } = this.#options;
    this.#wroteBytes = 0;
    const { freeBytes: measured, totalBytes, inodes } = space.measure();
    assert(measured >= 0 && totalBytes >= 0, "a disk has a size");
    const room = shared?.diskRoom;
    const wasLow = this.#isLow;
    // A start takes no history from other replicas, unless it is the start of a restored replica.
    const mayTakeHistory = !wasLow && (this.#hasTicked || room?.restoring?.isBusy);
    this.#totalBytes = totalBytes;
    this.#saving.dataBytes = Math.min(this.#saving.dataBytes, machine.dataBytes);
    const watermark = watermarkOf(limits.diskFreeBytesMin, machine.stateBytes, totalBytes);
    this.#neededBytes = watermark;
    const lentBytes = this.#fitBackups(measured);
    const { unsyncedBytes, reusableBytes } = machine;
    const spareBytes = spareForHistory({
      freeBytes: measured + lentBytes,
      unsyncedBytes,
      watermarkBytes: watermark,
    });
    let freeBytes = measured + this.#fitHistory(spareBytes);
    // The next checkpoint writes `unsyncedBytes` to the state's file. That file reuses the space of deleted
    // rows, but the Raft log and the checkpoint need free space outside of it.
    const missingFor = (bytes: number): number =>
      Math.max(bytes - reusableBytes, bytes / 2) - (freeBytes + lentBytes - unsyncedBytes);
    const lacks = (bytes: number): boolean => missingFor(bytes) > 0;
    if (mayTakeHistory) freeBytes += room?.shortenHistories(missingFor(watermark)) ?? 0;
    this.#freeBytes = freeBytes;
    const needed = wasLow ? watermark * easedFactor : watermark;
    const left = freeBytes + lentBytes - unsyncedBytes;
    // Some file systems make inodes from free space, so a lack of bytes is named first.
    this.#fewInodes = inodes && !lacks(needed) && this.#areFew(inodes) ? inodes.free : null;
    this.#isLow = lacks(needed) || this.lacksInodes;
    this.#isScarce = lacks(watermark * scarcePart);
    this.#reservableBytes = Math.floor(totalBytes * reservePart);
    const reserve = Math.min(limits.diskReserveBytes, this.#reservableBytes);
    const usableBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.max(left, reserve));
    if (!wasLow) this.#keptBytes = usableBytes * keptPart;
    const growthBytes = Math.min(usableBytes * allowancePart, usableBytes - this.#keptBytes);
    const dataBytes = machine.dataBytes + machine.reusableBytes + Math.max(0, growthBytes);
    this.#allowance = {
      // It must not rise with the data, or it would never be reached.
      dataBytes: wasLow ? Math.min(dataBytes, this.#allowance.dataBytes) : dataBytes,
      usableBytes,
    };
    if (this.#full.size === 0 && freeBytes >= 2 * reserve)
      this.#reserve(reserve, spareBytes - lentBytes);
  }

  /** Only spare space is reserved for the checkpoint, so that the growth never makes the disk low. */
  #reserve(baseBytes: number, spareBytes: number): void {
    const { machine, space } = this.#options;
    if (baseBytes === 0) return;
    const pendingBytes = Math.max(0, Math.min(machine.unsyncedBytes, spareBytes));
    const addedBytes = pendingBytes - (pendingBytes % reserveStepBytes);
    space.reserve(Math.min(baseBytes + addedBytes, this.#reservableBytes));
  }

  #areFew({ free, total }: { readonly free: number; readonly total: number }): boolean {
    return (
      free < Math.min(freeInodesMin, total * watermarkPart) * (this.lacksInodes ? easedFactor : 1)
    );
  }

  /** Ends the backups that no longer fit. Returns the bytes that backups hold, or are about to return. */
  #fitBackups(freeBytes: number): number {
    const room = this.#options.shared?.diskRoom;
    room?.measured(freeBytes);
    room?.recall();
    return room?.lentBytes ?? 0;
  }

  /** Returns the bytes that the history has deleted. */
  #fitHistory(spareBytes: number): number {
    const { history, shared } = this.#options;
    if (history === undefined) return 0;
    const [{ bytes }, room] = [history, shared?.diskRoom];
    room?.historyAdded(Math.max(0, bytes - this.#fittedBytes));
    const besideBackup = this.#hasTicked && room?.besideBackup;
    history.fit({
      spareBytes,
      totalBytes: this.#totalBytes,
      ...(besideBackup && { besideBackup }),
    });
    this.#fittedBytes = history.bytes;
    const deletedBytes = Math.max(0, bytes - history.bytes);
    room?.historyDisplaced(history.displacedBytes - this.#displacedBytes);
    this.#displacedBytes = history.displacedBytes;
    if (spareBytes < 0) room?.freed(deletedBytes);
    return deletedBytes;
  }

  #logChange(): void {
    const { own } = this;
    const nowMs = this.#checkedMs;
    if (own !== "ok" && nowMs < this.#calmAtMs) this.#calmAtMs = nowMs + calmMs;
    if (own === this.#logged || (own === "ok" && nowMs < this.#calmAtMs)) return;
    if (own === "ok") this.#calmAtMs = nowMs + calmMs;
    this.#logged = own;
    const { machine, warn } = this.#options;
    const free = this.lacksInodes
      ? `free inodes: ${this.#fewInodes}`
      : `${Math.floor(this.#freeBytes / 1024)} KiB free`;
    const remedy = this.lacksInodes ? "delete other files" : "free space";
    const unsyncedKiB = Math.floor(machine.unsyncedBytes / 1024);
    const needs =
      unsyncedKiB > 0 && !this.lacksInodes
        ? `, of which the next checkpoint needs ${unsyncedKiB} KiB`
        : "";
    switch (own) {
      case "ok":
        warn(`the disk has space again (${free}): the node accepts writes`);
        break;
      case "low":
        warn(
          `the disk is nearly full (${free}${needs}): writes that add data need a majority of other nodes with room; ${remedy}`,
        );
        break;
      case "full":
        warn(
          `the disk is full (${free}): the node writes nothing until there is space; delete other files`,
        );
        break;
      default:
        unreachable(own);
    }
  }
}
