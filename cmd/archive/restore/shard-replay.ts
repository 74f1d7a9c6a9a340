/** The state of one shard during a restore: a temporary database that begins with a base, and applies archived entries. */

import { constants, copyFileSync, createWriteStream, rmSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { StartError } from "../../../node/process/exit.ts";
import { must } from "../../../server/base/assert.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { refuseNewerFeatures } from "../../../server/replica/members/features.ts";
import { hashesText } from "../../../server/store/archive.ts";
import { byteSizeText } from "../../../server/store/format/byte-size.ts";
import { fillState } from "../../../storage/directory/group-making.ts";
import {
  BackupReader,
  BackupWriter,
  type BackupHead,
} from "../../../storage/snapshots/backup-file.ts";
import type { SqliteDriver } from "../../../storage/sqlite/port.ts";
import { KeyValueStore } from "../../../storage/state/key-value-store.ts";
import { ArchiveDamaged, asDamageResult, type Archive } from "../read/archive.ts";
import type { ArchiveBase, ShardPoint } from "../read/format.ts";
import type { ShardPlan } from "./plan.ts";

export interface ReplayPlace {
  readonly archive: Archive;
  readonly driver: SqliteDriver;
  readonly directory: string;
  /** The number of databases that share the memory. */
  readonly shardCount: number;
  /** Shows the progress, and lets the process handle signals. */
  readonly progress: (text: string) => Promise<void>;
  readonly warn: (text: string) => void;
}

const unsyncedBytesMax = 64 << 20;
const stepBytes = 1 << 20;

export const noTemporaryRoom = (): StartError =>
  new StartError(
    "the temporary directory has no room for the restore; set TMPDIR to a directory with more space",
  );

export class ShardReplay {
  readonly plan: ShardPlan;
  readonly machine: KeyValueStore;
  /** The first segment that may have the next entry. */
  sequence: number;
  /** The last applied entry that belongs to the target. */
  lastWanted: number;
  readonly #place: ReplayPlace;
  readonly #path: string;
  readonly #base: BackupHead;

  private constructor(
    place: ReplayPlace,
    plan: ShardPlan,
    { path, base }: { path: string; base: BackupHead },
  ) {
    const opened = KeyValueStore.open({ driver: place.driver, path });
    if (!opened.ok)
      throw new StartError(
        `${path} is damaged: ${opened.damage.detail}; set TMPDIR to another disk`,
      );
    this.plan = plan;
    this.machine = opened.store;
    this.machine.resize(1 / place.shardCount);
    this.sequence = plan.point.base.logFrom;
    this.lastWanted = base.applied.appliedIndex;
    this.#place = place;
    this.#path = path;
    this.#base = base;
  }

  static async ofBase(place: ReplayPlace, wanted: ShardPlan): Promise<ShardReplay> {
    const { directory, driver, progress } = place;
    const { group } = wanted.point;
    const file = `${directory}/base.sqlite`;
    const base = await downloadWholeBase(place, wanted.point, file);
    const plan = { ...wanted, point: { ...wanted.point, base } };
    const backup = BackupReader.open(driver, file);
    try {
      const replay = new ShardReplay(place, plan, {
        path: `${directory}/${group}.sqlite`,
        base: backup.head,
      });
      for (const _ of fillState(
        replay.machine,
        { directory, applied: backup.head.applied },
        backup,
      ))
        await progress(`verifying the rows of ${base.name}`);
      replay.#checkFeatures();
      replay.#checkHashes();
      return replay;
    } finally {
      backup.close();
      rmSync(file);
    }
  }

  get revision(): number {
    return this.machine.applied.appliedIndex;
  }

  /** Whether the next entry belongs to the target. */
  wants({ index, timeMs }: LogEntry): boolean {
    const { point, revision, logMs } = this.plan;
    return (
      this.lastWanted === index - 1 &&
      index <= revision &&
      (index <= point.revision || timeMs < logMs)
    );
  }

  apply(entry: LogEntry): void {
    if (this.wants(entry)) this.lastWanted = entry.index;
    this.machine.apply(entry);
    if (entry.kind === "configuration") this.#checkFeatures();
    this.#checkHashes();
    if (this.machine.unsyncedBytes > unsyncedBytesMax) this.#sync();
  }

  /** The error if the next entry is in no segment. */
  lacking(): ArchiveDamaged {
    return new ArchiveDamaged(this.#place.archive.store, `entry ${this.revision + 1} is missing`);
  }

  #checkFeatures(): void {
    refuseNewerFeatures(must(this.machine.applied.configuration, "a base has members"));
  }

  #checkHashes(): void {
    for (const { revision, hashes } of [this.plan.point, this.plan.next]) {
      if (revision !== this.revision || hashes === hashesText(this.machine.digest())) continue;
      throw new ArchiveDamaged(
        this.#place.archive.store,
        `the state at revision ${revision} does not have the hash that the cluster had`,
      );
    }
  }

  #sync(): void {
    if (this.machine.sync() < this.revision) throw noTemporaryRoom();
  }

  /** A second replay at the same place, which can look ahead. */
  copy(): ShardReplay {
    const path = `${this.#path}.ahead`;
    this.#sync();
    copyFileSync(this.#path, path, constants.COPYFILE_FICLONE);
    const copy = new ShardReplay(this.#place, this.plan, { path, base: this.#base });
    copy.sequence = this.sequence;
    copy.lastWanted = this.lastWanted;
    return copy;
  }

  /** Replaces the database by a backup, and returns its path. */
  async toBackup(): Promise<string> {
    const { driver, progress } = this.#place;
    const path = `${this.#path}.backup`;
    const view = this.machine.prepareSnapshot();
    if (typeof view === "string") throw noTemporaryRoom();
    const head = { ...this.#base, applied: this.machine.applied, digest: this.machine.digest() };
    const writer = new BackupWriter({ driver, path, view, head });
    for (let step = writer.step(stepBytes); step !== "done"; step = writer.step(stepBytes)) {
      if (step !== "more") throw noTemporaryRoom();
      await Promise.all([progress(`saving the state at revision ${this.revision}`), nextTurn()]);
    }
    this.remove();
    return path;
  }

  remove(): void {
    this.machine.close();
    rmSync(this.#path);
  }
}

/** Takes an earlier base if that of the point is damaged, because the log leads from there to the same state. */
async function downloadWholeBase(
  place: ReplayPlace,
  point: ShardPoint,
  file: string,
): Promise<ArchiveBase> {
  const { archive, progress, warn } = place;
  const { base } = point;
  const damage = await pipeline(async function* () {
    let bytes = 0;
    for await (const part of archive.partsOf(base)) {
      await progress(
        `reading ${base.name}: ${byteSizeText((bytes += part.length))} of ${byteSizeText(base.bytes)}`,
      );
      yield part;
    }
  }, createWriteStream(file)).catch(asDamageResult);
  if (!(damage instanceof ArchiveDamaged)) return base;
  const earlier = await archive.baseBefore(point);
  if (earlier === null) throw damage;
  warn(`${damage.detail}, so the restore begins with ${earlier.name}`);
  return downloadWholeBase(place, { ...point, base: earlier }, file);
}
