/** An archive that a test writes point by point, from real states and without a cluster. */

import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ArchiveKey } from "../../../cmd/archive/key/archive-key.ts";
import { encryptSegment } from "../../../cmd/archive/read/encrypted-segments.ts";
import { listArchive } from "../../../cmd/archive/list.ts";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import {
  encodeEntryRun,
  encodeSegment,
  nameOfBase,
  nameOfSegment,
  type ArchiveBase,
  type ArchivePoint,
  type SegmentHead,
  type TimeSpan,
} from "../../../cmd/archive/read/format.ts";
import { spansOf } from "../../../cmd/archive/read/heads.ts";
import { RestorePlanner, type RestoreWish } from "../../../cmd/archive/restore/plan.ts";
import { withRebuiltState } from "../../../cmd/archive/restore/rebuild.ts";
import { DirectoryStore } from "../../../cmd/archive/store/directory-store.ts";
import { ColdObject } from "../../../cmd/archive/store/object-store.ts";
import { verifyArchive } from "../../../cmd/archive/verify.ts";
import { must } from "../../../server/base/assert.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { hashesText } from "../../../server/store/archive.ts";
import { BackupWriter } from "../../../storage/snapshots/backup-file.ts";
import { driver, roomy, Scene } from "../../storage/store-scene.ts";

const clusterId = "c".repeat(32);

class CoolingStore extends DirectoryStore {
  readonly cold = new Set<string>();
  readCount = 0;

  override async read(name: string) {
    this.#open(name);
    return super.read(name);
  }

  override async readPart(name: string, offset: number, bytes: number) {
    this.#open(name);
    return super.readPart(name, offset, bytes);
  }

  #open(name: string): void {
    this.readCount++;
    if (this.cold.has(name)) throw new ColdObject(name, "GLACIER");
  }
}

/** A keyspace with one shard. */
export class WrittenKeyspace {
  readonly name: string;
  readonly group: number;
  scene: Scene;
  /** The entries for the next segment. */
  entries: LogEntry[] = [];
  /** Null: the next point gets a new base. */
  base: ArchiveBase | null = null;
  point: ArchivePoint | null = null;
  earlier: TimeSpan[] = [];
  hasGap = true;
  /** Changes the rows of each new base, before its checksum is made. */
  damagingSql: string | null = null;

  constructor(name: string, group: number, scene: Scene) {
    this.name = name;
    this.group = group;
    this.scene = scene;
  }

  /** Returns the revision. */
  put(key: string, logMs: number): number {
    const entry = { ...this.scene.putEntry(key, "x"), timeMs: logMs };
    this.scene.store.apply(entry);
    this.entries.push(entry);
    return entry.index;
  }

  beginGap(): void {
    [this.entries, this.base, this.hasGap] = [[], null, true];
  }
}

export class WrittenArchive {
  readonly #directory = mkdtempSync(join(tmpdir(), "kv-written-"));
  readonly #scenes: Scene[] = [];
  readonly store = new CoolingStore(join(this.#directory, "archive"));
  archive: Archive;
  readonly main = new WrittenKeyspace("default", 0, this.emptyState());
  keyspaces = [this.main];
  deleted: SegmentHead["deleted"] = [];
  sequence = 0;

  constructor(key: ArchiveKey | null = null) {
    this.archive = new Archive(this.store, key);
  }

  emptyState(): Scene {
    const scene = new Scene(join(this.#directory, `${this.#scenes.length}.sqlite`));
    scene.bringIntoForce([]);
    this.#scenes.push(scene);
    return scene;
  }

  create(name: string): WrittenKeyspace {
    const keyspace = new WrittenKeyspace(name, this.#scenes.length, this.emptyState());
    this.keyspaces.push(keyspace);
    return keyspace;
  }

  delete(keyspace: WrittenKeyspace): void {
    this.keyspaces = this.keyspaces.filter((each) => each !== keyspace);
    this.deleted.push({ name: keyspace.name, spans: spansOf(keyspace) });
  }

  /** Stores a segment with a new point of each keyspace. */
  async point(ms: number, logMs = ms): Promise<void> {
    for (const each of this.keyspaces) {
      const { group, scene } = each;
      const base = (each.base ??= await this.#baseOf(each, ms));
      const [revision, hashes] = [
        scene.store.applied.appliedIndex,
        hashesText(scene.store.digest()),
      ];
      if (each.hasGap) each.earlier = spansOf(each);
      each.point = {
        startMs: ms,
        endMs: ms,
        sinceMs: each.hasGap ? ms : must(each.point, "there is no gap").sinceMs,
        sequence: this.sequence + 1,
        shards: [
          {
            group,
            base,
            revision,
            hashes,
            from: revision,
            through: revision,
            logMs,
            isOfLeader: true,
          },
        ],
      };
      each.hasGap = false;
    }
    await this.seal(ms);
  }

  /** Stores a segment without new points. */
  async seal(timeMs: number): Promise<void> {
    const keyspaces = this.keyspaces.map(({ name, group: id, point, hasGap, earlier }) => {
      const settings = { id, name, replicas: 1, maxBytes: null, zones: null, createdMs: 0 };
      return { settings: id === 0 ? null : settings, feeds: [], point, hasGap, earlier };
    });
    const runs = this.keyspaces.map(({ group, entries }) =>
      encodeEntryRun({ group, entries: entries.splice(0) }),
    );
    const [sequence, first] = [++this.sequence, { sequence: 1, timeMs: 0 }];
    const head = { clusterId, sequence, timeMs, first, keyspaces, deleted: this.deleted };
    const [plain, { key }] = [encodeSegment(head, runs), this.archive];
    await this.store.create(
      nameOfSegment(sequence),
      key ? await encryptSegment(plain, key) : plain,
    );
  }

  async #baseOf(
    { group, scene: { store }, damagingSql }: WrittenKeyspace,
    madeMs: number,
  ): Promise<ArchiveBase> {
    const path = join(this.#directory, "base.sqlite");
    const head = { clusterId, applied: store.applied, digest: store.digest() };
    const writer = new BackupWriter({ driver, path, view: roomy(store.prepareSnapshot()), head });
    while (writer.runSlice(1 << 20) === "more") await nextTurn();
    if (damagingSql !== null) {
      const database = driver.open(path);
      database.exec(damagingSql);
      database.close();
    }
    const content = readFileSync(path);
    const sha256 = createHash("sha256").update(content).digest("hex");
    const logFrom = this.sequence + 1;
    const name = nameOfBase(logFrom, group, sha256);
    const plain = { bytes: content.length, parts: [content] };
    await this.store.upload(name, (await this.archive.key?.encrypt(plain)) ?? plain);
    return {
      name,
      bytes: content.length,
      sha256,
      revision: head.applied.appliedIndex,
      madeMs,
      logFrom,
    };
  }

  /** The warnings and lines of a restore, or its error. Without `ms`, the target is the newest state. */
  async restore(ms?: number, wish: Partial<RestoreWish> = {}): Promise<string> {
    const { archive } = this;
    const said: string[] = [];
    const warn = (text: string): void => void said.push(`warning: ${text}`);
    const target =
      ms === undefined ? ({ kind: "newest" } as const) : ({ kind: "time", ms } as const);
    try {
      const planner = new RestorePlanner(archive, await archive.newest(warn));
      const plans = await planner.plan({
        target,
        keyspace: "default",
        withOthers: true,
        warn,
        ...wish,
      });
      await withRebuiltState({ archive, warn }, plans, async ({ lines }) => said.push(...lines));
      return said.join("\n");
    } catch (error) {
      return `error: ${(error as Error).message}`;
    }
  }

  /** The exit code and the output. */
  async verify(isQuick = false): Promise<string> {
    const { code, lines } = await verifyArchive(this.archive, { isJson: false, isQuick });
    return `${code} ${lines.join("\n")}`;
  }

  /** The exit code and the output. */
  async list(): Promise<string> {
    const { code, lines } = await listArchive(this.archive, false);
    return `${code} ${lines.join("\n")}`;
  }

  end(): void {
    for (const { store } of this.#scenes) store.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

export const withWrittenArchive =
  (run: (written: WrittenArchive) => Promise<void>, key: ArchiveKey | null = null) =>
  () => {
    const written = new WrittenArchive(key);
    return run(written).finally(() => written.end());
  };
