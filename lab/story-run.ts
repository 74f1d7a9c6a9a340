/** Runs a story once: one event of the simulation, then the story until it waits for another one, and so on. */

import type { AnyKind } from "../client/objects/object-run.ts";
import { LabCluster } from "./lab-cluster.ts";
import type { Story } from "./lab.ts";
import { StoryLab } from "./story-lab.ts";
import type { Life } from "./process/process.ts";
import { SimulatedFetch } from "./simulated-fetch.ts";
import { SimulatedGlobals } from "./simulated-globals.ts";
import { catchStrayErrors } from "./stray-errors.ts";
import { SeededRandom } from "./world/random.ts";

export interface StoryOptions {
  readonly seed: number;
  readonly nodeCount: number;
  readonly kinds: readonly AnyKind[];
}

export interface StoryResult {
  /** Null if the story has returned. */
  readonly failure: { readonly error: unknown } | null;
  /** Simulated time from the beginning of the story to its end. */
  readonly storyMs: number;
  /** Hash of all messages and their times. Equal runs have equal hashes. */
  readonly hash: string;
}

/** A story that takes longer does not end. */
const storyMsMax = 24 * 60 * 60 * 1_000;
const electionMsMax = 60_000;
/** Real time for files and other things that are not simulated, before a story counts as stuck. */
const [stuckMs, stuckTries] = [5, 100];

/** Kept from the start, because the timers of the program are simulated while a story runs. */
const { setImmediate: soon, setTimeout: later } = globalThis;

let isRunning = false;

export async function runStory(options: StoryOptions, story: Story): Promise<StoryResult> {
  if (isRunning) throw new Error("another simulation is running; await it before the next one");
  isRunning = true;
  const run = new StoryRun(options);
  try {
    return await run.play(story);
  } finally {
    run.end();
    isRunning = false;
  }
}

class StoryRun {
  readonly #options: StoryOptions;
  readonly #cluster: LabCluster;
  readonly #fetch: SimulatedFetch;
  readonly #globals: SimulatedGlobals;
  readonly #random: SeededRandom;
  readonly #releaseErrors: () => void;
  #lab: StoryLab | null = null;
  #ended: StoryResult["failure"] | "running" = "running";

  constructor(options: StoryOptions) {
    const { seed, nodeCount: count } = options;
    this.#options = options;
    this.#random = new SeededRandom(seed ^ 0x2545f491);
    const died = (life: Life): void => this.#fetch.died(life);
    this.#cluster = new LabCluster({ seed, count, died });
    this.#fetch = new SimulatedFetch(this.#cluster, this.#random, options.kinds);
    this.#globals = new SimulatedGlobals(this.#cluster, this.#random);
    this.#releaseErrors = catchStrayErrors((error) => {
      if (this.#ended === "running") this.#ended = { error };
    });
  }

  async play(story: Story): Promise<StoryResult> {
    this.#globals.install();
    const { time, trace } = this.#cluster;
    this.#cluster.start();
    while (!this.#cluster.isReady) this.#step(electionMsMax, "no node was elected");
    const startMs = time.nowMs;
    try {
      await this.#tell(story);
    } catch (error) {
      // A check of the simulation has failed, or the story is stuck.
      this.#ended = { error };
    }
    const failure = this.#ended === "running" ? null : this.#ended;
    return { failure, storyMs: time.nowMs - startMs, hash: trace.hash };
  }

  end(): void {
    this.#lab?.close();
    this.#fetch.close();
    this.#globals.restore();
    this.#releaseErrors();
  }

  async #tell(story: Story): Promise<void> {
    const { seed, kinds } = this.#options;
    const parts = { cluster: this.#cluster, fetch: this.#fetch, random: this.#random };
    const lab = new StoryLab({ seed, kinds, ...parts });
    this.#lab = lab;
    // A program without types may give a function that is not async.
    const told = (async () => story(lab))();
    told.then(
      () => (this.#ended = null),
      (error: unknown) => (this.#ended = { error }),
    );
    await this.#settled();
    const endMs = this.#cluster.time.nowMs + storyMsMax;
    while (this.#ended === "running") {
      if (this.#isStuck) await this.#waitForRealThings();
      const { storyEvents } = this.#cluster;
      const mayContinue = this.#fetch.isBusy || this.#fetch.hasAbandoned;
      this.#step(endMs, "the story has not ended after a simulated day");
      // Waiting costs more than most events.
      if (mayContinue || this.#cluster.storyEvents !== storyEvents) await this.#settled();
    }
  }

  #step(endMs: number, late: string): void {
    if (!this.#cluster.time.step(endMs)) throw new Error(late);
  }

  /** Everything that follows from the last event has happened. */
  async #settled(): Promise<void> {
    const { time } = this.#cluster;
    let before: number;
    do {
      before = time.scheduled;
      await new Promise<void>((resolve) => void soon(resolve));
    } while (time.scheduled !== before && this.#ended === "running");
  }

  /** No event of the simulation can continue the story. */
  get #isStuck(): boolean {
    const isWaiting = (this.#lab?.sleeping ?? 0) > 0 || this.#fetch.isBusy;
    return !isWaiting && !this.#globals.hasTimers;
  }

  async #waitForRealThings(): Promise<void> {
    for (let tries = 0; this.#isStuck && this.#ended === "running"; tries++) {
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
