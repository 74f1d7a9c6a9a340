/** Runs a story once: one event of the simulation, then the story until it waits for another one, and so on. */

import type { AnyKind } from "../client/objects/kind.ts";
import { KeyspaceCluster } from "./keyspace-cluster.ts";
import type { Lab, LabKeyspace } from "./lab.ts";
import type { ServerSetting } from "./lab-server.ts";
import { PlainCluster } from "./plain-cluster.ts";
import { labOptions } from "./process/options.ts";
import type { BackgroundSyncs } from "./process/surroundings.ts";
import { simulatedFetch } from "./simulated-fetch.ts";
import { SimulatedGlobals } from "./simulated-globals.ts";
import { Skipping } from "./skipping.ts";
import { anotherIsRunning } from "./stop-signal.ts";
import type { StoryCluster } from "./story-cluster.ts";
import { StoryLab } from "./story-lab.ts";
import { SeededRandom, type RandomStreams } from "./world/random.ts";

export interface StoryOptions {
  readonly seed: number;
  readonly nodeCount: number;
  readonly kinds: readonly AnyKind[];
  /** Default: the story uses `default`, and the cluster has one Raft group. */
  readonly keyspace?: LabKeyspace | undefined;
  /** Only without `keyspace`. */
  readonly guardOf?: ServerSetting["guardOf"];
  /** Only without `keyspace`. Default: all syncs block. */
  readonly backgroundSyncs?: BackgroundSyncs;
  /** Stops the run, which then rejects with the reason. */
  readonly signal?: AbortSignal;
}

/** A story that may also reach into the simulated machines. */
export type InnerStory = (lab: Lab, cluster: StoryCluster) => Promise<void>;

export interface StoryResult {
  /** Null if the story has returned. */
  readonly failure: { readonly error: unknown } | null;
  /** Simulated time from the beginning of the story to its end. */
  readonly storyMs: number;
  /** Hash of all messages and their times. Equal runs have equal hashes. */
  readonly hash: string;
}

/** A story that takes longer does not end. The time that a skip leaves out does not count. */
const storyMsMax = 24 * 60 * 60 * 1_000;
const tooLong = "the story has not ended after a simulated day; for long waits, use `lab.skip`";
const electionMsMax = 60_000;
/** Real time for files and other things that are not simulated, before a story counts as stuck. */
const [stuckMs, stuckTries] = [5, 100];
/** Real timers run after at most this many events. It is no time, because the seed alone must decide when promises continue. */
const eventsPerTurnMax = 1_000;

/** Kept from the start, because the timers of the program are simulated while a story runs. */
const { setImmediate: soon, setTimeout: later } = globalThis;

let isRunning = false;

export async function runStory(options: StoryOptions, story: InnerStory): Promise<StoryResult> {
  const { signal } = options;
  signal?.throwIfAborted();
  if (isRunning) throw new Error(anotherIsRunning);
  const run = new StoryRun(options);
  isRunning = true;
  // The next test may begin before `play` continues.
  const release = (): void => {
    run.release();
    isRunning = false;
  };
  signal?.addEventListener("abort", release);
  try {
    return await run.play(story);
  } finally {
    // A stopped story stands still. If its calls were rejected, its code would continue during other tests.
    if (!signal?.aborted) await run.close();
    signal?.removeEventListener("abort", release);
    if (!signal?.aborted) release();
  }
}

function clusterFor(options: StoryOptions, random: RandomStreams): StoryCluster {
  const { nodeCount, kinds, keyspace } = options;
  if (keyspace === undefined) return new PlainCluster({ ...options, random });
  const world = { ...labOptions, syncMs: 0.5, latencyMs: 0.5, hasHistory: true };
  return new KeyspaceCluster(random, { ...world, nodeCount, kinds, keyspace });
}

class StoryRun {
  readonly #options: StoryOptions;
  readonly #cluster: StoryCluster;
  readonly #globals: SimulatedGlobals;
  readonly #random: RandomStreams;
  readonly #releaseErrors: () => void;
  #lab: StoryLab | null = null;
  #ended: StoryResult["failure"] | "running" = "running";

  constructor(options: StoryOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#cluster = clusterFor(options, this.#random);
    this.#globals = new SimulatedGlobals(this.#cluster.waits, this.#random.stream("Math.random"));
    this.#releaseErrors = catchStrayErrors((error) => {
      if (this.#ended === "running") this.#ended = { error };
    });
  }

  async play(story: InnerStory): Promise<StoryResult> {
    this.#globals.install();
    const { trace, waits } = this.#cluster;
    const { time } = waits;
    this.#cluster.start();
    while (!this.#cluster.isReady) {
      this.#step(electionMsMax, "no node was elected");
      if (this.#nodesUsePromises) await this.#settled();
    }
    const startMs = time.nowMs;
    try {
      await this.#tell(story);
    } catch (error) {
      // A check of the simulation has failed, or the story is stuck.
      this.#ended = { error };
    }
    this.#options.signal?.throwIfAborted();
    const failure = this.#ended === "running" ? null : this.#ended;
    return { failure, storyMs: time.nowMs - startMs, hash: trace.hash };
  }

  /** Rejects the calls that the story has left open. It waits for these errors, or they would fail the next seed or test. */
  async close(): Promise<void> {
    this.#lab?.close();
    this.#cluster.close();
    await new Promise<void>((resolve) => void soon(resolve));
  }

  /** Gives the timers, the clocks and the stray errors back to the program. */
  release(): void {
    this.#globals.restore();
    this.#releaseErrors();
  }

  async #tell(story: InnerStory): Promise<void> {
    const { seed, kinds, signal } = this.#options;
    signal?.throwIfAborted();
    const [cluster, random, { waits }] = [this.#cluster, this.#random, this.#cluster];
    const lab = new StoryLab({
      seed,
      kinds,
      cluster,
      random: random.stream("story"),
      fetch: simulatedFetch(cluster, random.stream("connections")),
      skipping: new Skipping(cluster, this.#globals),
    });
    this.#lab = lab;
    // A program without types may give a function that is not async.
    const told = (async () => story(lab, cluster))();
    told.then(
      () => (this.#ended = null),
      (error: unknown) => (this.#ended = { error }),
    );
    await this.#settled();
    const endMs = waits.time.nowMs + storyMsMax;
    for (let count = 1; this.#ended === "running"; count++) {
      if (this.#isStuck) await this.#waitForRealThings();
      const { events } = waits;
      const mayContinue = waits.isBusy || waits.hasAbandoned || this.#nodesUsePromises;
      const endsTurn = count % eventsPerTurnMax === 0;
      this.#step(endMs + waits.time.leaptMs, tooLong);
      // Waiting costs more than most events.
      if (mayContinue || endsTurn || waits.events !== events || this.#nodesUsePromises)
        await this.#settled();
    }
  }

  /** Nodes with replicas change the catalog by themselves, and runners try due calls. Then any event may continue a promise. */
  get #nodesUsePromises(): boolean {
    const { keyspace, kinds } = this.#options;
    if (keyspace !== undefined) return true;
    const cluster = this.#cluster;
    return (
      kinds.length > 0 && cluster.machines.some(({ id }) => cluster.serverOf(id)?.runner.isBusy)
    );
  }

  #step(endMs: number, late: string): void {
    this.#options.signal?.throwIfAborted();
    if (!this.#cluster.step(endMs)) throw new Error(late);
  }

  /** Everything that follows from the last event has happened. */
  async #settled(): Promise<void> {
    const { time } = this.#cluster.waits;
    let before: number;
    do {
      before = time.scheduled;
      await new Promise<void>((resolve) => void soon(resolve));
    } while (time.scheduled !== before && this.#ended === "running");
  }

  /** No event of the simulation can continue the story. */
  get #isStuck(): boolean {
    const isWaiting = (this.#lab?.sleeping ?? 0) > 0 || this.#cluster.waits.isBusy;
    return !isWaiting && !this.#globals.hasTimers;
  }

  async #waitForRealThings(): Promise<void> {
    for (let tries = 0; this.#isStuck && this.#ended === "running"; tries++) {
      this.#options.signal?.throwIfAborted();
      if (tries === stuckTries) {
        throw new Error(
          "nothing can happen any more: the story waits for a promise that no call of `lab` settles. " +
            "The timers of `node:timers` and `node:timers/promises` are not simulated; use `lab.sleep`",
        );
      }
      await new Promise<void>((resolve) => void later(resolve, stuckMs));
    }
  }
}

/** Errors that would end the program: rejections that nothing waits for, and exceptions outside any promise. */
const strayEvents = ["unhandledRejection", "uncaughtException"];

/**
 * Passes such errors to `onError` until the result is called. The listeners of the test framework are left out meanwhile,
 * because they would report each error a second time.
 */
export function catchStrayErrors(onError: (error: unknown) => void): () => void {
  const emitter: NodeJS.EventEmitter = process;
  const before = strayEvents.map((event) => ({ event, listeners: emitter.listeners(event) }));
  for (const event of strayEvents) emitter.removeAllListeners(event).on(event, onError);
  return () => {
    for (const { event, listeners } of before) {
      emitter.off(event, onError);
      for (const listener of listeners) emitter.on(event, listener as () => void);
    }
  };
}
