/** Tests `kv export` and `kv import` with jobs, with dates, and with data that an export leaves out. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { putDatedKeys } from "../node/shards/dated-keys.ts";
import { fillSampleQueue } from "../server/domains/jobs/node/shards/sample-queue.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario } from "./scope.ts";
import { scripts, shell } from "./shell-scripts.ts";

const hourMs = 3_600_000;

for (const [how, shiftMs] of [
  ["behind", -5 * hourMs],
  ["ahead", 5 * hourMs],
] as const) {
  scenario(
    `jobs keep their order and their delay in a cluster whose time is ${how}`,
    async (scope) => {
      const [source, target] = [await shell(scope), await shell(scope)];
      source.store.timeMs = 100 * hourMs;
      target.store.timeMs = source.store.timeMs + shiftMs;
      await source.run("$kv job add mail second --delay 1s; $kv job add mail first");
      await source.run("$kv job add mail third --delay 1h");
      source.store.timeMs += 2_000;
      const copy = `$kv export --endpoints 127.0.0.1:${source.port} | $kv import`;
      assert.is(
        (await target.run(`${copy}; $kv job show mail`)).out,
        "imported 6 keys\n2 due, 1 later\n",
      );
      using to = connect(`127.0.0.1:${target.port}`, { discover: false });
      const jobs = await Array.fromAsync(to.keys({ prefix: "mail/due/" }));
      const restsMs = jobs.map((key) => Number(/\d+/.exec(key)?.[0]) - target.store.timeMs);
      assert.equal(restsMs, [-2_000, -1_000, hourMs - 2_000]);
      assert.is(await to.count({ prefix: "mail/job/" }), 0, "each value has joined its job");

      target.store.timeMs += 1_000;
      const again = await target.run(`${copy}; $kv job show mail`);
      assert.match(again.out, "2 due, 1 later");
      assert.match(again.err, "3 jobs were not imported, because the cluster has the same id");
    },
  );
}

scenario("the jobs of one millisecond are imported in their order", async (scope) => {
  const [source, target] = [await shell(scope), await shell(scope)];
  source.store.timeMs = 100 * hourMs;
  target.store.timeMs = 95 * hourMs;
  using from = connect(`127.0.0.1:${source.port}`, { discover: false });
  using to = connect(`127.0.0.1:${target.port}`, { discover: false });
  for (const id of "cba") await from.jobs("mail").add(id, { id });
  await target.run(`$kv export --endpoints 127.0.0.1:${source.port} | $kv import`);
  for (const id of "cba") {
    const job = await to.jobs("mail").take({ wait: 0 });
    await job?.finish();
    assert.is(job?.id, id);
  }
});

scenario("jobs with ordinals keep their times in an export of 1.1.0", async (scope) => {
  const [source, target] = [await shell(scope), await shell(scope)];
  source.store.timeMs = 100 * hourMs;
  target.store.timeMs = 95 * hourMs;
  using from = connect(`127.0.0.1:${source.port}`, { discover: false });
  for (const queue of ["mail", "rest"])
    for (const id of "cba") await from.jobs(queue).add(id, { id, delay: "1h" });
  await from.jobs("rest").cancel("c");
  // That version takes a key with an ordinal for a plain key.
  const older = `sed -E '/[0-9][.][0-9]{14}-/s/,"dueInMs":[0-9]+//'`;
  const { out, err } = await target.run(
    `$kv export --endpoints 127.0.0.1:${source.port} | ${older} | $kv import; $kv job show mail`,
  );
  assert.match(out, "0 due, 3 later");
  assert.match(err, "2 jobs may be due early or late");
});

scenario("an import adds no job whose id is held with idUntil", async (scope) => {
  const [source, target] = [await shell(scope), await shell(scope)];
  using from = connect(`127.0.0.1:${source.port}`, { discover: false });
  using to = connect(`127.0.0.1:${target.port}`, { discover: false });
  const options = { id: "a", idUntil: "taken" } as const;
  for (const queue of ["held", "free"]) {
    // The second job has another id in its keys than the job of the target.
    await from.jobs(queue).add("first", options);
    const first = await from.jobs(queue).take();
    await from.jobs(queue).add("second", options);
    await first?.finish();
    await to.jobs(queue).add("own", options);
  }
  const running = await to.jobs("free").take();
  for (const kept of ["1 job was", "2 jobs were"]) {
    const { err } = await target.run(
      `$kv export --endpoints 127.0.0.1:${source.port} | $kv import`,
    );
    assert.match(err, `${kept} not imported`);
    assert.equal(await to.jobs("held").count(), { due: 1, later: 0 });
    assert.equal(await to.jobs("free").count(), { due: 1, later: 1 });
  }
  await running?.finish();
  for (const queue of ["held", "free"])
    assert.is((await to.jobs(queue).add("third", options)).added, false);
});

scenario("a queue keeps all its options, and a second import doubles nothing", async (scope) => {
  const [source, target] = [await shell(scope), await shell(scope)];
  source.store.timeMs = 100 * hourMs;
  target.store.timeMs = 105 * hourMs;
  using from = connect(`127.0.0.1:${source.port}`, { discover: false });
  using to = connect(`127.0.0.1:${target.port}`, { discover: false });
  const assertJobs = await fillSampleQueue(from);
  const exported = await target.run(`$kv export --endpoints 127.0.0.1:${source.port} > file`);
  assert.match(exported.err, /left out: .*records of ended jobs/);

  assert.is((await target.run("$kv import file")).err, "");
  assert.ok(source.store.rows.has("\0part/{mail}/due/_used"));
  assert.not(target.store.rows.has("\0part/{mail}/due/_used"));
  await assertJobs(to, { isImport: true });

  await to.jobs("{mail}").schedule("leap", { every: "7d" }, "newer");
  // The children have finished, and are not remembered.
  assert.match((await target.run("$kv import file --if-absent")).err, /jobs? w\w+ skipped/);
  const again = await target.run("$kv import file --again --replace");
  assert.match(again.err, "13 jobs were not imported");
  const schedules = await Array.fromAsync(to.jobs("{mail}").schedules());
  assert.equal(
    schedules.map(({ value }) => new TextDecoder().decode(value)),
    ["newer"],
  );
  const { due, delayed, failed } = await to.jobs("{mail}").status();
  assert.equal([due, delayed, failed], [0, 1, 0]);
  assert.is((await to.jobs("{mail}").get("low"))?.state, "finished");
});

scenario("a due job of an export without remaining times stays due", async (scope) => {
  const { store, run } = await shell(scope);
  store.timeMs = Date.now() - hourMs;
  const token = `${String(store.timeMs + hourMs / 2).padStart(14, "0")}-a`;
  const file = `{"key":"q/due/${token}","value":"{}"}\n{"key":"q/job/a","value":"x"}`;
  const { out } = await run(`echo '${file}' | $kv import; $kv job show q`);
  assert.is(out, "imported 2 keys\n1 due, 0 later\n");
});

scenario("an export names the data that it leaves out", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const run = scripts(scope, `127.0.0.1:${cluster.node(1).httpPort}`);
  assert.is((await run("$kv put app/a 1 && $kv series add cpu/web 1")).code, 0);
  assert.match(
    (await run("$kv export --skip-series")).err,
    /^kv: left out: series, any tokens.*kv backup.*\n\(1 key\)\n$/,
  );
  assert.match((await run("$kv export cpu/ --skip-series")).err, /^kv: left out: series;/);
  assert.match(
    (await run("$kv export app/ --after b")).err,
    "--after does not begin with the prefix",
  );
  assert.is((await run("$kv export app/")).err, "(1 key)\n");

  const odd = `--flat -- "-it's\t" 'a b,c'`;
  assert.is((await run(`$kv index create ${odd}`)).code, 0);
  await run(`$kv export -- - | $kv import --prefix copy`);
  assert.match((await run(`$kv index create ${odd.replace("-it", "copy-it")}`)).out, /^exists/);
});

scenario("an export and an import keep dates, also with shards", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  await createKeyspaceAt(cluster.node(1), { name: "shop", replicas: 1, shards: 2 });
  const endpoint = `127.0.0.1:${cluster.node(1).httpPort}`;
  using kv = connect(endpoint);
  await putDatedKeys(kv);
  const run = scripts(scope, endpoint);
  const past = '{"key":"past","value":"v","contentType":null,"ttlMs":600000,"kvExpiresAtMs":1e12}';
  const { out, err } = await run(
    `$kv export > file; echo '${past}' >> file; $kv import file --keyspace shop
     $kv export --keyspace shop | $kv import --prefix back/; $kv import file --prefix held/ --hold-dates
     echo '{"key":"untyped","value":"v","contentType":null,"kvExpiresAtMs":1e13}' | $kv import`,
  );
  assert.is(out, "imported 8 keys\nimported 8 keys\nimported 9 keys\nimported 1 key\n", err);
  assert.match(err, "1 key is past its date and was skipped");
  assert.is((await kv.get("untyped"))?.expiresAtMs, 1e13);
  for (const key of ["code/1", "far"])
    assert.is((await kv.get(`back/${key}`))?.expiresAtMs ?? 0, (await kv.get(key))?.expiresAtMs);
  for (const key of ["back/ttl", "held/past", "held/code/1", "held/far"]) {
    const { ttlMs = 0, expiresAtMs } = (await kv.get(key)) ?? {};
    assert.ok(ttlMs > 0 && expiresAtMs === undefined, key);
  }

  const { revision } = await kv.put("untyped", "without a date");
  const copies = await run(
    `$kv export untyped --revision ${revision - 1}; $kv list far -o json | $kv import --dry-run`,
  );
  assert.match(copies.out, /^.*"ttlMs":\d+,"kvExpiresAtMs":10{13},.*\n.*"far".*"kvExpiresAtMs"/);
});

test.run();
