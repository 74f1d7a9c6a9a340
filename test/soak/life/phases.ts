/** Measures the phases of `life.ts`, and prints a line at the end of each. */

import { writeFileSync } from "node:fs";
import { memoryMb } from "../../bench/cluster.ts";
import { databaseMb } from "../../bench/disks/cluster-disks.ts";
import type { Cluster } from "../../e2e/cluster.ts";
import { pauseFor, until } from "../../e2e/wait.ts";
import type { LightClient } from "./light-client.ts";

/** A phase that takes longer hangs. */
export const phaseMsMax = 30 * 60_000;
const [shareMin, pauseMsMax, memoryMbMax] = [0.7, 2_000, 350];

/**
 * - `quiet` measures the rate with which later phases are compared.
 * - `background` has goals for the share of that rate, and for the longest pause.
 * - `disruptive` is a full load or an outage. Only the goal for memory applies.
 */
type PhaseKind = "quiet" | "background" | "disruptive";

const heads = [
  "began",
  "seconds",
  "rounds/s",
  "share",
  "pause ms",
  "failures",
  "elections",
  "memory MB",
  "file MB",
];
const lineOf = (name: string, cells: readonly (string | number)[]): string =>
  name.padEnd(18) + cells.map((cell) => String(cell).padStart(10)).join("");

export class Phases {
  readonly misses: string[] = [];
  readonly #cluster: Cluster;
  readonly #client: LightClient;
  #quietRate = Number.NaN;

  constructor(cluster: Cluster, client: LightClient) {
    this.#cluster = cluster;
    this.#client = client;
    console.log(lineOf("phase", heads));
  }

  /** The phase ends when `work` is done and all nodes have applied it. Resolves to its milliseconds. */
  async run(name: string, kind: PhaseKind, work: () => Promise<unknown>): Promise<number> {
    const { nodes } = this.#cluster;
    const termBefore = await this.#highest("term");
    // This resets the peak of the resident memory.
    for (const node of nodes) writeFileSync(`/proc/${node.process.pid}/clear_refs`, "5");
    const [began, startMs] = [new Date().toISOString().slice(11, 19), performance.now()];
    const { roundsPerSecond, longestPauseMs, failures } = await this.#client.during(async () => {
      await work();
      const committed = await this.#highest("commitIndex");
      for (const node of nodes)
        await this.waitFor(async () => (await node.status()).appliedIndex >= committed);
    });
    const tookMs = performance.now() - startMs;
    if (kind === "quiet") this.#quietRate = roundsPerSecond;
    const share = roundsPerSecond / this.#quietRate;
    const peakMb = Math.max(...nodes.map((node) => memoryMb(node.process.pid).most));
    console.log(
      lineOf(name, [
        began,
        (tookMs / 1_000).toFixed(1),
        roundsPerSecond.toFixed(1),
        Number.isNaN(share) ? "-" : share.toFixed(2),
        Math.round(longestPauseMs),
        failures,
        (await this.#highest("term")) - termBefore,
        Math.round(peakMb),
        Math.round(databaseMb(nodes)),
      ]),
    );
    if (peakMb > memoryMbMax) this.misses.push(`${name}: memory above ${memoryMbMax} MB`);
    if (kind !== "background") return tookMs;
    if (share < shareMin) this.misses.push(`${name}: share below ${shareMin}`);
    if (longestPauseMs > pauseMsMax) this.misses.push(`${name}: pause above ${pauseMsMax} ms`);
    return tookMs;
  }

  /** Polls rarely, so that it adds little load. An error counts as false. Throws as soon as a node has ended. */
  async waitFor(isDone: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + phaseMsMax;
    while (!(await isDone().catch(() => false))) {
      for (const { process } of this.#cluster.nodes)
        if (process.ownEnding !== null) throw new Error(process.ownEnding);
      if (performance.now() > endMs)
        throw new Error(`the phase has not ended within ${phaseMsMax} ms`);
      await pauseFor(200);
    }
  }

  async #highest(field: "term" | "commitIndex"): Promise<number> {
    const states = await until("all nodes respond", 60_000, () =>
      Promise.all(this.#cluster.nodes.map((node) => node.status())),
    );
    return Math.max(...states.map((state) => state[field]));
  }
}
