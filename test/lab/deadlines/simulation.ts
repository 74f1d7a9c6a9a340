/**
 * Deadlines under faults, as programs see them through the client library.
 *
 *   callers.ts   clients race for keys with times to live, dates and leases, and record each call
 *   faults.ts    crashes, long outages, pauses, partitions, and one wall clock that is wrong, jumps or is corrected
 *   model.ts     the rules. The calls on each key must have an order that obeys all of them
 *
 * No fault excuses a key that returns, a lost touch, or a time to live that ends early. `faults.ts` says when a deadline may be late.
 * Every fourth seed has a backlog of overdue keys. Every third seed uses a keyspace, whose replicas get the time of day from their nodes.
 */

import { inspect } from "node:util";
import { runStory } from "../../../lab/story-run.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { Coverage, SimFailure } from "../../../lab/world/trace.ts";
import { Callers } from "./callers.ts";
import { DeadlineFaults, type Scene } from "./faults.ts";
import { violationIn } from "./model.ts";

const outagesPerRun = 2;
const backlog = { transactions: 50, keysEach: 120, afterMs: 500, slowMs: 5_000 };

/** Lets thousands of keys expire together. */
async function causeBacklog({ lab, coverage }: Scene, faults: DeadlineFaults): Promise<void> {
  const { transactions, keysEach, afterMs, slowMs } = backlog;
  const deadline = lab.seed % 8 === 0 ? { expiresAt: Date.now() + afterMs } : { ttl: afterMs };
  await lab.times(transactions, (part) => {
    const putOf = (at: number) =>
      ({ op: "put", key: `old/${part}/${at}`, value: "", ...deadline }) as const;
    return lab.kv
      .txn()
      .do(...Array.from({ length: keysEach }, (_, at) => putOf(at)))
      .commit();
  });
  await faults.slowDisks(slowMs);
  const left = await Array.fromAsync(lab.kv.list({ prefix: "old/", limit: 1 }));
  if (left.length > 0) coverage.add("a backlog lasts for seconds");
}

async function causeFaults(scene: Scene, faults: DeadlineFaults): Promise<void> {
  await faults.wait(1_500);
  if (scene.lab.seed % 4 === 0) await causeBacklog(scene, faults);
  for (let count = 0; count < outagesPerRun; count++) {
    await faults.outage();
    await faults.wait(1_500);
  }
}

export interface DeadlineRun {
  readonly seed: number;
  readonly hash: string;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  readonly events: readonly string[];
  readonly failure: { readonly error: unknown } | null;
}

export async function simulateDeadlines(seed: number): Promise<DeadlineRun> {
  const coverage = new Coverage();
  const events: string[] = [];
  const keyspace = seed % 3 === 0 ? {} : undefined;
  const options = { seed, nodeCount: 3, kinds: [], keyspace };
  const { failure, hash, storyMs } = await runStory(options, async (lab, cluster) => {
    const scene = { lab, cluster, coverage, events, random: new SeededRandom(seed) };
    const [faults, callers] = [new DeadlineFaults(scene), new Callers(scene)];
    await callers.runDuring(causeFaults(scene, faults));
    const violation = violationIn(callers.history.operations(), faults);
    if (violation !== null) throw new SimFailure(violation);
  });
  return { seed, hash, simulatedMs: storyMs, coverage, events, failure };
}

export function describeDeadlineRun({ seed, events, failure }: DeadlineRun): string {
  if (failure === null) return [`seed ${seed} passes`, ...events].join("\n");
  const { error } = failure;
  const reason = error instanceof SimFailure ? error.message : inspect(error);
  const replay = `replay: npm run sim -- deadlines --seed ${seed}`;
  return [`seed ${seed} fails: ${reason}`, ...events, replay].join("\n");
}
