/** `kv import` into keyspaces with shards: renamed queues, data that does not fit, and deadlines. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { recordKey } from "../../client/objects/call-rows.ts";
import { deliverOutgoing } from "../../client/objects/delivery.ts";
import { fillSampleQueue, takeFrom } from "../server/domains/jobs/node/shards/sample-queue.ts";
import { cancelSteps, fillSteps } from "../server/domains/jobs/node/shards/sample-steps.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt, outcomeAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";

const cluster = shared(async (scope) => {
  const all = await Cluster.start(scope, { size: 1 });
  await createKeyspaceAt(all.node(1), { name: "shop", shards: 2, replicas: 1 });
  assert.match(
    await outcomeAt(scope, all, "keyspace create deep --shards 2 --replicas 1 --shard-depth 3"),
    /^0 /,
  );
  return all;
});
const client = () => connect(`127.0.0.1:${cluster().node(1).httpPort}`);
const imported = (scope: Scope, input: string, flags = "") =>
  outcomeAt(scope, cluster(), `import ${flags}`.trim(), { KV_KEYSPACE: "shop", input });
const exported = async (scope: Scope, prefix: string) =>
  (await outcomeAt(scope, cluster(), `export ${prefix}`)).match(/\{"key".*\n/g)?.join("") ?? "";
const line = (key: string, value: unknown): string => `${JSON.stringify({ key, value })}\n`;
const jobLines = (queue: string): string =>
  line(`${queue}/due/00000000000001-a`, { attempt: 0 }) + line(`${queue}/job/a`, "a");

scenario("renamed queues keep failed jobs, schedules, limits, ids and results", async (scope) => {
  using kv = client();
  const check = await fillSampleQueue(kv);
  const file = (await exported(scope, "{mail}")).replaceAll("{mail}", "mail");
  const flags = ["", "limited", "grouped", "parents", "children"]
    .map((end) => `--rename-queue mail${end}={mail}${end}`)
    .join(" ");
  const dry = await imported(scope, file, "--dry-run");
  assert.match(
    dry,
    /^0 [^]*"mail\/job\/low"[^]*would fail: .* these queues: mail \(5 jobs, 1 schedule\)/,
  );
  assert.match(dry.replaceAll("'", ""), "import with --rename-queue mail={mail} --rename-queue");
  const parting = flags.replace("{mail}children", "{children}");
  assert.match(
    await imported(scope, file, parting),
    /^2 .*has another shard key.*nothing was imported/s,
  );
  assert.match(await imported(scope, file, flags), /^0 imported \d+ keys\n$/);
  await check(kv.keyspace("shop"), { isImport: true });
});

scenario("with --prefix, the copy of a child reports to the copy of its parent", async (scope) => {
  using kv = client();
  const check = await fillSteps(kv, ["own/p", "own/c"]);
  const input = await exported(scope, "own/");
  assert.match(await outcomeAt(scope, cluster(), "import --prefix copy/", { input }), /^0 /);
  await check(kv, ["copy/own/p", "copy/own/c"]);
  assert.is((await kv.jobs("own/p").get("parent"))?.state, "delayed");
});

scenario("the copy of a parent cancels the copies of its children", async (scope) => {
  using kv = client();
  const check = await fillSteps(kv, ["first/p", "first/c"]);
  const input = await exported(scope, "first/");
  const copy = async (flags: string) =>
    assert.match(await outcomeAt(scope, cluster(), `import ${flags}`, { input }), /^0 /);
  await copy("--prefix copy/");
  await cancelSteps(kv, ["copy/first/p", "copy/first/c"]);
  await copy("--rename-queue first/p=p --rename-queue first/c=c");
  await cancelSteps(kv, ["p", "c"]);
  await imported(scope, input, "--rename-queue first/p={f}p --rename-queue first/c={f}c");
  await cancelSteps(kv.keyspace("shop"), ["{f}p", "{f}c"]);
  await check(kv, ["first/p", "first/c"]);
});

scenario("beside the original, a parent and its children are renamed together", async (scope) => {
  using kv = client();
  const check = await fillSteps(kv, ["{two}p", "{two}c"]);
  const input = await exported(scope, "{two}");
  const copy = (flags: string) => outcomeAt(scope, cluster(), `import ${flags}`, { input });
  for (const flags of ["--rename-queue {two}p={two}p2", "--rename-queue {two}c={two}c2"]) {
    assert.match(await copy(flags), /^1 .*\{two\}p.* children in .*\{two\}c.*rename both queues/);
    assert.is(await exported(scope, flags.split("=")[1] ?? ""), "");
  }
  await check(kv, ["{two}p", "{two}c"]);
  const unfit = input.replaceAll("{two}c", "unfit");
  for (const keyspace of ["shop", "deep"]) {
    const flags = `import --keyspace ${keyspace} --rename-queue unfit={two}c`;
    assert.match(await outcomeAt(scope, cluster(), flags, { input: unfit }), /^0 /);
    await check(kv.keyspace(keyspace), ["{two}p", "{two}c"]);
  }
  // Without the original, one name may change, and the import may be repeated.
  for (const names of [
    ["{two}p2", "{two}c"],
    ["{two}p", "{two}c2"],
  ] as const) {
    const flags = `--again --rename-queue {two}p=${names[0]} --rename-queue {two}c=${names[1]}`;
    for (const queue of names) await kv.jobs(queue).delete();
    for (let run = 0; run < 2; run++) assert.match(await copy(flags), /^0 /);
    await check(kv, names);
  }
});

scenario("a rename moves keysIfFailed, and no plain key", async (scope) => {
  using kv = client();
  await kv.jobs("post").add("a", { retry: [], keysIfFailed: ["post/lost"] });
  await kv.put("post/settings", "plain");
  await imported(scope, await exported(scope, "post/"), "--rename-queue post={post}");
  const shop = kv.keyspace("shop");
  await (await takeFrom(shop.jobs("{post}"))).fail("no route");
  assert.is((await shop.get("{post}/lost"))?.text(), "a");
  assert.is((await shop.get("post/settings"))?.text(), "plain");
});

scenario("outgoing jobs of objects reach the renamed queue once", async (scope) => {
  using kv = client();
  const shop = kv.keyspace("shop");
  const [waiting, arrived] = ["a".repeat(32), "b".repeat(32)];
  const places = [waiting, arrived].map(
    (name) => ({ kind: "order", id: "1", type: "outgoing", name }) as const,
  );
  const to = { queue: "out/eu", value: "1", options: { keysIfFailed: ["out/eu/lost"] } };
  const records = places.map((place) =>
    line(recordKey(place), { at: 1, method: "", args: [], to }),
  );
  await imported(
    scope,
    records.join("") + line(`out/eu/receipt/${arrived}`, '"done"'),
    "--rename-queue out/eu={out}",
  );
  for (const place of places)
    assert.equal(await deliverOutgoing(shop, { name: "order", sendsTo: ["{out}"] }, place), {
      is: "done",
    });
  assert.is((await shop.jobs("{out}").status()).due, 1);
});

scenario("a rename follows --prefix, and continues with the first job", async (scope) => {
  using kv = client();
  const flags = "--prefix eu- --rename-queue eu-sms={sms} --rename-queue sms={other}";
  const file = jobLines("sms");
  assert.match(await imported(scope, file.slice(0, -3), flags), /^2 .*--from-line 1\n$/s);
  assert.match(
    await imported(scope, file, `${flags} --from-line 1`),
    /^0 .*no keys of these queues: sms\n.*--prefix/s,
  );
  assert.is((await takeFrom(kv.keyspace("shop").jobs("{sms}"))).text(), "a");
});

scenario("a rename that merges two queues gets a note", async (scope) => {
  assert.match(
    await imported(scope, jobLines("a") + jobLines("{a}"), "--rename-queue a={a}"),
    "the input also has {a};",
  );
});

scenario("an import into a group that has jobs keeps its limit and both orders", async (scope) => {
  using kv = client();
  const shop = kv.keyspace("shop");
  const add = (into: typeof kv, queue: string, value: string) =>
    into.txn().do({ op: "addJob", queue, value, group: "g", groupMax: 1 }).commit();
  for (const value of ["a1", "a2"]) await add(kv, "merged", value);
  for (const value of ["b1", "b2"]) await add(shop, "{merged}", value);
  const jobs = shop.jobs("{merged}");
  let job = await takeFrom(jobs);
  await imported(scope, await exported(scope, "merged/"), "--rename-queue merged={merged}");
  const order = [job.text()];
  while (order.length < 4) {
    assert.is(await jobs.take(), undefined);
    await job.finish();
    order.push((job = await takeFrom(jobs)).text());
  }
  await job.finish();
  const of = (source: string) => order.filter((value) => value.startsWith(source));
  assert.equal([...of("a"), ...of("b")], ["a1", "a2", "b1", "b2"]);
});

scenario("failed jobs whose queue does not fit stop a pipe", async (scope) => {
  const file = jobLines("fax/failed");
  for (const flags of ["", "--keyspace deep"])
    assert.match(await imported(scope, file, flags), /^2 .*fax\/failed \(1 job\);.* 'fax=\{fax\}'/);
  assert.is(await imported(scope, jobLines("{fits}/failed")), "0 imported 2 keys\n");
});

scenario("objects that do not fit stop an import", async (scope) => {
  using kv = client();
  const alarm = recordKey({ kind: "account", id: "{3F}", type: "alarm", name: "a" });
  const linesOf = (...keys: string[]) => keys.map((key) => line(key, {})).join("");
  const file = linesOf(alarm, "account/{3F}", "account/1", "user/1");
  const path = join(scope.temporaryDirectory(), "objects");
  writeFileSync(path, linesOf(...Array.from({ length: 300 }, (_, at) => `account/${at}`)) + file);
  for (const flags of ["", path])
    assert.match(
      await imported(scope, file, flags),
      /^2 .*these objects .*: account\/\{3F\}; .*nothing was imported\n$/,
    );
  assert.is(await kv.keyspace("shop").get("account/1"), undefined);
  const fitting = file.replaceAll("{3F}", "3F");
  assert.is(await imported(scope, fitting), "0 imported 4 keys\n");
  assert.match(await imported(scope, linesOf("user/1"), "--keyspace deep"), /^0 imported 1 key/);
  assert.match(
    await imported(scope, file, "--keyspace deep --dry-run"),
    /^0 .*if these keys .*: user\/1;.*would fail: .*account\/1; objects need the shard depth 2/s,
  );
});

scenario("the ttl keep leaves the deadline on every route", async (scope) => {
  using kv = client();
  const keys = ["{k}1", "{k}2"];
  const file = keys
    .map((key) => `${JSON.stringify({ key, value: "new", contentType: null, ttl: "keep" })}\n`)
    .join("");
  for (const name of ["shop", "default"]) {
    const target = kv.keyspace(name);
    assert.is(await imported(scope, file, `--keyspace ${name} --if-absent`), "0 imported 2 keys\n");
    for (const key of keys) await target.put(key, "old", { ttl: "1h" });
    assert.is(await imported(scope, file, `--keyspace ${name} --replace`), "0 imported 2 keys\n");
    for (const key of keys) assert.ok((await target.get(key))?.ttlMs, name);
  }
});

scenario("a dry run passes without its keyspace, and without a cluster", async (scope) => {
  const unchecked = /^0 .*not checked against the shards.*2 keys; nothing was stored/s;
  assert.match(await imported(scope, jobLines("a"), "--dry-run --keyspace none"), unchecked);
  await cluster().node(1).kill();
  assert.match(await imported(scope, jobLines("a"), "--dry-run"), unchecked);
});

test.run();
