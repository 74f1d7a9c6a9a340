/**
 * How a test chooses the seeds of a simulation.
 *
 * Almost every change of the product changes the run of every seed. So a test cannot know which seed reaches a state.
 * It names the states, and the search runs from seed 1 until all are reached. Each seed on the way must pass. Then the
 * first seed runs again, and must give the same run.
 *
 * `required-states.ts` has the states of the nodes. A run with `--seeds A-B` prints how many seeds reach each state.
 */

import * as assert from "uvu/assert";
import type { Coverage } from "../../lab/world/trace.ts";

interface SearchedRun {
  readonly coverage: Coverage;
  /** Null if every check has passed. */
  readonly failure: unknown;
}

export interface SeedSearch<Run> {
  readonly simulate: (seed: number) => Run | Promise<Run>;
  /** Describes a run that has failed, with at most `eventCount` of its last events. */
  readonly describe: (run: Run, eventCount: number) => string;
  /** Identifies the course of a run. Null repeats no seed, because another test of this simulation does. */
  readonly hashOf: ((run: Run) => string) | null;
  /** The names that the coverage must have. */
  readonly states: readonly string[];
  /** The seeds from 1 to this one always run. */
  readonly seedsMin: number;
  /** If one of N seeds reaches the rarest state, use at least 15 N. Then bad luck fails less than one search in a million. */
  readonly seedsMax: number;
}

/** Returns the runs. Throws if a seed fails, a state is not reached, or equal seeds give different runs. */
export async function searchSeeds<Run extends SearchedRun>(
  search: SeedSearch<Run>,
): Promise<Run[]> {
  const { simulate, describe, hashOf, seedsMin, seedsMax } = search;
  const runs: Run[] = [];
  let missing = search.states;
  for (let seed = 1; seed <= seedsMin || (missing.length > 0 && seed <= seedsMax); seed++) {
    const run = await simulate(seed);
    if (run.failure !== null) assert.unreachable(describe(run, 60));
    runs.push(run);
    missing = missing.filter((state) => !run.coverage.counts.has(state));
  }
  assert.ok(
    missing.length === 0,
    `the seeds 1 to ${runs.length} do not reach: ${missing.join("; ")}`,
  );
  if (hashOf === null) return runs;
  const hashes = runs.map(hashOf);
  assert.is(hashOf(await simulate(1)), hashes[0], "seed 1 gives another run the second time");
  assert.is(new Set(hashes).size, runs.length, "two seeds give the same run");
  return runs;
}
