/**
 * A cluster for the tests of a program, in simulated time: `kv/testing`.
 *
 *   await simulate({ seeds: 100 }, async (lab) => {
 *     await lab.kv.put("greeting", "hello");
 *     lab.leader.kill();
 *     const greeting = await lab.kv.get("greeting");
 *     if (greeting?.text() !== "hello") throw new Error("the greeting is lost");
 *   });
 *
 * The function is a story. It runs once for each seed. The seed decides when each message arrives, which node is
 * elected, and what a power failure leaves of unsynced data. A story fails if it throws.
 */

import { keyspaceNameProblem } from "../client/keyspaces/keyspace-name.ts";
import type { AnyKind, Kind } from "../client/objects/kind.ts";
import { checkOptions } from "../client/requests/option-checks.ts";
import { membersMax } from "../server/raft/configuration.ts";
import type { LabKeyspace, Story } from "./lab.ts";
import { isSignal, withStopSignal } from "./stop-signal.ts";
import { runStory } from "./story-run.ts";

export { checkLogStore } from "./ports/check-log-store.ts";
export type { LogStore, MakeLogStore } from "./ports/check-log-store.ts";
export { checkNetwork } from "./ports/check-network.ts";
export type { MakeNetworks, Network, NetworkPair, PeerMessage } from "./ports/check-network.ts";
export type { FullLab, FullStory, Lab, LabKeyspace, LabNode, LabShard, Story } from "./lab.ts";

export interface SimulateOptions {
  /** The story runs with the seeds from 1 to this number. Default: 10. `KV_SEED` selects one seed. */
  readonly seeds?: number;
  /** Number of nodes: 1 to 7, or to 64 with `keyspace`. Default: 3. */
  readonly nodes?: number;
  /** The kinds of objects that the nodes serve. */
  readonly objects?: readonly Kind[];
  /** Puts the data and the objects of the story into a keyspace: `{ shards: 4 }`. Default: they are in `default`. */
  readonly keyspace?: LabKeyspace;
  /** Stops the simulation and restores the real timers and clocks at once. `simulate` then rejects with its reason. */
  readonly signal?: AbortSignal | undefined;
}

/** A story has failed. `cause` is the error that it has thrown. */
export class StoryFailure extends Error {
  override readonly name = "StoryFailure";
  readonly seed: number;

  constructor(seed: number, storyMs: number, cause: unknown) {
    const seconds = (storyMs / 1_000).toFixed(1);
    const reason = cause instanceof Error ? cause.message : String(cause);
    const head = `seed ${seed} failed after ${seconds} simulated seconds: ${reason}`;
    super(`${head}\nrun it again with KV_SEED=${seed}`, { cause });
    this.seed = seed;
  }
}

const [seedsDefault, nodesDefault] = [10, 3];
const [seedMax, nodesMax] = [2 ** 31, 7];

/** Rejects with a `StoryFailure` at the first seed that fails. Only one simulation can run at a time: a later one stops it. */
export async function simulate(options: SimulateOptions, story: Story): Promise<void> {
  const { seeds = seedsDefault, nodes = nodesDefault, objects = [], keyspace, signal } = options;
  checkOptions("simulate", options);
  const nodeCount = wholeNumber(nodes, "nodes", keyspace === undefined ? nodesMax : membersMax);
  if (keyspace !== undefined) checkKeyspace(keyspace);
  if (signal !== undefined && !isSignal(signal)) {
    throw new TypeError(
      "`signal` is not an AbortSignal; use the signal of the test or of an AbortController",
    );
  }
  const kinds = objects as readonly AnyKind[];
  const only = process.env["KV_SEED"];
  const last = wholeNumber(only === undefined ? seeds : Number(only), "seeds", seedMax);
  await withStopSignal(signal, async (stop) => {
    for (let seed = only === undefined ? 1 : last; seed <= last; seed++) {
      const run = { seed, nodeCount, kinds, keyspace, signal: stop };
      const { failure, storyMs } = await runStory(run, (lab) => story(lab));
      if (failure !== null) throw new StoryFailure(seed, storyMs, failure.error);
    }
  });
}

/** The nodes check the other settings. */
function checkKeyspace(keyspace: unknown): void {
  if (typeof keyspace !== "object" || keyspace === null) {
    throw new TypeError('`keyspace` is not an object; use one such as { name: "shop", shards: 4 }');
  }
  const { name } = keyspace as LabKeyspace;
  const problem = name === undefined ? null : keyspaceNameProblem(name);
  if (problem !== null) throw new TypeError(`\`keyspace\` is rejected: ${problem}`);
}

function wholeNumber(value: number, name: string, max: number): number {
  if (Number.isInteger(value) && value >= 1 && value <= max) return value;
  throw new TypeError(`\`${name}\` is ${value}; use a whole number from 1 to ${max}`);
}
