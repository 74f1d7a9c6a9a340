/** The machine of an archiver: its disk, its wall clock, and a supervisor that restarts the process. */

import { Archive } from "../../../../cmd/archive/read/archive.ts";
import { ArchiveClock } from "../../../../cmd/archive/record/archive-clock.ts";
import { archiveUntilStopped } from "../../../../cmd/archive/record/archiver.ts";
import type { GroupSource } from "../../../../cmd/archive/record/ports.ts";
import { SimDisk } from "../../../../lab/world/disk.ts";
import type { SeededRandom } from "../../../../lab/world/random.ts";
import type { SimTime } from "../../../../lab/world/time.ts";
import { StartError } from "../../../../node/process/exit.ts";
import type { Fed } from "../../../../server/domains/standby/feed.ts";
import { replaceFile } from "../../../../storage/disk/disk.ts";
import { clusterId, type SimCluster } from "./cluster.ts";
import type { SimKeys } from "./keys.ts";
import type { SimStore } from "./store.ts";

export interface World {
  readonly time: SimTime;
  readonly cluster: SimCluster;
  readonly store: SimStore;
  readonly keepMs: number;
  readonly baseEveryMs: number;
  readonly spoolBytes: number;
  /** Null for a plain archive. */
  readonly keys: SimKeys | null;
  /** Whether a supervisor sometimes starts the process with another key, or with none. */
  readonly hasWrongKeys: boolean;
  readonly note: (text: string) => void;
  readonly fail: (error: unknown) => void;
}

interface Life {
  hasEnded: boolean;
  readonly stop: AbortController;
}

export const spoolPath = "/spool";
const restartMs = 3_000;

export class ArchiverMachine {
  readonly disk: SimDisk;
  /** By how much the wall clock is ahead. */
  skewMs = 0;
  isSupervised = true;
  readonly #name: string;
  readonly #world: World;
  readonly #random: SeededRandom;
  #life: Life | null = null;
  #isWrong = false;

  constructor(name: string, world: World, random: SeededRandom) {
    this.#name = name;
    this.#world = world;
    this.#random = random.stream("delays");
    this.disk = new SimDisk(random.stream("disk"));
  }

  get isRunning(): boolean {
    return this.#life !== null;
  }

  stop(): void {
    this.#life?.stop.abort();
  }

  /** The supervisor starts the next process a little later. */
  kill(losesPower = false): void {
    if (this.#life === null) return;
    this.#life.hasEnded = true;
    this.#life = null;
    if (losesPower) this.disk.losePower(0.5);
    else this.disk.kill();
    this.#world.time.after(restartMs, () => this.isSupervised && this.start());
  }

  start(): void {
    if (this.#life !== null) return;
    const { cluster, fail, store, time, ...settings } = this.#world;
    const [life, { disk }] = [{ hasEnded: false, stop: new AbortController() }, this];
    this.#life = life;
    const note = (text: string): void => settings.note(`${this.#name}: ${text}`);
    const clock = new ArchiveClock({
      monotonicMs: () => time.nowMs,
      wallMs: () => cluster.wallMs + this.skewMs,
      after: (ms, run) => cluster.clock.after(ms, () => life.hasEnded || run()),
    });
    const { keys, hasWrongKeys } = settings;
    // The first object decides the key of a location, so only later starts can be wrong.
    this.#isWrong =
      hasWrongKeys && !this.#isWrong && store.objects.size > 0 && this.#random.below(3) === 0;
    const key = this.#isWrong ? [keys?.wrong, null][this.#random.below(2)] : keys?.right;
    const view = store.of((ms, work) => this.#later(life, ms, work));
    const change = async (name: string): Promise<never> => {
      throw new Error(`an archiver with a wrong key has changed ${name}`);
    };
    const ended = (error?: unknown): void => {
      if (error !== undefined && !(error instanceof StartError)) fail(error);
      note(error instanceof Error ? `ends: ${error.message}` : "ends");
      if (!life.hasEnded) this.kill();
    };
    archiveUntilStopped({
      ...settings,
      archive: new Archive(
        this.#isWrong ? { ...view, create: change, upload: change, remove: change } : view,
        key,
      ),
      clock,
      cluster: this.#sourceOf(life, 0),
      clusterId,
      directory: { disk, path: spoolPath, make: () => disk.makeDirectory(spoolPath) },
      log: { debug: note, info: note, warn: note, error: note, audit: note },
      makesNewBases: false,
      report: (figures) =>
        this.#ask(life, () => cluster.group(0).takeReport({ ...figures, clusterId, location: "" })),
      signal: life.stop.signal,
    }).then(() => ended(), ended);
  }

  /** The work is done even if the process has ended meanwhile. */
  #later<T>(life: Life, ms: number, work: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#world.time.after(ms, () => {
        try {
          const result = work();
          if (!life.hasEnded) resolve(result);
        } catch (error) {
          if (!life.hasEnded) reject(error);
        }
      });
    });
  }

  /** A request to the cluster, and its response. */
  async #ask<T>(life: Life, work: () => T): Promise<T> {
    const result = await this.#later(life, 1 + this.#random.below(5), () => {
      if (!this.#world.cluster.isUp) throw new StartError("the cluster does not respond");
      return work();
    });
    return this.#later(life, 1 + this.#random.below(5), () => result);
  }

  #sourceOf(life: Life, group: number): GroupSource {
    const { cluster } = this.#world;
    return {
      group,
      ofShard: (shard) => this.#sourceOf(life, shard.group),
      state: () => this.#ask(life, () => cluster.stateOf(group)),
      wallTimesMs: () => this.#ask(life, () => [cluster.wallMs]).catch(() => []),
      fail: (reason) => Promise.reject(reason),
      entriesAfter: async (after) => {
        const opened = await this.#ask(life, () => cluster.group(group).entriesAfter(after)).catch(
          ({ message: detail }: Error) => ({ ok: false, reason: "failed", detail }) as const,
        );
        if (!opened.ok) return opened;
        const { stream } = opened;
        const next = (done: (fed: Fed) => void): void =>
          stream.next((fed) => cluster.clock.after(1, () => life.hasEnded || done(fed)));
        return { ok: true, stream: { next, close: () => stream.close() } };
      },
      backUp: async (path) => {
        const { content, ...file } = await this.#ask(life, () => cluster.group(group).backUp());
        await this.#later(life, this.#random.below(1_000), () => {});
        this.disk.makeDirectory(spoolPath);
        replaceFile(this.disk, { path }, content);
        return file;
      },
    };
  }
}
