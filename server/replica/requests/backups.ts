/**
 * Makes backups for `GET /v1/backup`. A backup is a copy of the state at one revision. It includes every write that was
 * acknowledged before the request, unless a standby is asked for its local data. The node first makes a file on its own disk, in small pieces between other work, and
 * then sends it.
 */

import type { ShardLayout } from "../../../client/values/shard-key.ts";
import type { BackupLevel, BackupBody } from "../../store/backup.ts";
import { CutOff, staleFailure, type Failure, type Result } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import type { BackupMaking, BackupStore, Clock } from "../../ports.ts";
import { whenCurrent } from "./replica-calls.ts";
import { CopySlices } from "../../base/copy-slices.ts";
import { delay } from "../../base/delay.ts";

export interface BackupSource {
  readonly replica: Replica;
  readonly store: BackupStore;
  /** Set if the group is one of several shards. */
  readonly layout?: ShardLayout | undefined;
}

export interface BackupsOptions {
  readonly clock: Clock;
  /** Null until the cluster has formed. */
  readonly source: () => BackupSource | null;
  /** Default: the node is no standby. */
  readonly isStandby?: () => boolean;
}

/** Size of the pieces in which the file is sent. */
const pieceBytes = 128 << 10;
/** The pause between two slices of the work, and the time that a step should take at most. */
const sliceMs = 5;
/** Maximum time that a backup waits for another backup, or for a snapshot that is being made for another node. */
const busyWaitMs = 10_000;
const busyPollMs = 50;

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
function noSpace({ info: { othersWithRoom, self } }: Replica): Failure {
  const advice =
    othersWithRoom.length > 0
      ? `ask node ${othersWithRoom.join(" or ")}`
      : "save the keys with kv export, which needs no room on the node";
  const detail = `the disk of node ${self} has no room for the backup file; free space there, or ${advice}`;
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

export class Backups {
  readonly #options: BackupsOptions;
  /** Backups that are being made or sent. */
  readonly #running = new Set<BackupMaking>();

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
    if (replica.info.disk.room !== "ok") return noSpace(replica);
    const begun = await this.#begin(source);
    if (begun === "busy") return busy;
    if (begun === "full") return noSpace(replica);
    this.#running.add(begun);
    return {
      ok: true,
      finish: () => this.#finish(begun, replica),
      cancel: () => this.#close(begun),
    };
  }

  async #finish(begun: BackupMaking, replica: Replica): Promise<Result<BackupBody>> {
    const result = await this.#work(begun).catch((error: unknown) => {
      this.#close(begun);
      throw error;
    });
    if (result === "done") return { ok: true, bytes: begun.bytes, body: this.#stream(begun) };
    this.#close(begun);
    return result === "full" ? noSpace(replica) : replaced;
  }

  #stream(making: BackupMaking): ReadableStream<Uint8Array> {
    let offset = 0;
    return new ReadableStream<Uint8Array>(
      {
        pull: (controller) => {
          const piece = this.#read(making, offset);
          offset += piece.byteLength;
          if (piece.byteLength > 0) {
            controller.enqueue(piece);
            return;
          }
          this.#close(making);
          controller.close();
        },
        cancel: () => this.#close(making),
      },
      { highWaterMark: 1 },
    );
  }

  #read(making: BackupMaking, offset: number): Uint8Array {
    if (!this.#running.has(making)) throw new CutOff("the node has closed its files");
    try {
      return making.read(offset, pieceBytes);
    } catch (error) {
      this.#close(making);
      throw error;
    }
  }

  /** Deletes the file. */
  #close(making: BackupMaking): void {
    this.#running.delete(making);
    making.close();
  }

  /** Aborts all backups, because the node stops or reopens its files. */
  closeAll(): void {
    for (const making of this.#running) this.#close(making);
  }

  async #begin({ store, layout }: BackupSource): Promise<BackupMaking | "busy" | "full"> {
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + busyWaitMs;
    for (;;) {
      const begun = store.begin(layout);
      if (begun !== "busy" || clock.monotonicMs() >= endMs) return begun;
      await delay(clock, busyPollMs);
    }
  }

  async #work(making: BackupMaking): Promise<"done" | "full" | "lost"> {
    const { clock } = this.#options;
    const slices = new CopySlices(clock, sliceMs);
    for (;;) {
      if (!this.#running.has(making)) return "lost";
      const result = slices.run((bytesMax) => making.work(bytesMax));
      if (result !== "more") return result;
      await delay(clock, sliceMs);
    }
  }
}
