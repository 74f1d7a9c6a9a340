/** The client library in the simulator, with fixed seeds. `npm run sim -- client` draws new ones. */

import { describeClientRun, simulateClients } from "./simulation.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { searchSeeds } from "../../sim/seed-search.ts";
import { clientAimNames } from "./aims.ts";
import { clientFaults } from "./faults.ts";

/** A simulation that does not reach these proves nothing about them. */
const states = [
  ...clientFaults.map((fault) => `fault: ${fault}`),
  ...["POST /v1/batch", "POST /v1/batch/calls", "POST /v1/batch/read", "a socket is opened"],
  ...["POST /v1/batch/queries", "POST /v1/batch/requests"],
  ...["a call fails: aborted, not_applied", "a call fails: aborted, unknown"],
  ...["a wait ends with a change", "a lock is held", "a job is done", "a series has its sum"],
  ...["add", "next", "back"].map((batch) => `POST /v1/jobs/*/${batch}`),
  ...["a mirror changes", "a mirror reads a new cluster", "a call of an object counts"],
  ...["a watch yields a change", "a watch ends with its cluster"],
];

test("the client library agrees with the model under every kind of fault, and a seed can be repeated", async () => {
  await searchSeeds({
    simulate: simulateClients,
    describe: describeClientRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 24,
    seedsMax: 300,
  });
});

const queueAims = clientAimNames.filter((aim) => aim.startsWith("queue-"));

test("the ids, schedules, rate limit and commits of jobs agree with the model under crashes and partitions", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, queueAims[seed % queueAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["outage", "kill", "isolate", "silence"].map((fault) => `fault: ${fault}`),
      ...["an add meets a taken id", "an id is used again", "a job is cancelled"],
      ...["a record of a finished job", "a record of a cancelled job"],
      ...["a failed job is retried", "get finds: failed", "get finds: finished"],
      ...["missed occurrences become one job", "a schedule catches up"],
      ...["a queue reaches its rate limit", "jobs wait during a pause"],
      ...["a job commits its effect", "a commit fails: conflict, not_applied"],
      "a worker dies with a job",
    ],
    seedsMin: queueAims.length,
    seedsMax: 60,
  });
});

const turnAims = clientAimNames.filter((aim) => aim.startsWith("turn-"));

test("jobs run in their order and within their limits, and a lost response costs no attempt", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, turnAims[seed % turnAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["lose", "kill", "isolate"].map((fault) => `fault: ${fault}`),
      ...["a job waits behind another of its entry", "the response with a job is lost"],
      ...["a queue reaches its concurrency", "a job is taken after a lease has ended"],
      ...[
        "an occurrence waits for longer than its period",
        "an occurrence runs for longer than its period",
      ],
    ],
    seedsMin: turnAims.length,
    seedsMax: 60,
  });
});

const heldAims = clientAimNames.filter((aim) => aim.startsWith("held-"));

test("jobs that are handed to waiting workers keep their order and their attempts", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, heldAims[seed % heldAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["kill", "freeze", "lose", "silence"].map((fault) => `fault: ${fault}`),
      ...["a held request gets a job", "a held request gets no job"],
      ...["a worker freezes with a held request", "a worker stops after a job"],
      ...["the response with a job is lost", "a worker freezes with an offer"],
    ],
    seedsMin: 2 * heldAims.length,
    seedsMax: 60,
  });
});

const groupAims = clientAimNames.filter((aim) => aim.startsWith("group-"));

test("groups keep their order and their limits, and strand no job", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, groupAims[seed % groupAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["kill", "outage", "lose", "isolate"].map((fault) => `fault: ${fault}`),
      ...[
        "a job keeps its place in a group across attempts",
        "a group reaches its rate limit",
        "jobs of a group run together",
      ],
      ...["a failed job joins its group again", "a worker dies with a job"],
    ],
    seedsMin: 2 * groupAims.length,
    seedsMax: 60,
  });
});

const stepAims = clientAimNames.filter((aim) => aim.startsWith("step-"));

test("steps commit once, miss no signal, and end with their job", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, stepAims[seed % stepAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["kill", "outage", "lose", "isolate"].map((fault) => `fault: ${fault}`),
      ...["a worker dies in a step", "a stored step returns its result", "a record has steps"],
      ...["a parent gets the results of its children", "a job with steps passes on its id"],
    ],
    seedsMin: 2 * stepAims.length,
    seedsMax: 60,
  });
});

const jobAims = clientAimNames.filter((aim) => aim.startsWith("job-"));

test("jobs end after long outages, and a last attempt can wait for other jobs", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, jobAims[seed % jobAims.length]),
    describe: describeClientRun,
    hashOf: null,
    states: ["a handler ends during an outage", "a last attempt has waited for other jobs"],
    seedsMin: jobAims.length,
    seedsMax: 60,
  });
});

test("jobs keep their promises while they migrate from keys to records", async () => {
  await searchSeeds({
    simulate: (seed) => simulateClients(seed, "migration"),
    describe: describeClientRun,
    hashOf: null,
    states: [
      ...["the migration takes several entries", "nodes die during the migration"],
      ...[
        "the migration of parts takes several entries",
        "nodes die during the migration of parts",
      ],
      ...["a job commits its effect", "jobs of a group run together"],
      "a parent gets the results of its children",
      ...["a hold rejects setting the limit", "a group reaches its rate limit"],
      ...["a hold rejects signalling", "a record has steps"],
    ],
    seedsMin: 6,
    seedsMax: 60,
  });
});

test("the first seed of every other aim holds", async () => {
  for (const aim of clientAimNames.filter(
    (each) =>
      ![...queueAims, ...turnAims, ...heldAims, ...groupAims, ...stepAims, ...jobAims].includes(
        each,
      ),
  )) {
    const run = await simulateClients(1, aim);
    if (run.failure !== null) assert.unreachable(describeClientRun(run, 30));
  }
});

test.run();
