/** The commands of `kv` on a keyspace with three shards, each on one node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey } from "../../client/wire/shard-key.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { createKeyspaceAt, kvProcessAt, outcomeAt, shardsAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const shardOf = (key: string): number => shardOfKey(key, { shards: 3, depth: 2 });
const inShop = { KV_KEYSPACE: "shop" };
const lineOf = (row: object): string => `${JSON.stringify(row)}\n`;
const rowsIn = (text: string) =>
  Array.from(
    text.matchAll(/\{"key".*\}/g),
    ([line]) => JSON.parse(line) as { key: string; value?: string; ttlMs?: number },
  );

const cluster = shared(async (scope) => {
  const all = await Cluster.start(scope);
  await createKeyspaceAt(all.node(1), { name: "shop", shards: 3, replicas: 1 });
  return all;
});
const kv = (scope: Scope, line: string, input = "") =>
  outcomeAt(scope, cluster(), line, { ...inShop, input });
const typed = (scope: Scope, ...lines: string[]) => kv(scope, "shell", `${lines.join("\n")}\n`);

/** More keys than one page in each shard. */
const users = Array.from({ length: 3_300 }, (_, at) => `user/${at}`);

scenario("an import splits by shard, and an export is of one instant in each", async (scope) => {
  const odd = [
    { key: "odd/large", value: "x".repeat(1 << 20) },
    { key: "odd/bytes", valueBase64: "/wA=", contentType: null },
    { key: "odd/twice", value: "old" },
    { key: "odd/twice", value: "new", contentType: "text/csv", ttlMs: 600_000 },
  ];
  const rows = [...users.map((key) => ({ key, value: "1".repeat(200) })), ...odd];
  assert.match(
    await kv(scope, "import --replace", rows.map(lineOf).join("")),
    /^0 imported 3304 keys\n/,
  );
  const exported = await kv(scope, "export odd/");
  assert.match(exported, '{"key":"odd/bytes","valueBase64":"/wA=","contentType":null');
  assert.match(exported, /"odd\/twice","value":"new","contentType":"text\/csv","ttlMs":\d{6}[,}]/);
  assert.is(rowsIn(exported).find(({ key }) => key === "odd/large")?.value?.length, 1 << 20);

  const inOrder = users.toSorted().sort((a, b) => shardOf(a) - shardOf(b));
  const keysOf = async (line: string) => rowsIn(await kv(scope, line)).map(({ key }) => key);
  assert.equal(await keysOf("export user/"), inOrder);
  // The export continues in the middle of shard 1, as it was before a key was deleted there.
  const [after = "", next = ""] = inOrder.slice(1_600);
  const revision = Number(/revision (\d+)/.exec(await kv(scope, `del ${next}`))?.[1]) - 1;
  assert.equal(
    await keysOf(`export user/ --after ${after} --revision ${revision}`),
    inOrder.slice(1_601),
  );
  assert.match(
    await kv(scope, `export --revision ${revision}`),
    /^2 kv: --revision concerns one shard/,
  );
  assert.match(
    await kv(scope, `export user/ --after ${after} --revision 5`),
    /^2 kv: the revision 5 belongs to shard 0 .* of that shard\n$/,
  );
  const { revisions } = JSON.parse((await kv(scope, "count user/ -o json")).slice(2)) as {
    revisions: number[];
  };
  await kv(scope, `put ${next} back`);
  assert.equal(
    await keysOf(`export user/ --after ${after} --revision ${revisions.join()}`),
    inOrder.slice(1_602),
  );
  await kv(scope, `del ${next}`);
  assert.match(
    await kv(scope, `export --revision ${revisions.join()},1`),
    /^2 kv: --revision has \d revisions, .* give one for each shard/,
  );
});

scenario(
  "an import with --only-calls leaves the keys that a service may have changed",
  async (scope) => {
    const due = "show///due.call.00000000000001{show/a}/alarm/x";
    const lines = [due, "show/a"].map((key) => lineOf({ key, value: "{}" })).join("");
    assert.match(await kv(scope, "import --only-calls", lines), /^0 imported 1 key\n/);
    assert.equal(
      rowsIn(await kv(scope, "export show/")).map(({ key }) => key),
      [due],
    );
    await kv(scope, `del ${due}`);
  },
);

scenario("commands on many keys and series cover all shards", async (scope) => {
  const names = ["cpu/a", "cpu/b", "cpu/c", "cpu/d"];
  assert.ok(new Set(names.map(shardOf)).size > 1);
  const [listed, ranges, series, compacted] = await Promise.all([
    kv(scope, "list odd/t -o json"),
    typed(
      scope,
      "count user/",
      "list user/ --keys-only --limit 3",
      "delrange user/1",
      "count user/",
    ),
    typed(
      scope,
      ...names.map((name) => `series add ${name} 1`),
      "series list",
      "series levels 10s:7d",
      "series levels",
    ),
    kv(scope, "compact"),
  ]);
  assert.match(listed, /"more":false,"revisions":\[\d+,\d+,\d+\]\}\n$/);
  assert.match(
    ranges,
    /^0 3299\nuser\/0\nuser\/1\nuser\/10\n[^]*deleted 111\d in 3 shards\n218\d\n/,
  );
  assert.match(series, /^0 [^]*cpu\/a\ncpu\/b\ncpu\/c\ncpu\/d\nlengthened in 3 shards\n10s:7d/);
  assert.match(compacted, /^0 (node \d, shard \d: .*\n){3}$/);
  for (const words of ["cpu/", names.join(" ")]) {
    const answer = JSON.parse((await kv(scope, `series get ${words} -o json`)).slice(2)) as {
      series: object;
    };
    assert.equal(Object.keys(answer.series).sort(), names);
  }
  assert.is(await kv(scope, "series delete cpu/"), "0 deleted 4 in 3 shards\n");
  for (const line of [
    "list --one-instant",
    "delrange user/ --limit 5",
    "count --revision 5",
    "lease grant 5s",
  ])
    assert.match(await kv(scope, line), /^[12] kv: .*shard.*\n$/, line);
});

scenario("locks, jobs, traces and the benchmark find their shards", async (scope) => {
  const answers = await Promise.all([
    kv(scope, "lock acquire nightly/report -- true"),
    typed(
      scope,
      "job add mail/eu hello",
      "lock acquire a",
      "lock show a",
      "trace put t 1",
      "lease grant 5s --key t",
    ),
    kv(scope, "bench --duration 1 --clients 2 --keys 50 -o json"),
  ]);
  for (const answer of answers) assert.match(answer, /^0 /, answers.join("\n"));
  assert.not.match(answers[2], "cross_shard");
  const jobs = (await kv(scope, "export mail/eu/")).slice(2).replace(/\(\d+ keys?\)\n/, "");
  assert.match(await kv(scope, "import", jobs.replaceAll("mail/eu/", "mail/us/")), /^0 /);
  assert.is(await kv(scope, "job take mail/us -- cat"), "0 hello");
  const likeJob = "plain/due/01798288951966-000000015d8217fa33ef";
  await kv(scope, `put ${likeJob} 1`);
  assert.match(await kv(scope, "export plain/"), `0 {"key":"${likeJob}"`);
});

scenario(
  "an import stores no part of a queue that has no whole shard key, and names it",
  async (scope) => {
    const job = (queue: string, id: string): object[] => [
      { key: `${queue}/due/01798288951966-${id}`, value: '{"attempt":0}', dueInMs: -1 },
      { key: `${queue}/job/${id}`, value: id },
    ];
    const plain = ["post/due/01798288951966-x", "post/job/x"].map((key) => ({ key, value: "1" }));
    const rows = [
      ...job("post", "a"),
      ...job("post", "b").toReversed(),
      { key: "post/due/_paused", value: "" },
      { key: "post/due/_s.01798288951966-s", value: '{"attempt":0}' },
      { key: "post/job/s", value: "s" },
      { key: "post/job/d.result", value: "d" },
      { key: "post/job/d.done", value: '{"attempt":1}', ttlMs: 60_000 },
      ...job("post/eu", "c"),
      ...plain,
    ];
    const file = rows.map(lineOf).join("");
    assert.match(
      await kv(scope, "import --dry-run", file),
      /these queues: post \(3 jobs, 1 schedule\); /,
    );
    assert.match(
      await kv(scope, "import", file),
      /^2 kv: .* these queues: post \(1 job\); .*nothing was imported\n$/,
    );
    const fitting = [...job("post/eu", "c"), ...plain].map(lineOf).join("");
    assert.match(await kv(scope, "import", fitting), /^0 imported 4 keys/);
    assert.is(await kv(scope, "job take post/eu -- cat"), "0 c");
    const stored = rowsIn(await kv(scope, "export post/")).map(({ key }) => key);
    assert.equal(
      stored.toSorted(),
      plain.map(({ key }) => key),
    );
    const renamed = job("post", "a").map(lineOf).join("").replaceAll("post/", "{post}/");
    assert.match(await kv(scope, "import", renamed), /^0 imported 2 keys/);
    assert.is(await kv(scope, "job take {post} -- cat"), "0 a");
  },
);

scenario(
  "a watch shows the changes of all shards, and continues from their revisions",
  async (scope) => {
    const { revisions } = JSON.parse((await kv(scope, "count w/ -o json")).slice(2)) as {
      revisions: number[];
    };
    const keys = Array.from({ length: 9 }, (_, at) => `w/${at}`);
    await typed(scope, ...keys.map((key) => `put ${key} 1`));
    const watch = kvProcessAt(
      scope,
      cluster(),
      `watch w/ --since ${revisions.join()} -o json`,
      inShop,
    );
    const seen = () => Array.from(watch.stdout.matchAll(/"key":"(.*?)"/g), ([, key = ""]) => key);
    await until("all changes are shown", formationMs, () => seen().length === keys.length);
    assert.equal(seen().sort(), keys);
    assert.match(watch.stdout, `{"type":"progress","revisions":[${revisions.join()}]}\n`);
    assert.match(await kv(scope, "watch w/ --since 1,2"), /^[12] kv: .*\n$/);
  },
);

scenario(
  "skew is named with its cause, and a shard that is down with its number",
  async (scope) => {
    const rows = Array.from({ length: 3_000 }, (_, at) =>
      lineOf({ key: `app/orders/${at}`, value: "" }),
    );
    assert.not.match(await kv(scope, "keyspace show shop"), "warning");
    await kv(scope, "import", rows.join(""));
    const crowded = shardOf("app/orders");
    const shown = await kv(scope, "keyspace show shop");
    assert.match(
      shown,
      /^0 shop: .*\n(shard \d \(group-\d\): \d+ keys, [\d.]+ .B, leader \d, on node \d\n){3}warning/,
    );
    assert.match(
      shown,
      new RegExp(
        `shard ${crowded} has \\d+ % of the keys, because .* the shard key app/orders .*--shard-depth`,
      ),
    );
    assert.match(
      await kv(scope, "health"),
      /^0 [^]*warning: keyspace shop: shard \d \(node \d\) has/,
    );

    const { shard = 0, leader } =
      (await shardsAt(cluster().node(1), "shop")).find((each) => each.leader !== 1) ?? {};
    assert.match(
      (
        await cluster()
          .node(leader ?? 0)
          .ask("GET", "/metrics")
      ).text,
      `kv_shard_keys{keyspace="shop",shard="${shard}"}`,
    );
    await cluster()
      .node(leader ?? 0)
      .kill();
    await until("health names the shard", formationMs, async () =>
      (await kv(scope, "health")).includes(`problem: keyspace shop, shard ${shard}: no majority`),
    );
    const other = users.find((key) => shardOf(key) !== shard);
    const [count, put] = await Promise.all([kv(scope, "count"), typed(scope, `put ${other} 2`)]);
    assert.match(count, new RegExp(`^[13] kv: .*shard ${shard} `));
    assert.match(put, /^0 \w+, revision/);
  },
);

test.run();
