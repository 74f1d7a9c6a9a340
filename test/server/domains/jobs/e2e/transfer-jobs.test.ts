/** Jobs are no keys, but exports have them, and deletions reach them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../client/client.ts";
import { must } from "../../../../../server/base/assert.ts";
import { fillSampleQueue } from "../node/shards/sample-queue.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { createKeyspaceAt } from "../../../../e2e/keyspaces.ts";
import { scenario, shared, type Scope } from "../../../../e2e/scope.ts";
import { scripts } from "../../../../e2e/shell-scripts.ts";
import { until } from "../../../../e2e/wait.ts";

const cluster = shared((scope) => Cluster.start(scope, { size: 1 }));

function setUp(scope: Scope, own = cluster()) {
  const endpoint = `127.0.0.1:${own.node(1).httpPort}`;
  const kv = connect(endpoint);
  scope.onEnd(() => kv.close());
  const run = scripts(scope, endpoint);
  const exported = async (words: string): Promise<{ key: string; value: string }[]> => {
    const { code, out, err } = await run(`$kv export ${words}`);
    assert.is(code, 0, err);
    return out.split("\n").flatMap((line) => (line === "" ? [] : JSON.parse(line)));
  };
  const keysOf = async (words: string) => (await exported(words)).map(({ key }) => key);
  const addJobs = (queue: string, count: number, value = (at: number) => `${at}`) =>
    Promise.all(Array.from({ length: count }, (_, at) => kv.jobs(queue).add(value(at))));
  return { kv, run, endpoint, exported, keysOf, addJobs };
}

// It comes first, because each export lets the history keep the jobs for some minutes.
scenario(
  "an export at a revision fails only if one of its queues has changed since",
  async (scope) => {
    const { kv, run, keysOf, addJobs } = setUp(scope);
    for (const queue of ["past/idle", "past/busy"]) await addJobs(queue, 2);
    const { revision } = await kv.put("past/keys/a", "1");
    await addJobs("past/busy", 1);
    const failed = await run(`$kv export past/ --revision ${revision}`);
    assert.is(failed.code, 1);
    assert.match(failed.err, /queue "past\/busy" have changed .* --skip-jobs\n$/);
    assert.match(failed.out, /incomplete\n$/);
    assert.equal(await keysOf(`past/ --revision ${revision} --skip-jobs`), ["past/keys/a"]);
    assert.equal(await keysOf(`past/keys/ --revision ${revision}`), ["past/keys/a"]);
    assert.is((await keysOf(`past/idle/ --revision ${revision}`)).length, 4);
  },
);

scenario("an export under load has the jobs and the keys of one instant", async (scope) => {
  const { kv, exported, addJobs } = setUp(scope);
  const [jobs, first] = [kv.jobs("load/q"), 2_500];
  const valueOf = (at: number): string => "v".repeat(at % 20 === 0 ? 3_000 : 3);
  await addJobs("load/q", first, valueOf);
  const counting = (key: string) => kv.txn().do({ op: "incr", key });
  const state = { isOver: false };
  const loops = Array.from({ length: 4 }, async () => {
    for (let at = 0; !state.isOver; at++) {
      await counting("load/added")
        .and(jobs.adding(valueOf(at)))
        .commit();
      await must(await jobs.take(), "a job is due").commit(counting("load/then-done"));
    }
  });
  try {
    const counts = new Set<number>();
    for (let round = 0; round < 2; round++) {
      const lines = await exported("load/");
      const numberIn = (name: string) => Number(lines.find(({ key }) => key === name)?.value ?? 0);
      const below = (prefix: string) => lines.filter(({ key }) => key.startsWith(prefix));
      const idsBelow = (prefix: string) =>
        below(prefix)
          .map(({ key }) => key.slice(-20))
          .sort();
      const ids = idsBelow("load/q/due/");
      assert.is(ids.length, first + numberIn("load/added") - numberIn("load/then-done"));
      assert.equal(idsBelow("load/q/job/"), ids);
      assert.ok(
        below("load/q/job/").every(({ value }) => [valueOf(0), valueOf(1)].includes(value)),
      );
      counts.add(numberIn("load/then-done"));
    }
    assert.is(counts.size, 2, "the queue was busy");
  } finally {
    state.isOver = true;
    await Promise.all(loops);
  }
});

scenario("a list with jobs continues after each key, also among nested queues", async (scope) => {
  const { kv, endpoint, keysOf, addJobs } = setUp(scope);
  const queues = ["n", "n-", "n/due", "n/due/0", "n/failed", "n/job/0", "n/job/z", "n/k", "nn"];
  for (const queue of queues) await addJobs(queue, 2);
  for (const key of ["n", "n/due/note", "n/job/00.note"]) await kv.put(key, "1");
  const keys = await keysOf("n");
  assert.equal([keys.length, keys], [4 * queues.length + 3, keys.toSorted()]);
  assert.equal(await keysOf(`n --after ${keys[9]}`), keys.slice(10));
  for (const [at, key] of keys.entries()) {
    const query = new URLSearchParams({ prefix: "n", jobs: "true", start: key });
    const page = await (await fetch(`http://${endpoint}/v1/kv?${query}`)).json();
    assert.equal(
      (page as { rows: { key: string }[] }).rows.map((row) => row.key),
      keys.slice(at),
    );
  }
  const counted = await fetch(`http://${endpoint}/v1/kv?prefix=n&count&jobs`);
  const { count } = (await counted.json()) as { count: number };
  assert.equal([count, await kv.count({ prefix: "n" })], [2 * queues.length + 3, 3]);
});

scenario("--skip-jobs leaves out jobs, with their steps", async (scope) => {
  const { kv, keysOf } = setUp(scope);
  const jobs = kv.jobs("skipped");
  await jobs.add("a", { id: "a" });
  const worker = jobs.work(async (job) => void (await job.waitFor("go", { timeout: "1h" })));
  await until("the job waits", 10_000, async () => (await jobs.get("a"))?.waitsFor);
  await worker.stop();
  await jobs.signal("a", "other");
  const plain = ["due/20270105120000-b", "job/b", "job/b.steps000"].map((key) => `skipped/${key}`);
  for (const key of plain) await kv.put(key, "plain");
  assert.ok((await keysOf("skipped/")).includes("skipped/job/a.steps000"));
  assert.equal(await keysOf("skipped/ --skip-jobs"), plain);
  assert.equal(await keysOf("skipped/due/ --skip-jobs"), plain.slice(0, 1));
});

scenario("kv list shows no jobs", async (scope) => {
  const { kv, run, addJobs } = setUp(scope);
  await addJobs("listed/q", 1);
  await kv.put("listed/a", "1");
  assert.not.match((await run("$kv list listed/")).out, "listed/q");
});

scenario("the deletion of a queue leaves other keys and queues", async (scope) => {
  const { kv, run, keysOf, addJobs } = setUp(scope);
  for (const queue of ["{mail}2", "{mail}/eu", "{mail}/job/x", "{mail}/due/x"])
    await addJobs(queue, 70);
  for (const key of [
    "{mail}/a",
    "{mail}/due/note",
    "{mail}/job/a.note",
    "{mail}/job/1",
    "{mail}/due/20270105120000-a",
    "{mail}/imported/a",
  ])
    await kv.put(key, "1");
  const before = await keysOf("'{mail}'");
  await fillSampleQueue(kv);
  for (const queue of ["{mail}", "{mail}/failed"]) await addJobs(queue, 300);
  for (const end of ["", "limited", "grouped", "parents"]) await kv.jobs(`{mail}${end}`).delete();
  assert.match(
    (await run("$kv job delete '{mail}children'")).out,
    /^deleted \d+ jobs?, revision \d+\n$/,
  );
  assert.match((await run("$kv job delete nosuch")).out, /^deleted 0 jobs, /);
  assert.equal(await keysOf("'{mail}'"), before);
  assert.is((await kv.jobs("{mail}").add("again", { id: "low" })).added, true);
  assert.is((await kv.jobs("{mail}").take())?.id, "low");
});

scenario("a deleted queue can be imported again, but not without its values", async (scope) => {
  const { kv, run, addJobs } = setUp(scope);
  await addJobs("again", 3);
  const restore = "$kv job delete again; $kv import again.ndjson";
  const twice = await run(`$kv export again/ > again.ndjson; ${restore}; ${restore}`);
  assert.equal(twice.out.match(/deleted 3 jobs/g)?.length, 2, twice.out + twice.err);
  assert.is((await kv.jobs("again").status()).due, 3);
  const half = await run(
    "$kv export again/due/ > half.ndjson; $kv job delete again; $kv import half.ndjson",
  );
  assert.is.not(half.code, 0);
  assert.match(half.err, /lacks again\/job\/\w+, the value of this job; .*--partial/);
  assert.match((await run("$kv import half.ndjson --partial")).err, "3 jobs were skipped");
  assert.is((await kv.jobs("again").status()).due, 0);
});

scenario("above its quota, a queue is exported and deleted", async (scope) => {
  const { kv, keysOf } = setUp(scope);
  await createKeyspaceAt(cluster().node(1), { name: "full", replicas: 1, maxBytes: 1_000_000 });
  const full = kv.keyspace("full");
  await Promise.all(Array.from({ length: 200 }, () => full.jobs("q").add("a")));
  await full.put("large", new Uint8Array(1_000_000));
  assert.is(
    await full
      .jobs("q")
      .add("b")
      .catch(({ code }) => code),
    "no_space",
  );
  assert.is((await keysOf("q/ --keyspace full")).length, 400);
  const { revision } = await full.delete("none");
  await full.jobs("q").delete();
  assert.equal(await keysOf("q/ --keyspace full"), []);
  assert.is((await keysOf(`q/ --keyspace full --revision ${revision}`)).length, 400);
});

scenario("a deletion of a range deletes the jobs of its queues if it says so", async (scope) => {
  const { kv, run, endpoint, keysOf, addJobs } = setUp(scope);
  const removing = (path: string) => fetch(`http://${endpoint}/v1/kv${path}`, { method: "DELETE" });
  const queues = "delete";
  const deletions = [
    () => kv.deleteRange({ prefix: "gone/", queues }),
    () => kv.deleteRange({ start: "gone/a", end: "gone/r", queues }),
    () =>
      Promise.all(
        ["job", "due"].map((part) => kv.deleteRange({ prefix: `gone/q/${part}/`, queues })),
      ),
    () => kv.txn().do({ op: "deleteRange", prefix: "gone/q/", queues }).commit(),
    () => removing("?prefix=gone/&queues=delete"),
    () => removing("/gone/:?queues=delete"),
  ];
  await addJobs("gone2", 1);
  for (const deletion of deletions) {
    await addJobs("gone/q", 3);
    await deletion();
    assert.equal(await keysOf("gone/"), []);
  }
  await addJobs("gone/q", 10_050);
  assert.is(
    await kv.deleteRange({ prefix: "gone/", queues }).catch(({ code }) => code),
    "too_large",
  );
  assert.is((await kv.jobs("gone/q").count()).due, 10_050);
  assert.match((await run("$kv delrange gone/ 2>&1 || true")).out, 'of the queue "gone/q"');
  await kv.stream("gone/log").append("a");
  assert.match(
    (await run("$kv delrange gone/ --queues keep 2>&1")).out,
    "these queues stay: gone/q; these streams stay: gone/log",
  );
  await kv.stream("gone/log").delete();
  assert.match((await run("$kv delrange gone/ --queues delete")).out, /^deleted 10050/);
  assert.is((await keysOf("gone")).length, 2);
});

test.run();
