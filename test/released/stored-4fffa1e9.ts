/**
 * Checks the content of `4fffa1e9.tgz`: three data directories, a backup, exports and an encrypted archive, with groups
 * and steps of jobs. `about` in `4fffa1e9.json` explains the files.
 */

import * as assert from "uvu/assert";
import {
  type Client,
  connect,
  json,
  type KvError,
  type ResumableJob,
} from "../../client/client.ts";
import type { ClusterNode } from "../e2e/cluster.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { startWorker, taken } from "../server/domains/jobs/lab/job-scene.ts";
import sample from "./4fffa1e9.json" with { type: "json" };
import { assertRequests, assertValues, type StoredRequest } from "./stored-samples.ts";

interface Moment {
  /** Whether the data has the rows and the signal that were written after the backup. */
  readonly hasLater: boolean;
}

interface Keyspace {
  /** Stands before each route. */
  readonly path: string;
  /** Stands before the name of each queue and counter. */
  readonly prefix: string;
  readonly name: string;
}

export const flowKeyspaces: readonly Keyspace[] = Object.entries(sample.keyspaces).map(
  ([name, { prefix }]) => ({ name, prefix, path: `/keyspaces/${name}` }),
);

const storedSteps = ["first", "void"];
/** The jobs of `flows` that have run. */
const begun = ["stopped", "sleeping", "napped", "waiting", "parent", "failed", "grouped"];

const queuePath = ({ path, prefix }: Keyspace, queue: string): string =>
  `${path}/v1/jobs/${encodeURIComponent(prefix + queue)}`;

/** The counters that the steps of these jobs have written, each exactly once. */
const countersOf = ({ prefix }: Keyspace, ids: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    ids.flatMap((id) =>
      storedSteps.map((step) => [`${prefix}count/${id}/${step}`, sample.stepCount]),
    ),
  );

function indexReads({ path }: Keyspace): StoredRequest[] {
  const { prefix, fields, keys } = sample.index;
  return Object.entries(keys).map(([plan, names]) => ({
    what: `the index has the plan ${plan}`,
    path: `${path}/v1/indexes/rows?prefix=${prefix}&fields=${fields.join()}&equals=${encodeURIComponent(JSON.stringify([plan]))}`,
    has: { rows: names.map((name) => ({ key: prefix + name })) },
  }));
}

function jobReads(keyspace: Keyspace, { hasLater }: Moment): StoredRequest[] {
  const flows = Object.entries(sample.flows).map(([id, job]) => {
    return ["flows", id, { ...job, value: JSON.stringify(job.value) }] as const;
  });
  const hooks = Object.entries(sample.hooks).map(([id, job]) => ["hooks", id, job] as const);
  const records = [...storedSteps, "pack", "pack", "pack", ...(hasLater ? ["extra"] : [])];
  return [
    ...[...flows, ...hooks].map(([queue, id, job]) => ({
      what: `the job ${id}`,
      path: `${queuePath(keyspace, queue)}/job?id=${id}`,
      has: { job },
    })),
    {
      what: "the records of the parent",
      path: `${queuePath(keyspace, "flows")}/steps?id=parent`,
      has: { records: records.map((name) => ({ name })) },
    },
    {
      what: "the schedule",
      path: `${queuePath(keyspace, "reports")}/schedules`,
      has: { schedules: [sample.schedule] },
    },
  ];
}

export const flowReads = (moment: Moment): StoredRequest[] =>
  flowKeyspaces
    .flatMap((keyspace) => [...indexReads(keyspace), ...jobReads(keyspace, moment)])
    .map((request) => ({ ...request, what: `${request.path}: ${request.what}`, token: null }));

/** Values, the counters of steps, the index, the jobs and a schedule of both keyspaces. */
export async function assertFlowReads(node: ClusterNode, moment: Moment): Promise<void> {
  for (const keyspace of flowKeyspaces) {
    const rows = { ...sample.rows, ...countersOf(keyspace, begun) };
    const values = { ...sample, path: keyspace.path, rows, bytes: {}, binaryHex: {} };
    await assertValues(node, values, { ...moment, filler: "" });
  }
  await assertRequests(node, flowReads(moment), { tokens: {} });
}

/** The groups take turns, and keep their limits and their order. */
export async function assertGroupsContinue(
  kv: Client,
  prefix: string,
  { firstTakes, groupOrder }: Pick<typeof sample, "firstTakes" | "groupOrder">,
): Promise<void> {
  const hooks = kv.jobs(`${prefix}hooks`);
  const first = [];
  for (let job; (job = await hooks.take({ ttl: "1h" }));) first.push(job);
  assert.equal(
    first.map((job) => job.text()),
    firstTakes,
  );
  for (const job of first) await job.finish();
  assert.is(await hooks.cancel("held0"), true);
  const order: Record<string, string[]> = {};
  for (let job; (job = await hooks.take({ ttl: "1h" })); await job.finish())
    (order[String(job.group)] ??= []).push(job.text());
  assert.equal(order, groupOrder);
}

/** The stored steps return their results without running again, and the jobs end. */
async function assertFlowsResume(kv: Client, { prefix }: Keyspace): Promise<void> {
  const flows = kv.jobs(`${prefix}flows`, json<{ id: string }>(), json<object>());
  const parts = kv.jobs(`${prefix}parts`, json<string>(), json<string>());
  async function run(job: ResumableJob<{ id: string }, object>): Promise<object> {
    const { id } = job.value;
    const count = (step: string) => ({ op: "incr", key: `${prefix}count/${id}/${step}` }) as const;
    const values = { text: `größer 😀\n${id}`, list: [1.5, null] };
    const { by, ...stored } = await job.step("first", (txn) => {
      txn.do(count("first"));
      return { by: "check", ...values };
    });
    assert.equal(stored, values);
    assert.is(await job.step("void", (txn) => void txn.do(count("void"))), undefined);
    // A sleep or a wait that has begun keeps its deadline.
    if (id === "sleeping" || id === "napped") await job.sleep("rest", "1s");
    if (["waiting", "grouped", "early"].includes(id))
      return { by, got: (await job.waitFor("approval", { timeout: "1h" }))?.value };
    if (id !== "parent") return { by };
    const got = (await job.children("pack", parts, ["a", "b", "c", "d"])).map((end) => {
      if (end.status === "fulfilled") return end.value;
      const { code, message } = end.reason as KvError;
      return `${code}: ${message.split(": ").at(-1)}`;
    });
    return { by, got };
  }
  const workers = [
    startWorker(flows, run),
    startWorker(parts, ({ value }) => `new box of ${value}`),
  ];
  try {
    assert.is(await flows.retryFailed(), 1);
    for (const id of ["waiting", "grouped"]) await flows.signal(id, "approval", { by: "check" });
    for (const [id, result] of Object.entries(sample.results)) {
      if (id === "napped" && Date.now() < Date.parse(sample.nappedUntil)) continue;
      assert.equal(await flows.result(id, { wait: loadTimeoutMs }), result, id);
    }
  } finally {
    await Promise.all(workers.map(({ stop }) => stop()));
  }
  assert.equal(
    workers.flatMap(({ errors }) => errors),
    [],
  );
  assert.equal((await flows.get("sleeping"))?.waitsFor, sample.flows.sleeping.waitsFor);
}

/** Workers of this version take and finish the jobs. That changes the data, so it works once. */
export async function assertFlowChanges(node: ClusterNode): Promise<void> {
  for (const keyspace of flowKeyspaces) {
    using kv = connect(urlOfNode(node), { keyspace: keyspace.name, timeout: loadTimeoutMs });
    await assertGroupsContinue(kv, keyspace.prefix, sample);
    await assertFlowsResume(kv, keyspace);
    const counters = await Array.fromAsync(kv.list({ prefix: `${keyspace.prefix}count/` }));
    assert.equal(
      Object.fromEntries(counters.map((entry) => [entry.key, entry.text()])),
      countersOf(keyspace, [...begun, "early", "behind"]),
    );
    if (Date.now() < Date.parse(sample.nappedUntil)) continue;
    const tick = await taken(kv.jobs(`${keyspace.prefix}ticks`));
    assert.equal([tick.text(), tick.schedule?.name], ["tick", "often"]);
    await tick.finish();
  }
}
