/** No read keeps a node from its other work while the disk is slow, and none responds differently then. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { LabServer } from "../../lab/lab-server.ts";
import type { Lab } from "../../lab/lab.ts";
import type { StoryCluster } from "../../lab/story-cluster.ts";
import { localOrigin } from "../../node/http/local-fetch.ts";
import { declared } from "../../server/app/operations.ts";
import { must } from "../../server/base/assert.ts";
import { labOptions } from "../../lab/process/options.ts";
import { dropCaches, longestPutMs, withCluster } from "./cold-disks.ts";

/** Reading this many rows in one go takes longer than a put may. */
const rowCount = 128;
const putMsMax = 75;
const numbers = Array.from({ length: rowCount }, (_, at) => 1_000 + at);

type Read = (server: LabServer, revision: number) => Promise<unknown>;

const ask =
  (path: string, body?: object, method = "POST"): Read =>
  async (server, revision) => {
    const headers = { "content-type": "application/json" };
    const init = body ? { method, headers, body: JSON.stringify(body) } : { method: "GET" };
    const url = localOrigin + path.replace("PAST", String(revision));
    const response = await server.fetch(url, { headers: {}, ...init });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${text}`);
    return text.replace(/"(?:revision|timeMs|wallMs|dueInMs|remaining\w*)":-?[\d.]+/g, "");
  };

const watchPast: Read = async ({ process }, since) => {
  const selection = { since, prefix: "k/", signal: new AbortController().signal };
  const opened = await process.store.watch(selection);
  assert.ok(opened.ok);
  const keys: string[] = [];
  for await (const batch of opened.batches) {
    for (const event of batch) if ("key" in event) keys.push(event.key);
    if (keys.length === rowCount) break;
  }
  return keys;
};

const denoOf = ({ process }: LabServer) => process.store.ports.deno;

const range = { op: "range", prefix: "k/", limit: 1_000 };
const denoRange = { start: Uint8Array.of(1), end: Uint8Array.of(255), limit: 500, reverse: false };

/** Requests that read many rows, by the id of their operation. */
const scansOf: Record<string, Read[]> = {
  list: ["", "&reverse", "&limit=120", "&delimiter=/", "&count"].flatMap((shape) =>
    ["", "&revision=PAST"].map((at) => ask(`/v1/kv?prefix=k/${shape}${at}`)),
  ),
  keysBelow: [ask("/v1/kv/k/:")],
  keysBelowInBase: [ask("/v1/unstorage/k/:")],
  history: [ask("/v1/history?key=often")],
  watch: [watchPast],
  transact: [ask("/v1/txn", { then: [range] })],
  leases: [ask("/v1/leases?limit=1000")],
  locks: [ask("/v1/locks?limit=1000")],
  lock: [ask("/v1/locks/1000")],
  elections: [ask("/v1/elections?limit=1000")],
  leader: [ask("/v1/elections/1000")],
  jobs: [ask("/v1/jobs/q")],
  queueStatus: [ask("/v1/jobs/later/status")],
  listJobs: [ask("/v1/jobs/q/list?state=due&limit=1000")],
  listSchedules: [ask("/v1/jobs/later/schedules")],
  listJobRecords: [ask("/v1/jobs/ended/records?state=cancelled&limit=1000")],
  listJobGroups: [ask("/v1/jobs/grouped/groups?limit=1000")],
  getJobGroup: [ask("/v1/jobs/grouped/group?group=g")],
  listQueues: [ask("/v1/queues?prefix=each/&limit=1000")],
  getJobSteps: [ask("/v1/jobs/long/steps?id=a")],
  series: [ask("/v1/series?names&limit=1000")],
  indexRows: ["", "&count"].map((shape) => ask(`/v1/indexes/rows?prefix=i/&fields=a${shape}`)),
  olderStates: [ask("/v1/indexes/older-states?prefix=i/&version=2&since=0")],
  readStream: [ask("/v1/stream/log")],
  listStreams: [ask("/v1/streams?limit=1000")],
  listAppends: [ask("/v1/streams/appends?name=log")],
  denoRead: [(server) => denoOf(server).read("", [denoRange])],
};

/** Operations that read at most a few rows. */
const withoutScan = [
  "get",
  "getInBase",
  "lease",
  "awaitJob",
  "getJob",
  "findJobRecords",
  "getLostTokens",
  "indexes",
  "seriesLevels",
  "trace",
  "shardMap",
  "denoExists",
  "ready",
];

test("each declared read of a keyspace is tried on a cold disk, or reads few rows", () => {
  const reads = declared.operations.filter(
    ({ scope, route }) => scope === "keyspace" && route.startsWith("GET "),
  );
  const untried = reads.map(({ id }) => id).filter((id) => !(id in scansOf));
  assert.equal(untried.sort(), withoutScan.toSorted());
});

const leaderOf = (lab: Lab, cluster: StoryCluster): LabServer =>
  must(cluster.serverOf(lab.leader.id), "the leader runs");

/** Returns the revision of the last put. */
async function putAll({ process }: LabServer, keyOf: (at: number) => string, text = "1") {
  const puts = numbers.map((at) => process.store.put(keyOf(at), Buffer.from(text)));
  for (const put of await Promise.all(puts)) assert.ok(put.ok, JSON.stringify(put));
  return process.replica.appliedIndex;
}

/** Returns a revision after which all keys below `k/` have changed. */
async function fill(server: LabServer, { kv }: Lab): Promise<number> {
  assert.ok(
    (await server.process.store.ports.indexes.create({ prefix: "i/", fields: ["a"], flat: false }))
      .ok,
  );
  await putAll(server, (at) => `i/${at}`, "{}");
  // Each version has a page of the history to itself.
  const page = "x".repeat(4_096);
  const revision = await putAll(server, (at) => `k/${at}/a`, page);
  await putAll(server, (at) => `k/${at}/a`, page.toUpperCase());
  await putAll(server, () => "often", page);
  const postAll = (path: string, body: object, method?: string) =>
    Promise.all(
      numbers.map((at) => ask(path.replace("EACH", String(at)), body, method)(server, 0)),
    );
  await postAll("/v1/locks/EACH", { ttl: "1h" });
  await postAll("/v1/elections/EACH", { ttl: "1h", value: "" });
  await postAll("/v1/jobs/q", { value: "" });
  await ask("/v1/jobs/long", { value: "", id: "a" })(server, 0);
  await putAll(
    server,
    (at) => `long/job/a.steps${String(at).slice(-3)}`,
    '{"name":"a","at":0,"kind":"step"}\n',
  );
  await ask("/v1/jobs/ended/records", { all: true }, "PUT")(server, 0);
  await postAll("/v1/jobs/each%2FEACH", { value: "" });
  await postAll("/v1/jobs/grouped", { value: "", group: "g" });
  await Promise.all(numbers.map((at) => kv.jobs("grouped").group(`${at}`).pause()));
  await Promise.all(numbers.map(async () => (await kv.jobs("ended").add("")).cancel()));
  await postAll("/v1/stream/EACH", [], "PUT");
  await ask("/v1/stream/log", [], "PUT")(server, 0);
  await postAll("/v1/stream/log", { text: "a" });
  await postAll("/v1/jobs/later", { value: "", delay: "1d" });
  await postAll("/v1/jobs/later/schedule?name=EACH", { value: "", every: "3650d" }, "PUT");
  await ask("/v1/series", { values: numbers.map((at) => ({ name: `s${at}`, value: 1 })) })(
    server,
    0,
  );
  const none = new Uint8Array();
  const mutations = numbers.map((at) => ({
    ...{ key: Buffer.from(`\u0002${at}\0`), value: { data: none, encoding: 3 }, mutationType: 1 },
    ...{ expireAtMs: 0n, sumMin: none, sumMax: none, sumClamp: false },
  }));
  assert.ok((await denoOf(server).write("", { checks: [], mutations, enqueues: [] })).ok);
  // Watchers must read these changes from the disk.
  const { watchChangesMax } = labOptions.limits;
  Object.assign(labOptions.limits, { watchChangesMax: 1 });
  server.process.watches.trim();
  Object.assign(labOptions.limits, { watchChangesMax });
  return revision;
}

test("puts go on during each cold read, also without prefetches, and its response is that of a warm node", () =>
  withCluster(async (lab, cluster) => {
    let revision = 0;
    await longestPutMs(lab, async () => (revision = await fill(leaderOf(lab, cluster), lab)));
    const server = leaderOf(lab, cluster);
    const { replica } = server.process;
    const { term } = replica.leadership;
    const slow: string[] = [];
    const tryAll = async (): Promise<void> => {
      for (const [id, reads] of Object.entries(scansOf)) {
        for (const [at, read] of reads.entries()) {
          const run = () => server.run(() => read(server, revision));
          let cold: unknown;
          dropCaches(cluster);
          const ms = await longestPutMs(lab, async () => (cold = await run()));
          if (ms > putMsMax) slow.push(`${id} ${at}: ${Math.round(ms)} ms`);
          assert.equal(cold, await run(), `${id} ${at}`);
        }
      }
    };
    await tryAll();
    replica.machine.prefetch = () => null;
    await tryAll();
    assert.equal(slow, []);
    assert.is(replica.leadership.term, term);
  }));

test("a cold list is prefetched, and many lists at once leave time for puts", () =>
  withCluster(async (lab, cluster) => {
    const server = leaderOf(lab, cluster);
    await server.run(() => putAll(server, (at) => `k/${at}`));
    dropCaches(cluster);
    const startMs = lab.now;
    await ask("/v1/kv?prefix=k/")(server, 0);
    assert.ok(lab.now - startMs < rowCount / 4, `${lab.now - startMs} ms`);
    dropCaches(cluster);
    server.process.replica.machine.prefetch = () => null;
    const small = (at: number) =>
      ask("/v1/txn", { then: [{ ...range, prefix: `k/${at}` }] })(server, 0);
    assert.ok((await longestPutMs(lab, () => Promise.all(numbers.map(small)))) < putMsMax);
  }));

test("a cold list ends while its rows are written, and shows one revision", () =>
  withCluster(async (lab, cluster) => {
    const server = leaderOf(lab, cluster);
    const { replica, store } = server.process;
    await server.run(() => putAll(server, (at) => `k/${at}`));
    dropCaches(cluster);
    replica.machine.prefetch = () => null;
    const state = { isListed: false, writes: 0 };
    const listing = server.run(() => store.list({})).finally(() => (state.isListed = true));
    for (; !state.isListed; state.writes++) {
      const then = ["a", "z"].map((key) => ({ op: "incr", key }));
      await ask("/v1/txn", { then })(server, 0);
    }
    const listed = await listing;
    assert.ok(listed.ok && state.writes > 5);
    const { rows, revision } = listed;
    assert.equal(
      [rows.length, rows[0]?.revision, rows.at(-1)?.revision],
      [rowCount + 2, revision, revision],
    );
  }));

test("a count and the number of keys for the metrics read no rows", () =>
  withCluster(async (lab, cluster) => {
    const server = leaderOf(lab, cluster);
    const { replica, store } = server.process;
    await server.run(() => putAll(server, (at) => `k/${at}`));
    dropCaches(cluster);
    assert.is(store.keyCount, rowCount);
    await ask("/v1/kv?count")(server, 0);
    assert.is(Reflect.get(replica.machine, "coldRowCount"), rowCount);
  }));

test.run();
