/**
 * Makes, sends and receives snapshots: the whole state at one index. A follower gets a snapshot if the log
 * of the leader no longer has the entries that it needs.
 *
 * Sending:
 *
 * 1. `make` and `work` write the state to a file in `group-G/snapshots`, in small slices.
 * 2. `read` returns parts of the file for each follower.
 *
 * If the file would not fit, the rows are sent straight from the state (`fileless-snapshot.ts`).
 *
 * Receiving:
 *
 * 1. `accept` begins or continues, and `write` takes the bytes as they arrive.
 * 2. `build` writes the rows to a new state database, which is not used yet. `save` makes them durable (`incoming.ts`).
 * 3. `prepareInstall` does the last writes that need room.
 * 4. `install` replaces the state, and the log then continues after the snapshot. The log notes this step
 *    (`storage/log/reset.ts`), so a crash leaves either the old state with its log, or the new one.
 *
 * A start deletes all files in this directory. So a sender that restarts makes a new snapshot.
 */

import type {
  SnapshotDamage,
  SnapshotInfo,
  SnapshotPart,
  SnapshotStore,
} from "../../server/ports.ts";
import { assert, must } from "../../server/base/assert.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { Index } from "../../server/raft/entry.ts";
import type { StateMachine, StateView } from "../../server/state/port/port.ts";
import {
  DiskError,
  isFullDisk,
  readFully,
  writeFully,
  type Disk,
  type DiskFile,
} from "../disk/disk.ts";
import type { RaftLog } from "../log/raft-log.ts";
import { isFullDatabase } from "../sqlite/port.ts";
import { FileSource } from "./chunk-file.ts";
import { FilelessSnapshot } from "./fileless-snapshot.ts";
import type { SnapshotHead } from "./format.ts";
import { contradiction, IncomingSnapshot, partOf, type Part } from "./incoming.ts";
import { SnapshotReader } from "./reader.ts";
import { SortedView } from "./sorted-view.ts";
import { SnapshotWriter } from "./writer.ts";

export interface SnapshotFilesOptions {
  readonly disk: Disk;
  /** Directory of the group. */
  readonly directory: string;
  readonly group: number;
  readonly clusterId: string;
  /** Returns a random integer below 2^48. */
  readonly drawId: () => number;
  readonly machine: StateMachine;
  readonly log: Pick<RaftLog, "prepareReset" | "cancelReset" | "reset">;
  /** The members if no configuration was applied yet. */
  readonly formed: Configuration;
  /** Verify each file by reading it back, because its receivers cannot report damage. Default: false. */
  readonly readsBack?: boolean;
}

interface Outgoing {
  readonly head: SnapshotHead;
  readonly view: StateView;
  readonly writer: SnapshotWriter;
  /** Reads the written file back. Null until everything is written. */
  check: SnapshotReader | null;
}

interface Fileless extends Pick<Outgoing, "head" | "view"> {
  readonly snapshot: FilelessSnapshot;
  /** Null during the first pass. */
  info: SnapshotInfo | null;
}

function infoOf({ id, applied }: SnapshotHead, bytes: number): SnapshotInfo {
  const configuration = must(applied.configuration, "a snapshot has members");
  return {
    id,
    bytes,
    lastIndex: applied.appliedIndex,
    lastTerm: applied.appliedTerm,
    configuration,
  };
}

/** A file fits if this many times the size of the state is free. */
const fileRoomFactor = 1.25;
/** A node accepts a snapshot if this many times its size is free, because a table needs more space than its rows. */
export const snapshotFactor = 1.5;
/** Maximum space that a node reserves for the installation of a snapshot. */
export const installBytesMax: number = 4 << 20;

const isFull = (error: unknown): boolean =>
  (error instanceof DiskError && error.code === "ENOSPC" && error.operation !== "fdatasync") ||
  isFullDatabase(error);

function unlessFull<Result>(run: () => Result): Result | null {
  try {
    return run();
  } catch (error) {
    if (!isFull(error)) throw error;
    return null;
  }
}

export class SnapshotFiles implements SnapshotStore {
  readonly #options: SnapshotFilesOptions;
  /** A start deletes the content of this directory. */
  readonly directory: string;
  #newest: { readonly info: SnapshotInfo; readonly file: DiskFile } | null = null;
  #outgoing: Outgoing | null = null;
  /** If it is set, `#newest` and `#outgoing` are null. */
  #fileless: Fileless | null = null;
  /** It is lowered if a state has too many chunks. */
  #filelessBytesMax = Infinity;
  #incoming: IncomingSnapshot | null = null;
  /** Null while a snapshot is being received. Undefined until it is needed, because a store that only sends must not touch it. */
  #part: Part | null | undefined;

  constructor(options: SnapshotFilesOptions) {
    const { disk, directory } = options;
    this.#options = options;
    this.directory = `${directory}/snapshots`;
    if (disk.exists(this.directory)) {
      for (const name of disk.list(this.directory)) disk.removeLarge(this.#path(name));
    }
    disk.makeDirectory(this.directory);
  }

  // ------------------------------------------------------------------ to be sent

  get newest(): SnapshotInfo | null {
    return (this.#fileless ?? this.#newest)?.info ?? null;
  }

  get makingIndex(): Index | null {
    const making = this.#fileless?.info === null ? this.#fileless : this.#outgoing;
    return making?.head.applied.appliedIndex ?? null;
  }

  get isFileless(): boolean {
    return this.#fileless !== null;
  }

  make(roomBytes = Infinity): "full" | null {
    if (this.makingIndex !== null) return null;
    this.#closeFileless();
    const { drawId, formed, group, clusterId, machine, readsBack } = this.#options;
    let view = machine.prepareSnapshot();
    // The receiver gets the entries after the last flush from the log.
    if (view === "full" && readsBack !== true) view = machine.viewLastFlush?.() ?? view;
    if (typeof view === "string") return view === "full" ? view : null;
    const head: SnapshotHead = {
      group,
      clusterId,
      id: drawId(),
      applied: { ...view.applied, configuration: view.applied.configuration ?? formed },
      digest: view.digest,
    };
    if (readsBack === true || !view.readRepeatably || this.#prefersFile(roomBytes))
      return this.#beginFile(view, head);
    this.discard();
    this.#fileless = {
      head,
      view,
      snapshot: new FilelessSnapshot(view, head, this.#usedBytes),
      info: null,
    };
    return null;
  }

  get #usedBytes(): number {
    const { stateBytes, reusableBytes, unsyncedBytes } = this.#options.machine;
    return stateBytes + unsyncedBytes - reusableBytes;
  }

  #prefersFile(roomBytes: number): boolean {
    const { disk, machine } = this.#options;
    const freeBytes = disk.space(this.directory).freeBytes - machine.unsyncedBytes;
    return (
      Math.min(roomBytes, freeBytes) >= fileRoomFactor * this.#usedBytes ||
      this.#usedBytes > this.#filelessBytesMax
    );
  }

  #beginFile(unsorted: StateView, head: SnapshotHead): "full" | null {
    const { disk } = this.#options;
    const view = new SortedView(unsorted, { disk, directory: this.directory });
    try {
      const writer = new SnapshotWriter({ disk, path: this.#path("new"), view, head });
      this.#outgoing = { head, view, writer, check: null };
      return null;
    } catch (error) {
      view.close();
      if (!isFull(error)) throw error;
      return "full";
    }
  }

  work(bytesMax?: number): "more" | "done" | "full" {
    if (this.#fileless) return this.#measureSome(this.#fileless, bytesMax);
    const outgoing = must(this.#outgoing, "a snapshot is being made");
    try {
      return outgoing.check
        ? this.#verify(outgoing, outgoing.check)
        : this.#writeSome(outgoing, bytesMax);
    } catch (error) {
      if (!isFull(error)) throw error;
      this.#stopMaking();
      return "full";
    }
  }

  read(offset: number, bytesMax: number): Uint8Array {
    if (this.#fileless) {
      const { snapshot } = this.#fileless;
      return unlessFull(() => snapshot.read(offset, bytesMax)) ?? new Uint8Array();
    }
    const { info, file } = must(this.#newest, "there is a snapshot to read");
    assert(offset <= info.bytes, "a snapshot is read within its bounds");
    const bytes = new Uint8Array(Math.min(bytesMax, info.bytes - offset));
    const got = readFully(file, offset, bytes);
    if (got === bytes.byteLength) return bytes;
    throw new DiskError(file.path, "read", "EIO", "its end is missing");
  }

  discard(): void {
    this.#closeFileless();
    this.#stopMaking();
    if (!this.#newest) return;
    this.#newest.file.close();
    this.#newest = null;
    this.#options.disk.removeLarge(this.#path("outgoing"));
  }

  #measureSome(fileless: Fileless, bytesMax?: number): "more" | "done" | "full" {
    const { head, snapshot } = fileless;
    const result = unlessFull(() => snapshot.runSlice(bytesMax)) ?? "full";
    if (result === "done") fileless.info = infoOf(head, snapshot.bytes);
    if (result === "done" || result === "more") return result;
    if (result === "tooLarge") this.#filelessBytesMax = this.#usedBytes / 2;
    this.#closeFileless();
    return "full";
  }

  #closeFileless(): void {
    this.#fileless?.view.close();
    this.#fileless = null;
  }

  #writeSome(outgoing: Outgoing, bytesMax?: number): "more" | "done" {
    if (outgoing.writer.runSlice(bytesMax) === "more") return "more";
    outgoing.view.close();
    if (this.#options.readsBack !== true) return this.#complete(outgoing);
    outgoing.check = new SnapshotReader(new FileSource(this.#options.disk, this.#path("new")));
    const head = outgoing.check.readHead();
    if (head === null || typeof head === "string") {
      throw this.#differsFromWritten(head ?? "its head is missing");
    }
    return "more";
  }

  #verify(outgoing: Outgoing, check: SnapshotReader): "more" | "done" {
    const step = check.check();
    if (step === null) return "more";
    if (step !== "end") throw this.#differsFromWritten(step.damage);
    check.close();
    return this.#complete(outgoing);
  }

  #complete(outgoing: Outgoing): "done" {
    outgoing.writer.close();
    this.#outgoing = null;
    this.discard();
    const { disk } = this.#options;
    disk.rename(this.#path("new"), this.#path("outgoing"));
    const info = infoOf(outgoing.head, outgoing.writer.bytes);
    this.#newest = { info, file: disk.open(this.#path("outgoing"), "read") };
    return "done";
  }

  /** The disk returns other bytes than were written, so the node must not use it. */
  #differsFromWritten(detail: string): DiskError {
    return new DiskError(
      this.#path("new"),
      "read",
      "EIO",
      `it differs from what was written: ${detail}`,
    );
  }

  #stopMaking(): void {
    if (!this.#outgoing) return;
    const { view, writer, check } = this.#outgoing;
    this.#outgoing = null;
    view.close();
    check?.close();
    writer.close();
    this.#options.disk.removeLarge(this.#path("new"));
  }

  // ------------------------------------------------------------------ coming in

  get part(): SnapshotPart | null {
    const head = this.#findPart()?.position.head;
    if (head === undefined) return null;
    return {
      id: head.id,
      lastIndex: head.applied.appliedIndex,
      lastTerm: head.applied.appliedTerm,
    };
  }

  accept(info: SnapshotInfo): number | "full" {
    const known = this.#incoming;
    if (known?.info.id === info.id && known.info.bytes === info.bytes) return known.offset;
    const part = this.#findPartOf(info);
    if (part === null) this.drop();
    if (!this.#reserveRoomFor(info, part?.state.bytes ?? 0)) {
      this.drop();
      return "full";
    }
    this.#part = null;
    this.#incoming = new IncomingSnapshot(info, this.#options, part);
    return this.#incoming.offset;
  }

  #findPart(): Part | null {
    if (this.#part === undefined) this.#part = partOf(this.#options.machine);
    return this.#part;
  }

  #findPartOf(info: SnapshotInfo): Part | null {
    const part = this.#findPart();
    if (part === null || part.position.offset >= info.bytes) return null;
    return contradiction(part.position.head, info, this.#options) === null ? part : null;
  }

  #reserveRoomFor(info: SnapshotInfo, partBytes: number): boolean {
    const neededBytes = snapshotFactor * info.bytes - partBytes;
    if (this.#options.disk.space(this.directory).freeBytes < neededBytes) return false;
    try {
      this.#reserveSpace(Math.min(installBytesMax, info.bytes));
      return true;
    } catch (error) {
      if (!isFull(error)) throw error;
      this.#releaseSpace();
      return false;
    }
  }

  write(data: Uint8Array): void {
    must(this.#incoming, "a snapshot is being received").write(data);
  }

  get hasWork(): boolean {
    return this.#incoming?.hasWork ?? false;
  }

  build(bytesMax?: number): "more" | "built" | "full" | SnapshotDamage {
    const incoming = must(this.#incoming, "a snapshot is being received");
    return (
      this.#dropOnFailure(() => incoming.build(bytesMax)) ?? (incoming.isBuilt ? "built" : "more")
    );
  }

  save(): "saved" | "full" | SnapshotDamage {
    const incoming = must(this.#incoming, "a snapshot is being received");
    return this.#dropOnFailure(() => incoming.save()) ?? "saved";
  }

  #dropOnFailure(step: () => SnapshotDamage | null): "full" | SnapshotDamage | null {
    try {
      const damage = step();
      if (damage !== null) this.drop();
      return damage;
    } catch (error) {
      if (!isFull(error)) throw error;
      this.drop();
      return "full";
    }
  }

  suspend(): void {
    const incoming = this.#incoming;
    if (incoming === null || this.save() !== "saved") return;
    this.#incoming = null;
    this.#part = undefined;
    incoming.suspend();
    this.#releaseSpace();
  }

  prepareInstall(): "prepared" | "full" {
    const { info } = must(this.#incoming, "a snapshot is being received");
    this.#releaseSpace();
    try {
      this.#options.log.prepareReset(info);
      return "prepared";
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      this.drop();
      return "full";
    }
  }

  install(): void {
    const incoming = must(this.#incoming, "a snapshot is being received");
    const recovery = incoming.take();
    const { log } = this.#options;
    const { lastIndex, lastTerm } = incoming.info;
    this.#incoming = null;
    recovery.install();
    log.reset({ lastIndex, lastTerm });
    // Snapshots of the old state are useless now.
    this.discard();
    recovery.abandon();
  }

  drop(): void {
    this.#findPart()?.state.abandon();
    this.#part = null;
    if (!this.#incoming) return;
    const incoming = this.#incoming;
    this.#incoming = null;
    this.#options.log.cancelReset();
    incoming.abandon();
    this.#releaseSpace();
  }

  #reserveSpace(bytes: number): void {
    const room = this.#options.disk.open(this.#path("room"), "create");
    try {
      writeFully(room, 0, new Uint8Array(bytes));
    } finally {
      room.close();
    }
  }

  #releaseSpace(): void {
    const { disk } = this.#options;
    if (disk.exists(this.#path("room"))) disk.remove(this.#path("room"));
  }

  close(): void {
    this.discard();
    this.suspend();
  }

  #path(name: string): string {
    return `${this.directory}/${name}`;
  }
}
