/** The state of one shard during a restore: a temporary database that begins with a base, and applies archived entries. */

import { createWriteStream, rmSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { must } from "../../../server/base/assert.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { refuseNewerFeatures } from "../../../server/replica/members/features.ts";
import { CatalogTable } from "../../../server/state/catalog/catalog-table.ts";
import { hashesText } from "../../../server/store/archive.ts";
import { byteSizeText } from "../../../server/store/format/byte-size.ts";
import { counted } from "../../../server/store/format/counted.ts";
import { DiskError } from "../../../storage/disk/disk.ts";
import {
  BackupReader,
  BackupWriter,
  type BackupHead,
} from "../../../storage/snapshots/backup-file.ts";
import type { SqliteDriver } from "../../../storage/sqlite/port.ts";
import { ClosedState } from "../../../storage/state/closed-state.ts";
import { KeyValueStore, StateDamaged } from "../../../storage/state/key-value-store.ts";
import type { RestoredGroup } from "../../directory/restore-source.ts";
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
  /** Gets each base as soon as it is downloaded. It may throw to end the restore. */
  readonly inspect?:
    | ((base: BackupReader, plan: ShardPlan, place: ReplayPlace) => Promise<void>)
    | undefined;
}

/** A store flushes far earlier, unless its disk is full. */
const unflushedBytesMax = 32 << 20;
const sliceBytes = 1 << 20;

/** Whether an entry belongs to the target, if all earlier entries do. */
export const isBeforeTarget = (
  { point, revision, logMs }: ShardPlan,
  { index, timeMs }: LogEntry,
): boolean => index <= revision && (index <= point.revision || timeMs < logMs);

export class ShardReplay {
  readonly plan: ShardPlan;
  /** The first segment that may have the next entry. */
  sequence: number;
  /** The last applied entry that belongs to the target. */
  lastWanted: number;
  readonly #place: ReplayPlace;
  readonly #path: string;
  readonly #base: BackupHead;
  #machine: KeyValueStore;
  #isOpen = true;
  /** Null until `verifyRows` has counted them. */
  #rowCount: number | null = null;
  /** The replay whose file this copy uses. */
  #original: ShardReplay | null = null;

  private constructor(
    place: ReplayPlace,
    plan: ShardPlan,
    { path, base }: { path: string; base: BackupHead },
  ) {
    this.plan = plan;
    this.sequence = plan.point.base.logFrom;
    this.lastWanted = base.applied.appliedIndex;
    this.#place = place;
    this.#path = path;
    this.#base = base;
    this.#machine = this.#open();
  }

  #open(): KeyValueStore {
    const { driver, shardCount } = this.#place;
    const opened = KeyValueStore.open({ driver, path: this.#path });
    if (!opened.ok) throw new StateDamaged(this.#path, opened.damage.detail);
    opened.store.resize(1 / shardCount);
    this.#isOpen = true;
    return opened.store;
  }

  static async ofBase(place: ReplayPlace, wanted: ShardPlan): Promise<ShardReplay> {
    const { directory, driver, progress } = place;
    const { group } = wanted.point;
    const file = `${directory}/base.sqlite`;
    const base = await downloadWholeBase(place, wanted.point, file);
    const plan = { ...wanted, point: { ...wanted.point, base } };
    let replay: ShardReplay | null = null;
    try {
      const backup = BackupReader.open(driver, file);
      const { head } = backup;
      try {
        await place.inspect?.(backup, plan, place);
      } finally {
        backup.close();
      }
      replay = new ShardReplay(place, plan, { path: `${directory}/${group}.sqlite`, base: head });
      for (const bytes of replay.machine.copyUnverified(head.applied, head.digest, file))
        await progress(`copying the rows of ${base.name}: ${byteSizeText(bytes)}`);
      replay.machine.skipWal();
      replay.#checkFeatures();
      replay.#checkHashes();
      return replay;
    } catch (error) {
      replay?.remove();
      throw asDamageOfBase(place, base, error);
    } finally {
      rmSync(file);
    }
  }

  get machine(): KeyValueStore {
    return this.#machine;
  }

  get revision(): number {
    return this.machine.applied.appliedIndex;
  }

  /** Whether the next entry belongs to the target. */
  wants(entry: LogEntry): boolean {
    return this.lastWanted === entry.index - 1 && isBeforeTarget(this.plan, entry);
  }

  apply(entry: LogEntry): void {
    if (this.wants(entry)) this.lastWanted = entry.index;
    try {
      this.machine.apply(entry);
    } catch (error) {
      throw asDamageOfBase(this.#place, this.plan.point.base, error);
    }
    if (entry.kind === "configuration") this.#checkFeatures();
    this.#checkHashes();
    if (this.machine.unflushedBytes > unflushedBytesMax) this.#flush();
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

  #flush(): void {
    if (this.machine.flush() === "full") throw this.#noRoom();
  }

  #sync(): void {
    if (this.machine.sync() < this.revision) throw this.#noRoom();
  }

  #noRoom(): DiskError {
    return new DiskError(this.#path, "write", "ENOSPC", "no space for the restore");
  }

  /**
   * A second replay at the same place, which can look ahead. It uses the same file, and commits nothing. So this replay
   * cannot be used until the copy is removed.
   */
  copy(): ShardReplay {
    this.#sync();
    this.close();
    const copy = new ShardReplay(this.#place, this.plan, { path: this.#path, base: this.#base });
    copy.machine.beginTrial();
    copy.#original = this;
    copy.sequence = this.sequence;
    copy.lastWanted = this.lastWanted;
    return copy;
  }

  get #head(): BackupHead {
    const [{ applied }, { madeMs }] = [this.machine, this.plan];
    return { ...this.#base, applied, digest: this.machine.digest(), madeMs };
  }

  /** Compares the rows with the hashes. All other checks compare only the hashes, so a restore calls it after the last entry. */
  async verifyRows(): Promise<void> {
    this.#flush();
    let count = 0;
    try {
      for (count of this.machine.verifyAll())
        await this.#place.progress(`verifying the state: ${counted(count, "row", "rows")}`);
    } catch (error) {
      throw asDamageOfBase(this.#place, this.plan.point.base, error);
    }
    this.#rowCount = count;
  }

  /** Closes the database, so that it can become the database of a node. */
  toGroup(): RestoredGroup {
    const [head, rowCount] = [this.#head, must(this.#rowCount, "the rows are verified")];
    const table = new CatalogTable();
    if (this.plan.point.group === 0) table.load(this.machine);
    this.#sync();
    this.close();
    const state = new ClosedState(this.#place.driver, this.#path);
    return {
      head,
      rowCount,
      catalog: () => table.current,
      sourceFor: ({ isLast }) => ({
        head,
        place: (path) => (isLast ? state.moveTo(path) : state.copyTo(path)),
      }),
    };
  }

  /** Replaces the database by a backup, and returns its path. */
  async toBackup(): Promise<string> {
    const { driver, progress } = this.#place;
    const path = `${this.#path}.backup`;
    // A view needs the write-ahead log.
    this.#flush();
    this.close();
    this.#machine = this.#open();
    const view = this.machine.prepareSnapshot();
    if (typeof view === "string") throw this.#noRoom();
    const writer = new BackupWriter({ driver, path, view, head: this.#head });
    for (
      let state = writer.runSlice(sliceBytes);
      state !== "done";
      state = writer.runSlice(sliceBytes)
    ) {
      if (state !== "more") throw this.#noRoom();
      await Promise.all([progress(`saving the state at revision ${this.revision}`), nextTurn()]);
    }
    this.remove();
    return path;
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.machine.close();
  }

  remove(): void {
    this.close();
    const original = this.#original;
    if (original === null) return rmSync(this.#path);
    original.#machine = original.#open();
    original.machine.skipWal();
  }
}

/** The checksum of a base shows only that it has the bytes which the archiver stored. Its rows can still be wrong. */
function asDamageOfBase({ archive }: ReplayPlace, { name }: ArchiveBase, error: unknown): unknown {
  if (!(error instanceof StateDamaged && error.isRepairable)) return error;
  return new ArchiveDamaged(
    archive.store,
    `${name} or its copy on this machine has wrong rows: ${error.detail}`,
  );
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
