/** `kv keyspace restore --shards`: its dry run, its checks, an interruption, and its verdict on the source. */

import { rejects } from "node:assert";
import { readFileSync, writeFileSync } from "node:fs";
import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openKv } from "../../../client/adapters/deno-kv.ts";
import type { Client } from "../../../client/client.ts";
import type { KeyspaceUpload } from "../../../cmd/directory/keyspace-upload.ts";
import type { ChildFile } from "../../../cmd/split/parent-split.ts";
import type { SplitPlan } from "../../../cmd/split/split-plan.ts";
import { SplitTarget } from "../../../cmd/split/split-target.ts";
import { unfinishedRestoreAdvice } from "../../../server/domains/keyspaces/placement/phrases.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { refusalOf } from "./backup-scene.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { fillSampleQueue } from "../../server/domains/jobs/node/shards/sample-queue.ts";
import { fillSteps } from "../../server/domains/jobs/node/shards/sample-steps.ts";
import { splitScene } from "./split-scene.ts";

const keys = Array.from({ length: 20 }, (_, at) => `cart/${at}`);
const fill = (kv: Client, options = {}) =>
  Promise.all(keys.map((key) => kv.put(key, `value of ${key}`, options)));
const contentOf = (kv: Client) => Array.fromAsync(kv.list(), (entry) => [entry.key, entry.text()]);
const revisionsOf = (kv: Client) =>
  Array.fromAsync(kv.list(), ({ key, revision }) => [key, revision]);
const isTaken = /^not_applied: keyspace new exists, and is no unfinished restore/;

scenario("a dry run names what does not fit, and a problem creates nothing", async (scope) => {
  const { kv, backUp, split, names } = await splitScene(scope);
  const lease = await kv.lease("1h");
  await fill(kv, { lease: lease.id });
  for (const queue of ["mail", "post/failed", "{fits}"]) await kv.jobs(queue).add("job");
  await kv.put("account/{a}", "{}");
  await kv.put("account//b/result", '{"request":"r"}');
  await kv.put("note/{a}", "{}");
  await (await openKv(library, kv, { database: "app" })).set(["k"], 1);
  const file = await backUp();
  const text = await split(file, { dryRun: true, renameQueue: ["none={none}"] });
  for (const line of [
    /^no: shard 0: /,
    /^problem: .* --rename-queue 'mail=\{mail\}'/m,
    /^problem: .* --rename-queue 'post=\{post\}'/m,
    /^problem: the object account\/\{a\} cannot be called/m,
    /^problem: the Deno KV database "app"/m,
    /^warning: if note is a kind of objects/m,
    /^warning: --rename-queue found no keys of these queues: none/m,
    `warning: the lease ${lease.id} has keys or locks on shards 0`,
  ])
    assert.match(text, line);
  assert.is(text.match(/^problem/gm)?.length, 4, text);
  assert.match(
    await split(file, { dryRun: true, shardDepth: 3 }),
    "problem: no object of account can be called",
  );
  assert.match(await split(file), /^not_applied: .*'mail=\{mail\}'/);
  assert.equal(names(), []);
  assert.match(await split(file, { shards: 1 }), /^ok: .* keys and 1 row of Deno KV/);
  const moved = await openKv(library, kv.keyspace("new"), { database: "app" });
  assert.is((await moved.get(["k"])).value, 1);
});

scenario("a renamed queue keeps its failed jobs, and overwrites no job", async (scope) => {
  const { kv, backUp, split } = await splitScene(scope);
  for (const queue of ["mail", "mail/failed", "{used}"])
    await kv.jobs(queue).add("job", { id: "a" });
  const file = await backUp();
  assert.match(await split(file, { renameQueue: ["mail={used}"] }), /^not_applied: .* twice/);
  assert.match(
    await split(file, { renameQueue: ["mail=post"] }),
    /^not_applied: .*'mail=\{post\}'/,
  );
  assert.match(await split(file, { renameQueue: ["mail={mail}"] }), /^ok/);
  for (const queue of ["{mail}", "{mail}/failed"])
    assert.is((await kv.keyspace("new").jobs(queue).count()).due, 1);
});

scenario(
  "a split keeps the parts and records of queues, and the limits of groups",
  async (scope) => {
    const { kv, backUp, split } = await splitScene(scope);
    const check = await fillSampleQueue(kv);
    assert.match(await split(await backUp(), { shards: 3 }), /^ok/);
    await check(kv.keyspace("new"));
  },
);

scenario("a split keeps a parent with its children, and the parent resumes", async (scope) => {
  const { kv, backUp, split } = await splitScene(scope);
  const check = await fillSteps(kv, ["parents", "children"]);
  const file = await backUp();
  const renamed = (children: string) =>
    split(file, { renameQueue: ["parents={p}", `children=${children}`] });
  assert.match(await renamed("{c}"), /^not_applied: .*has another shard key/);
  assert.match(await renamed("{p}children"), /^ok/);
  await check(kv.keyspace("new"), ["{p}", "{p}children"]);
});

scenario("a keyspace keeps its depth and its quota, and its source is unchanged", async (scope) => {
  const { kv, backUp, split, type, names } = await splitScene(scope);
  await type("keyspace create old --replicas 1 --shards 2 --shard-depth 3 --max-bytes 4MB");
  const [old, flags] = [kv.keyspace("old"), { source: "old", shards: 4 }];
  await fill(old);
  for (const key of ["a/b/c/1", "a/b/c/2"]) await old.put(key, "x".repeat(600_000));
  const file = await backUp();
  const [bytes, revisions] = [readFileSync(file), await revisionsOf(old)];
  const text = await split(file, { ...flags, dryRun: true });
  assert.match(text, /the largest shard keys:\n {2}a\/b\/c: 2 keys, 1\.2 ?MB/);
  assert.is(text.match(/exceeds its share of the quota/g)?.length, 1, text);
  await rejects(split(file, { ...flags, shards: 3 }), /must be a multiple of 2/);
  await rejects(split(file, { ...flags, shardDepth: 2 }), /of depth 3, which stays/);
  await rejects(split(file, { ...flags, renameQueue: ["a={a}"] }), /remove --rename-queue/);
  await rejects(split(file, { source: "other" }), /--from-keyspace: default, old/);
  assert.match(
    await split(file, { ...flags, shards: 64 }),
    /^not_applied: .* need 64 replicas, but only 62 fit/,
  );
  assert.match(
    await split(file, { ...flags, shards: 64, dryRun: true }),
    /^no.*problem: .* only 62 fit.* less than 1 ?MB/s,
  );
  for (const name of ["old", "default"])
    assert.match(await split(file, { ...flags, name }), /^not_applied: .*use another name/);
  assert.equal(names(), ["old"]);

  assert.match(
    await split(file, flags),
    /^ok: keyspace new has 22 keys, in 4 shards of depth 3.*no key of old was written/s,
  );
  for (const [at, shard] of (await kv.keyspace("new").shards()).entries())
    assert.match(
      text,
      new RegExp(`shard ${at}: ${await shard.count()} keys?, .* of at most 1 ?MB`),
    );
  assert.match(await type("keyspace show new"), /\b4 ?MB/);
  assert.equal(await contentOf(kv.keyspace("new")), await contentOf(old));
  assert.equal(await revisionsOf(old), revisions);
  assert.ok(readFileSync(file).equals(bytes));
});

scenario("a damaged backup creates nothing", async (scope) => {
  const { kv, backUp, split, names } = await splitScene(scope);
  await fill(kv);
  const file = await backUp();
  const whole = readFileSync(file, "latin1");
  for (const damaged of [whole.replace("value of", "value if"), whole.slice(0, -4_096), "text"]) {
    writeFileSync(file, damaged, "latin1");
    assert.match(await refusalOf(split(file)), "cannot be restored");
  }
  assert.equal(names(), []);
});

scenario("only the unchanged command continues after an interruption", async (scope) => {
  const { kv, backUp, split, type } = await splitScene(scope);
  await kv.put("first", "");
  const older = await backUp();
  await fill(kv);
  const file = await backUp();
  const bytes = readFileSync(file);
  for (const shard of [0, 1, 2]) {
    const tell = (line: string): void => {
      if (line.startsWith(`restoring shard ${shard}`)) throw new Error("interrupted");
    };
    await rejects(split(file, { shards: 3, tell }), /interrupted/);
  }
  for (const text of [type("keyspace show new"), kv.cluster.backup().then(() => "made", String)])
    assert.match(await text, unfinishedRestoreAdvice);
  assert.match(await split(older, { shards: 3 }), isTaken);
  for (const other of [
    { shards: 1 },
    { shards: 6 },
    { shardDepth: 1 },
    { holdDates: true },
    { renameQueue: ["a={a}"] },
  ])
    assert.match(await split(file, { shards: 3, ...other }), isTaken);
  assert.match(await split(file, { shards: 3 }), /^ok: keyspace new has 21 keys/);
  assert.equal(await contentOf(kv.keyspace("new")), await contentOf(kv));
  assert.match(await split(file, { shards: 3 }), isTaken);
  assert.ok(readFileSync(file).equals(bytes));
});

scenario("a repeat fails if another source has filled a shard", async (scope) => {
  const { kv, backUp, split, type } = await splitScene(scope);
  await fill(kv);
  const file = await backUp();
  const tell = (line: string): void => {
    if (line.startsWith("restoring shard 1")) throw new Error("interrupted");
  };
  await rejects(split(file, { tell }), /interrupted/);
  assert.match(await type("keyspace restore new --empty --force"), "has started empty");
  assert.match(
    await split(file),
    /^unknown: shard 1 of keyspace new was not filled from this backup/,
  );
});

scenario("if the keyspace was replaced between two shards, no repeat is advised", async (scope) => {
  const { endpoints, type } = await splitScene(scope);
  await type("keyspace create new --replicas 1");
  const upload: Partial<KeyspaceUpload> = {
    endpoints,
    values: { name: "new" } as KeyspaceUpload["values"],
  };
  const target = new SplitTarget({ runProgressKey: "mark" } as SplitPlan, upload as KeyspaceUpload);
  const done = await target.restore([{ shard: 1, bytes: 0 } as ChildFile], 1);
  target.close();
  assert.match(done.ok ? "ok" : `${done.outcome}: ${done.detail}`, /^unknown: .*use another name$/);
});

scenario(
  "a delete or a put after the backup counts as a write, and an expiry does not",
  async (scope) => {
    const { kv, backUp, split } = await splitScene(scope);
    await fill(kv);
    const file = await backUp();
    await kv.touch("cart/1", 1);
    await until(
      "the key has expired",
      settleMs,
      async () => (await kv.get("cart/1")) === undefined,
    );
    assert.match(
      await split(file),
      /\nno key of default was written after the backup; jobs, streams and series were not checked.*$/,
    );
    await kv.delete("cart/2");
    assert.match(
      await split(file, { name: "b", shards: 1 }),
      /\nwarning: keys of default were written .*cart\/2.*$/,
    );
    const second = await backUp();
    await kv.keyspace("new").put("cart/3", "later");
    assert.match(
      await split(second, { name: "c", source: "new" }),
      /\nwarning: keys of new were written .*cart\/3.*$/,
    );
  },
);

scenario(
  "without the history, the command cannot tell whether the source was written",
  async (scope) => {
    const { kv, backUp, split, type } = await splitScene(scope, { history: "off" });
    await fill(kv);
    const file = await backUp();
    await kv.delete("cart/2");
    await type("compact");
    assert.match(
      await split(file, { shards: 1 }),
      /^ok.*\nwarning: cannot tell whether keys of default/s,
    );
  },
);

scenario("flags that contradict a split are rejected", async (scope) => {
  const { type } = await splitScene(scope);
  const restore = (flags: string) => type(`keyspace restore new ${flags}`);
  for (const flag of ["--dry-run", "--shard-depth 3", "--rename-queue a=b"])
    assert.match(await restore(`--empty ${flag}`), "needs --shards");
  for (const flag of ["--shard 0", "--from-node 1", "--empty", "--force", "--old-nodes-stopped"])
    assert.match(await restore(`--shards 2 ${flag}`), "--shards cannot be combined");
  for (const count of [0, 65]) assert.match(await restore(`--shards ${count}`), /^error.*64/);
  assert.match(await restore("--shards 1 --shard-depth 3"), "remove --shard-depth");
  assert.match(await restore("--shards 2"), "with --file BACKUP");
});

test.run();
