/** The client library in the simulator, with fixed seeds. `npm run sim -- client` draws new ones. */

import { describeClientRun, simulateClients } from "./simulation.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Coverage } from "../../../lab/world/trace.ts";
import { clientAimNames } from "./aims.ts";
import { clientFaults } from "./faults.ts";

/** The first seeds, and some later ones. */
const seeds = [...Array.from({ length: 20 }, (_, at) => at + 1), 25, 31, 41, 57];

/** A simulation that does not reach these proves nothing about them. */
const places = [
  ...clientFaults.map((fault) => `fault: ${fault}`),
  ...["POST /v1/batch", "POST /v1/batch/calls", "POST /v1/batch/read", "a socket is opened"],
  ...["POST /v1/batch/queries", "POST /v1/batch/requests"],
  ...["a call fails: aborted, not_applied", "a call fails: aborted, unknown"],
  ...["a wait ends with a change", "a lock is held", "a job is done", "a series has its sum"],
  ...["add", "next", "back"].map((batch) => `POST /v1/jobs/*/${batch}`),
  ...["a mirror changes", "a mirror reads a new cluster", "a call of an object counts"],
  ...["a watch yields a change", "a watch ends with its cluster"],
];

/** The trace hash of each seed. The first test fills this map. */
const hashes = new Map<number, string>();

test("the client library agrees with the model under every kind of fault", async () => {
  const coverage = new Coverage();
  for (const seed of seeds) {
    const run = await simulateClients(seed);
    if (run.failure !== null) assert.unreachable(describeClientRun(run, 30));
    coverage.merge(run.coverage);
    hashes.set(seed, run.trace.hash);
  }
  assert.equal(
    places.filter((place) => !coverage.counts.has(place)),
    [],
  );
});

test("a seed gives the same run again, and another seed gives another run", async () => {
  assert.is((await simulateClients(3)).trace.hash, hashes.get(3));
  assert.is(new Set(hashes.values()).size, seeds.length);
});

test("the first seed of every aim holds", async () => {
  for (const aim of clientAimNames) {
    const run = await simulateClients(1, aim);
    if (run.failure !== null) assert.unreachable(describeClientRun(run, 30));
  }
});

test.run();
