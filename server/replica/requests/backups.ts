/**
 * Makes backups for `GET /v1/backup`. A backup is a copy of the state at one revision. It includes every write that was
 * acknowledged before the request, unless a standby is asked for its local data. The node first makes a file on its own disk, in small pieces between other work, and
 * then sends it.
 *
 * The file may use only the room that the node can lend (`../sharing/disk-room.ts`). Its size is known only at the end: the
 * pages of the data may be half empty, and have indexes that a backup lacks. So the node begins a backup that seems too large.
 */

import type { ShardLayout } from "../../../client/wire/shard-key.ts";
import type { BackupLevel, BackupBody } from "../../store/backup.ts";
import { CutOff, staleFailure, type Failure, type Result } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import type { BackupMaking, BackupStore, Clock, DiskSpace } from "../../ports.ts";
import { byteSizeText } from "../../store/format/byte-size.ts";
import type { DiskRoom, Loan } from "../sharing/disk-room.ts";
import { whenCurrent } from "./replica-calls.ts";
import { CopySlices, ReadPauses } from "../../base/copy-slices.ts";
import { delay } from "../../base/delay.ts";

export interface BackupSource {
  readonly replica: Replica;
  readonly store: BackupStore;
  readonly space: Pick<DiskSpace, "measure">;
  /** Set if the group is one of several shards. */
  readonly layout?: ShardLayout | undefined;
}

export interface BackupsOptions {
  readonly clock: Clock;
  readonly room: DiskRoom;
  /** Null until the cluster has formed. */
  readonly source: () => BackupSource | null;
  readonly warn?: (text: string) => void;
  /** Default: the node is no standby. */
  readonly isStandby?: () => boolean;
}

/** Size of the pieces in which the file is sent. */
const pieceBytes = 128 << 10;
/** The pause between two stints of the work, and the time that a slice should take at most. */
const sliceMs = 5;
/** Maximum time that a backup waits for another backup, or for a snapshot that is being made for another node. */
const busyWaitMs = 10_000;
const busyPollMs = 50;
const checkpointWaitMs = 5_000;
/** After a backup has not fitted, the next one is rejected for this time, if it lacks at least this part of the same bytes. */
const [shortfallMs, shortfallPart] = [300_000, 0.9];

const noLeader: Failure = {
  ok: false,
  code: "no_leader",
  detail:
    "there is no leader, so this node cannot tell whether its data is the newest; try again, or ask another node",
};
const noSource: Failure = {
  ok: false,
  code: "no_leader",
  detail:
    "this standby does not reach a leader of its source, so it cannot tell whether its data is the newest; see kv standby, and resume or promote it; " +
    "to back up the data that it has, add --level local",
};
const noLocalData = staleFailure(
  "this standby has no intact data yet; see kv standby, and try again",
);
const busy: Failure = {
  ok: false,
  code: "overloaded",
  detail: "this node is making another backup, or a snapshot for another node; try again later",
  retryAfterSeconds: 5,
};

/** It names the node, because the request may have been relayed. */
function noSpace({ info: { disk, othersWithRoom, self } }: Replica, missingBytes = 0): Failure {
  // A disk that is not low may still lack the room for a backup.
  const advice =
    othersWithRoom.length > 0 && (missingBytes <= 0 || disk.room !== "ok")
      ? `ask node ${othersWithRoom.join(" or ")}`
      : "save the keys with kv export, which needs no room on the node";
  const missing =
    missingBytes > 0 ? `: about ${byteSizeText(Math.ceil(missingBytes))} are missing` : "";
  const option =
    missingBytes > 0 && disk.room === "ok"
      ? "; --displace-history (displaceHistory, or displace_history=true over HTTP) uses all free space, but deletes history and may reject writes"
      : "";
  const detail = `the disk of node ${self} has no room for the backup file${missing}; free space there, keep less history (--history), or ${advice}${option}`;
  return { ok: false, code: "no_space", detail };
}

const replaced: Failure = {
  ok: false,
  code: "stale",
  detail: "this node got a newer state while it made the backup; try again",
};

/** A backup whose revision is fixed. Until it is finished or canceled, its replica makes no other backup and no snapshot. */
export interface BegunBackup {
  /** Makes the file. Call it at most once. */
  readonly finish: () => Promise<Result<BackupBody>>;
  /** Deletes the file, also during and after `finish`. */
  readonly cancel: () => void;
}

interface RunningBackup {
  readonly source: BackupSource;
  readonly making: BackupMaking;
  /** Null if the backup may displace the history. */
  readonly loan: Loan | null;
  /** The size of the data at the start. When the file is complete: its size. */
  expectedBytes: number;
  /** Set when the room has run out. */
  failure: Failure | null;
}

const unwrittenBytes = ({ expectedBytes, loan }: RunningBackup): number =>
  Math.max(0, expectedBytes - (loan?.bytes ?? 0));

export class Backups {
  readonly #options: BackupsOptions;
  /** Backups that are being made or sent. */
  readonly #running = new Set<RunningBackup>();
  /** The last backup that has not fitted. Without it, a client that retries would keep the disk busy. */
  #shortfall = { missingBytes: 0, untilMs: -Infinity };

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /** Waits until the group has every write that was acknowledged before, as `make` does. It also works on a standby. */
  async catchUp(level: BackupLevel = {}): Promise<Failure | null> {
    const source = this.#options.source();
    return source ? this.#obstacle(source.replica, level) : this.#noLeader;
  }

  /** Why the state of the replica is not good enough for the level. */
  async #obstacle(replica: Replica, { isLocal }: BackupLevel): Promise<Failure | null> {
    if (isLocal !== true || this.#options.isStandby?.() !== true) {
      if ((await whenCurrent(replica)).ok) return null;
      return replica.info.isLeftBehind ? noSpace(replica) : this.#noLeader;
    }
    const { repairs, isDoubted } = replica.info;
    return replica.appliedIndex === 0 || repairs?.state || isDoubted ? noLocalData : null;
  }

  get #noLeader(): Failure {
    return this.#options.isStandby?.() === true ? noSource : noLeader;
  }

  /** Makes a backup file. The body must be read or canceled, because the file exists until then. */
  async make(level: BackupLevel = {}): Promise<Result<BackupBody>> {
    const begun = await this.begin(level);
    return begun.ok ? begun.finish() : begun;
  }

  /** The first half of `make`. */
  async begin(level: BackupLevel = {}): Promise<Result<BegunBackup>> {
    const source = this.#options.source();
    if (!source) return this.#noLeader;
    const { replica } = source;
    const obstacle = await this.#obstacle(replica, level);
    if (obstacle !== null) return obstacle;
    const isLent = level.displacesHistory !== true;
    if (isLent) await this.#checkpointIfTight(source);
    if (this.#options.source()?.replica !== replica) return replaced;
    const missingBytes = isLent ? this.#knownMissingBytes(source) : 0;
    if (missingBytes > 0 || replica.info.disk.room !== "ok") return noSpace(replica, missingBytes);
    const begun = await this.#begin(source, isLent);
    if (begun === "busy") return busy;
    if (begun === "full") return noSpace(replica);
    return { ok: true, finish: () => this.#finish(begun), cancel: () => this.#close(begun) };
  }

  /** The node keeps room for its next checkpoint. After a large deletion, that estimate and the size of the data are far too high. */
  async #checkpointIfTight({ replica, space }: BackupSource): Promise<void> {
    const { clock, room } = this.#options;
    const { appliedIndex, info } = replica;
    const isPending = (): boolean => info.checkpointIndex < appliedIndex;
    room.measured(space.measure().freeBytes);
    if (room.wholeBytes >= info.dataBytes || !isPending()) return;
    replica.wantCheckpoint();
    const endMs = clock.monotonicMs() + checkpointWaitMs;
    while (isPending() && clock.monotonicMs() < endMs) await delay(clock, busyPollMs);
  }

  /** 0 if the backup may fit. */
  #knownMissingBytes({ replica, space }: BackupSource): number {
    const { clock, room } = this.#options;
    room.measured(space.measure().freeBytes);
    const { wholeBytes } = room;
    if (replica.info.diskShare.backupBytes <= wholeBytes) return 0;
    const missingBytes = replica.info.dataBytes - wholeBytes;
    const last = this.#shortfall;
    const isAsBefore =
      clock.monotonicMs() < last.untilMs && missingBytes >= shortfallPart * last.missingBytes;
    return wholeBytes <= 0 || isAsBefore ? missingBytes : 0;
  }

  async #finish(backup: RunningBackup): Promise<Result<BackupBody>> {
    const result = await this.#work(backup).catch((error: unknown) => {
      this.#close(backup);
      throw error;
    });
    if (result === "done")
      return { ok: true, bytes: backup.expectedBytes, body: this.#stream(backup) };
    this.#close(backup);
    return backup.failure ?? (result === "full" ? noSpace(backup.source.replica) : replaced);
  }

  #stream(backup: RunningBackup): ReadableStream<Uint8Array> {
    const { clock } = this.#options;
    const pauses = new ReadPauses(clock);
    let offset = 0;
    return new ReadableStream<Uint8Array>(
      {
        pull: async (controller) => {
          const { waitMs } = pauses;
          if (waitMs > 0) await delay(clock, waitMs);
          const piece = pauses.timed(() => this.#read(backup, offset));
          offset += piece.byteLength;
          if (piece.byteLength > 0) {
            controller.enqueue(piece);
            return;
          }
          this.#close(backup);
          controller.close();
        },
        cancel: () => this.#close(backup),
      },
      { highWaterMark: 1 },
    );
  }

  #read(backup: RunningBackup, offset: number): Uint8Array {
    if (backup.failure !== null) throw new CutOff(backup.failure.detail);
    if (!this.#running.has(backup)) throw new CutOff("the node has closed its files");
    try {
      return backup.making.read(offset, pieceBytes);
    } catch (error) {
      this.#close(backup);
      throw error;
    }
  }

  /** Deletes the file. */
  #close(backup: RunningBackup): void {
    this.#running.delete(backup);
    if (backup.loan !== null) this.#options.room.end(backup.loan);
    backup.making.close();
  }

  /** Aborts all backups, because the node stops or reopens its files. */
  closeAll(): void {
    for (const backup of this.#running) this.#close(backup);
  }

  async #begin(source: BackupSource, isLent: boolean): Promise<RunningBackup | "busy" | "full"> {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + busyWaitMs;
    for (;;) {
      const begun = this.#tryToBegin(source, isLent);
      if (begun !== "busy" || clock.monotonicMs() >= endMs) return begun;
      await delay(clock, busyPollMs);
    }
  }

  #tryToBegin(source: BackupSource, isLent: boolean): RunningBackup | "busy" | "full" {
    const { clock, room } = this.#options;
    const loan: Loan = {
      bytes: 0,
      recalled: (roomBytes) => {
        this.#noteShortfall(backup, roomBytes);
        this.#options.warn?.(
          "a backup was aborted, because the node needs its disk space; free space, and repeat it",
        );
        clock.soon(() => this.#close(backup));
      },
    };
    const spareBytes = (): number => room.bytes - unwrittenBytes(backup);
    const making = source.store.begin(
      source.layout,
      isLent ? spareBytes : undefined,
      clock.wallMs(),
    );
    if (typeof making === "string") return making;
    const backup: RunningBackup = {
      source,
      making,
      loan: isLent ? loan : null,
      expectedBytes: source.replica.info.dataBytes,
      failure: null,
    };
    this.#running.add(backup);
    if (isLent) room.lend(loan);
    return backup;
  }

  /** `roomBytes` is negative. */
  #noteShortfall(backup: RunningBackup, roomBytes: number): void {
    const missingBytes = unwrittenBytes(backup) - roomBytes;
    const { replica } = backup.source;
    backup.failure = noSpace(replica, missingBytes);
    // Health must not go on promising the room.
    const [{ diskShare, dataBytes }, writtenBytes] = [replica.info, backup.loan?.bytes ?? 0];
    if (writtenBytes > diskShare.backupBytes)
      diskShare.backedUp(dataBytes, Math.max(dataBytes, writtenBytes));
    this.#shortfall = {
      // `#knownMissingBytes` compares it with a number that follows from the size of the data.
      missingBytes: Math.max(
        missingBytes,
        replica.info.dataBytes - (backup.loan?.bytes ?? 0) - roomBytes,
      ),
      untilMs: this.#options.clock.monotonicMs() + shortfallMs,
    };
  }

  #runSlice(backup: RunningBackup, bytesMax: number): ReturnType<BackupMaking["work"]> {
    const { room } = this.#options;
    const { loan, making, source } = backup;
    const result = making.work(bytesMax);
    if (result === "done") {
      source.replica.info.diskShare.backedUp(backup.expectedBytes, making.bytes);
      backup.expectedBytes = making.bytes;
    }
    if (loan === null || result === "full" || result === "lost") return result;
    loan.bytes = making.bytes;
    room.measured(source.space.measure().freeBytes);
    if (room.bytes >= 0) return result;
    this.#noteShortfall(backup, room.bytes);
    room.end(loan);
    return "full";
  }

  async #work(backup: RunningBackup): Promise<"done" | "full" | "lost"> {
    const { clock } = this.#options;
    const slices = new CopySlices(clock, sliceMs);
    for (;;) {
      if (!this.#running.has(backup) || backup.failure !== null) return "lost";
      const result = slices.run((bytesMax) => this.#runSlice(backup, bytesMax));
      if (result !== "more") return result;
      await delay(clock, sliceMs);
    }
  }
}
