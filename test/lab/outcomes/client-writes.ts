/** A call of each function of the client that writes. Each case is named after its function. Details may follow a comma. */

import { json, type Client, type Job, type Jobs, type Leadership } from "../../../client/client.ts";
import type { Stream } from "../../../client/streams/stream.ts";
import { object } from "../../../client/objects/object.ts";
import { jsonOf } from "../../../client/requests/reply.ts";
import type { Lab } from "../../../lab/simulate.ts";
import { must } from "../../../server/base/assert.ts";
import { allOf } from "../../client/store.ts";
import type { WriteCase } from "./trial.ts";

export type WriteCases = Readonly<Record<string, WriteCase>>;

export const servedKind = object("served", { n: 0 }, { add: ({ state }) => ++state.n });

/** No node serves this kind, so its alarms and messages stay pending. */
const local = object(
  "local",
  { n: 0 },
  {
    add: ({ state }) => ++state.n,
    fill({ rows, alarms, send }): void {
      rows.set("a", 1);
      rows.set("b", 1);
      alarms.set("later", { delay: "1d" }, "add");
      send(local, "b").add();
    },
  },
);

const calling =
  (call: (kv: Client) => Promise<unknown>): WriteCase =>
  ({ kv }) => ({ call: () => call(kv) });

/** Ends as `call` does, but not before the `others`. */
const afterAll = (others: readonly Promise<unknown>[], call: Promise<unknown>) =>
  Promise.allSettled([...others, call]).then(() => call);

const numbers = (kv: Client) => kv.typed(json<number>());

const jsonAt = async (lab: Lab, path: string) =>
  jsonOf(await lab.kv.request({ method: "GET", path }));

const keyWrites: WriteCases = {
  "client.put": calling((kv) => kv.put("k", "2")),
  "client.put, with a condition": calling((kv) => kv.put("new", "2", { ifNoneMatch: "*" })),
  "client.put, keeping the ttl": calling((kv) => kv.put("k", "2", { ttl: "keep" })),
  "client.update": calling((kv) => kv.update("k", () => "2")),
  "client.delete": calling((kv) => kv.delete("k")),
  "client.deleteRange": calling((kv) => kv.deleteRange({ prefix: "k" })),
  "client.incr": calling((kv) => kv.incr("k", 1, { max: 2 })),
  "client.touch": calling((kv) => kv.touch("k", "1d")),
  "client.getAndDelete": calling((kv) => kv.getAndDelete("k")),
  "client.request": calling((kv) => kv.request({ method: "DELETE", path: "/v1/kv/k" })),
  "transaction.commit": calling((kv) => kv.txn().do({ op: "incr", key: "k" }).commit()),
  "client.transact": calling((kv) =>
    kv.transact(async (tx) =>
      tx.put(numbers(kv), "k", ((await tx.get(numbers(kv), "k")) ?? 0) + 1),
    ),
  ),
  "typed.put": calling((kv) => numbers(kv).put("k", 2)),
  "typed.update": calling((kv) => numbers(kv).update("k", () => 2)),
  "typed.delete": calling((kv) => numbers(kv).delete("k")),
  "typed.deleteRange": calling((kv) => numbers(kv).deleteRange()),
  "typed.incr": calling((kv) => numbers(kv).incr("k")),
  "typed.touch": calling((kv) => numbers(kv).touch("k", "1d")),
  "typed.getAndDelete": calling((kv) => numbers(kv).getAndDelete("k")),
};

/** The call waits for `heldMs`, so it has to keep its place and to renew its lease. */
const entering =
  (kind: "locks" | "elections", heldMs: number): WriteCase =>
  async ({ kv, lab, name }) => {
    const options = { ttl: "20s", wait: heldMs === 0 ? 0 : heldMs + 500 } as const;
    const enter = (by: Client) =>
      kind === "locks" ? by.lock(name, options) : by.campaign(name, "v", options);
    const other = heldMs === 0 ? null : await enter(lab.kv);
    const leaving = lab.sleep(heldMs).then(() => other?.release());
    return {
      call: () => afterAll([leaving], enter(kv)),
      async state() {
        const { holder, leader = holder } = await jsonAt(lab, `/v1/${kind}/${name}`);
        return leader !== null && (leader as { token: number }).token !== other?.token;
      },
    };
  };

const leading =
  (call: (held: Leadership) => Promise<unknown>): WriteCase =>
  async ({ kv, lab, name }) => {
    const held = await kv.campaign(name, "old", { ttl: "1d" });
    return { call: () => call(held), state: () => lab.kv.leader(name) };
  };

const lockWrites: WriteCases = {
  "client.lease": ({ kv, lab }) => ({
    call: () => kv.lease("1d"),
    state: async () => (await lab.kv.status()).appliedIndex,
  }),
  "lease.end": async ({ kv }) => {
    const lease = await kv.lease("1d");
    await kv.put("k", "1", { lease: lease.id });
    return { call: () => lease.end() };
  },
  "client.lock": entering("locks", 0),
  "client.lock, after a long wait": entering("locks", 10_500),
  "client.campaign": entering("elections", 0),
  "leadership.release": leading((held) => held.release()),
  "leadership.resign": leading((held) => held.resign()),
  "leadership.proclaim": leading((held) => held.proclaim("new")),
  "leadership.proclaim, just before the loss": async ({ kv, lab, name }) => {
    const held = await kv.campaign(name, "old", { ttl: "1d" });
    let seen: string | undefined;
    return {
      call: () => held.proclaim("new"),
      state: async () => seen,
      async relay(_, send) {
        const response = await send();
        seen ??= (await lab.kv.leader(name))?.text();
        await lab.kv.request({ method: "DELETE", path: `/v1/leases/${held.lease}`, also: [404] });
        return response;
      },
    };
  },
};

const withJob =
  (call: (kv: Client) => Promise<unknown>): WriteCase =>
  async ({ kv, lab }) => {
    await kv.jobs("mail").add("x", { retry: [] });
    return {
      call: () => call(kv),
      // A job that was given back without a try has another key, but counts as unchanged.
      state: async () => (await lab.kv.jobs("mail").count()).due,
    };
  };

const withTakenJob =
  (call: (job: Job, kv: Client) => Promise<unknown>): WriteCase =>
  async ({ kv }) => {
    await kv.jobs("mail").add("x");
    const job = must(await kv.jobs("mail").take(), "a job is due");
    return { call: () => call(job, kv) };
  };

type QueueCall = (jobs: Jobs) => Promise<unknown>;

const onQueue =
  (call: QueueCall, prepare?: QueueCall): WriteCase =>
  async ({ kv, lab }) => {
    await prepare?.(lab.kv.jobs("mail"));
    return { call: () => call(kv.jobs("mail")) };
  };

const addWithId: QueueCall = (jobs) => jobs.add("x", { id: "a" });
const pauseQueue: QueueCall = (jobs) => jobs.pause();
const addSchedule: QueueCall = (jobs) => jobs.schedule("s", { every: "1d" }, "x");
const addFailedJob: QueueCall = async (jobs) => {
  await jobs.add("x");
  await (await jobs.take())?.fail("no");
};

const jobWrites: WriteCases = {
  "jobs.add": calling((kv) => kv.jobs("mail").add("x")),
  "addedJob.cancel": async ({ kv }) => ({ call: (await kv.jobs("mail").add("x")).cancel }),
  "jobs.take": withJob((kv) => kv.jobs("mail").take()),
  "jobs.take, with a wait": withJob((kv) => kv.jobs("mail").take({ wait: "1s" })),
  "jobs.work": withJob((kv) =>
    kv.jobs("mail").work(() => {}, { signal: AbortSignal.timeout(300) }),
  ),
  "worker.stop": withJob(async (kv) => {
    const worker = kv.jobs("mail").work(() => {});
    await Promise.race([worker, new Promise((resolve) => setTimeout(resolve, 300))]);
    await worker.stop();
  }),
  "job.finish": withTakenJob((job) => job.finish()),
  "job.giveBack": withTakenJob((job) => job.giveBack()),
  "job.fail": withTakenJob((job) => job.fail("no")),
  "job.commit": withTakenJob((job, kv) => job.commit(kv.txn().do({ op: "incr", key: "k" }))),
  "jobs.add, with an id": onQueue(addWithId),
  "jobs.cancel": onQueue((jobs) => jobs.cancel("a"), addWithId),
  "jobs.signal": onQueue((jobs) => jobs.signal("a", "go"), addWithId),
  "jobs.retryFailed": onQueue((jobs) => jobs.retryFailed(), addFailedJob),
  "jobs.delete": onQueue((jobs) => jobs.delete(), addFailedJob),
  "jobs.pause": onQueue(pauseQueue),
  "jobs.resume": onQueue((jobs) => jobs.resume(), pauseQueue),
  "jobs.limit": onQueue((jobs) => jobs.limit({ max: 1, per: "1s" })),
  "jobs.concurrency": onQueue((jobs) => jobs.concurrency(1)),
  "jobs.schedule": onQueue(addSchedule),
  "jobs.unschedule": onQueue((jobs) => jobs.unschedule("s"), addSchedule),
};

/** A list of the store does not show what these calls change. */
const onGroup =
  (call: QueueCall, prepare?: QueueCall): WriteCase =>
  async ({ kv, lab, name }) => {
    const jobs = lab.kv.jobs(name);
    await prepare?.(jobs);
    return {
      call: () => call(kv.jobs(name)),
      async state() {
        const { due, groupLimit, records } = await jobs.status();
        return [due, groupLimit, records, await allOf(jobs.groups())];
      },
    };
  };

const rate = { max: 1, per: "1s" } as const;
const pauseGroup: QueueCall = (jobs) => jobs.group("g").pause();
const addToGroup: QueueCall = (jobs) => jobs.add("x", { group: "g" });
const finishJob: QueueCall = async (jobs) => {
  await addWithId(jobs);
  await (await jobs.take())?.finish();
};

const groupWrites: WriteCases = {
  "jobs.records": onGroup((jobs) => jobs.records({ all: true })),
  "jobs.rerun": onGroup(
    (jobs) => jobs.rerun("a"),
    async (jobs) => {
      await jobs.records({ all: true });
      await finishJob(jobs);
    },
  ),
  "jobs.groupLimit": onGroup((jobs) => jobs.groupLimit(rate)),
  "group.limit": onGroup((jobs) => jobs.group("g").limit(rate)),
  "group.pause": onGroup(pauseGroup),
  "group.resume": onGroup((jobs) => jobs.group("g").resume(), pauseGroup),
  "group.delete": onGroup((jobs) => jobs.group("g").delete(), addToGroup),
};

/** Enough names to reach both shards of a keyspace. */
const spreadNames = (prefix: string): string[] =>
  ["a", "b", "c", "d"].map((end) => `${prefix}/${end}`);

const seriesNames = (lab: Lab, name: string) => () => allOf(lab.kv.series.list(`${name}/`));

const prefixWrites: WriteCases = {
  "queues.delete": async ({ kv, lab, name }) => {
    const prefix = `${name}/`;
    for (const each of ["a", "b"]) await lab.kv.jobs(prefix + each).add("x");
    const state = () => allOf(lab.kv.queues({ prefix }).list());
    return { call: () => kv.queues({ prefix }).delete(), state };
  },
  "streams.delete": async ({ kv, lab, name }) => {
    const prefix = `${name}/`;
    for (const each of ["a", "b"]) await lab.kv.stream(prefix + each).create();
    const state = () => allOf(lab.kv.streams({ prefix }).list());
    return { call: () => kv.streams({ prefix }).delete(), state };
  },
  "typed.updateMany": async ({ kv, lab }) => {
    for (const id of ["a", "b"]) await lab.kv.put(`many/${id}`, '{"n":1}');
    const store = kv.typed(json<{ n: number }>(), "many/");
    return { call: () => store.updateMany({ where: { n: 1 } }, () => ({ n: 2 })) };
  },
};

const indexOf = (kv: Client) => kv.typed(json(), "indexed/").index(["a"]);

/** The steps that follow a write change the state of an index, but not whether a shard has it. */
const hasIndex = (lab: Lab) => async () => {
  const { state = "dropping" } = (await indexOf(lab.kv).status()) ?? {};
  return state === "incomplete" ? state : state !== "dropping";
};

const indexWrites: WriteCases = {
  "index.create": async ({ kv, lab }) => {
    await indexOf(lab.kv).drop();
    return { call: () => indexOf(kv).create(), state: hasIndex(lab) };
  },
  "index.deleteMatches": async ({ kv, lab }) => {
    await indexOf(lab.kv).create();
    for (const id of ["a", "b"]) await kv.put(`indexed/${id}`, '{"a":1}');
    return { call: () => indexOf(kv).deleteMatches({ equals: [1] }) };
  },
  "typed.migrateAll": async ({ kv }) => {
    for (const id of ["a", "b"]) await kv.put(`filled/${id}`, "{}");
    const filled = json((stored) => ({ added: 0, ...(stored as object) }));
    return { call: () => kv.typed(filled, "filled/").migrateAll(["added"]) };
  },
  "index.drop": async ({ kv, lab }) => {
    await indexOf(lab.kv).create();
    return { call: () => indexOf(kv).drop(), state: hasIndex(lab) };
  },
};

let keptDays = 1;

const seriesWrites: WriteCases = {
  "series.flush": ({ kv, lab, name }) => {
    for (const each of spreadNames(name)) kv.series.count(each);
    return { call: () => kv.series.flush(), state: seriesNames(lab, name), resendsMs: 1_100 };
  },
  "series.delete": async ({ kv, lab, name }) => {
    for (const each of spreadNames(name)) lab.kv.series.add(each, 1);
    await lab.kv.series.flush();
    return { call: () => kv.series.delete({ prefix: `${name}/` }), state: seriesNames(lab, name) };
  },
  "series.lengthen": ({ kv, lab }) => ({
    call: () => kv.series.lengthen({ "1h": `${730 + keptDays++}d` }),
    state: () => lab.kv.series.levels(),
  }),
};

const withPending =
  (method: "retry" | "discard", type: "alarm" | "outgoing"): WriteCase =>
  async ({ kv }) => {
    await kv.object(local, "a").fill();
    const calls = await allOf(kv.objects(local).pending("a"));
    const pending = must(
      calls.find((call) => call.type === type),
      "the call is pending",
    );
    return { call: () => kv.objects(local)[method](pending) };
  };

const objectWrites: WriteCases = {
  "client.object": calling((kv) => kv.object(local, "a").fill()),
  "client.remote": ({ kv, name }) => ({ call: () => kv.remote(servedKind, name).add() }),
  "objects.delete": async ({ kv }) => {
    await kv.object(local, "a").fill();
    return { call: () => kv.objects(local).delete("a") };
  },
  "objects.migrateAll": async ({ kv }) => {
    for (const id of ["a", "b"]) await kv.put(`grown/${id}`, "{}");
    return { call: () => kv.objects(object("grown", { added: 0 }, {})).migrateAll() };
  },
  "objects.retry": withPending("retry", "alarm"),
  "objects.discard": withPending("discard", "alarm"),
};

/** A story cannot start further members. So a stand-in accepts each change, and counts it. */
const operating =
  (call: (cluster: Client["cluster"]) => Promise<unknown>): WriteCase =>
  ({ kv }) => {
    let revision = 0;
    return {
      call: () => call(kv.cluster),
      relay: async () => Response.json({ id: 1, nodeId: 1, members: [], revision: ++revision }),
      state: async () => revision,
    };
  };

const addresses = { raft: "node-2:1", http: "node-2:2" };

const clusterWrites: WriteCases = {
  "cluster.add": operating((cluster) => cluster.add({ id: 2, ...addresses })),
  "cluster.promote": operating((cluster) => cluster.promote(2)),
  "cluster.remove": operating((cluster) => cluster.remove(2)),
  "cluster.replace": operating((cluster) => cluster.replace(2, addresses)),
  "cluster.setAddresses": operating((cluster) => cluster.setAddresses(2, addresses)),
  "cluster.transferLeadership": operating((cluster) => cluster.transferLeadership(2)),
  "cluster.createKeyspace": operating((cluster) => cluster.createKeyspace("mail")),
  "cluster.compact": operating((cluster) => cluster.compact()),
};

const onStream =
  (call: (stream: Stream) => Promise<unknown>, exists = true): WriteCase =>
  async ({ kv, lab, name }) => {
    if (exists) await lab.kv.stream(name).create();
    return { call: () => call(kv.stream(name)), state: () => lab.kv.stream(name).info() };
  };

const streamWrites: WriteCases = {
  "stream.append": onStream((stream) => stream.append(1)),
  "stream.create": onStream((stream) => stream.create(), false),
  "stream.close": onStream((stream) => stream.close()),
  "stream.delete": onStream((stream) => stream.delete()),
};

export const clientWrites: WriteCases = {
  ...keyWrites,
  ...lockWrites,
  ...jobWrites,
  ...groupWrites,
  ...prefixWrites,
  ...streamWrites,
  ...seriesWrites,
  ...indexWrites,
  ...objectWrites,
  ...clusterWrites,
};

/** The call under test is the last of three that begin together. */
const amongOthers =
  (call: (kv: Client, key: string) => Promise<unknown>): WriteCase =>
  ({ kv, lab, name }) => ({
    call: () => afterAll([call(kv, `a-${name}`), call(kv, `b-${name}`)], call(kv, name)),
    state: () =>
      Promise.all([lab.kv.count({ prefix: name }), lab.kv.count({ prefix: `${name}/due/` })]),
  });

/** For a client whose calls share requests. */
export const batchedWrites: WriteCases = {
  "client.put": amongOthers((kv, key) => kv.put(key, "1")),
  "client.incr": amongOthers((kv, key) => kv.incr(key)),
  "client.incr, with a key": amongOthers((kv, key) => kv.incr(key, 1, { idempotencyKey: key })),
  "jobs.add": amongOthers((kv, key) => kv.jobs(key).add("x")),
};

const onShards =
  (call: (kv: Client) => Promise<unknown>): WriteCase =>
  async ({ kv, lab }) => {
    await Promise.all(spreadNames("r").map((key) => lab.kv.put(key, "1")));
    return { call: () => call(kv) };
  };

/** For a keyspace with two shards. */
export const shardedWrites: WriteCases = {
  ...seriesWrites,
  ...indexWrites,
  ...prefixWrites,
  "client.deleteRange": onShards((kv) => kv.deleteRange({ prefix: "r" })),
  "client.deleteRange, with a limit": onShards((kv) =>
    kv.deleteRange({ prefix: "r" }, { limit: 4 }),
  ),
  "objects.discard, a message": withPending("discard", "outgoing"),
  "client.put, on one shard": calling((kv) => kv.shardOf("k").put("k", "2")),
};
