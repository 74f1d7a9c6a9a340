/** Queues and streams are listed and deleted by prefix. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../repl/line-executor.ts";
import { Quota } from "../../../../server/replica/loop/space/quota.ts";
import { rejection } from "../../../lab/relayed-client.ts";
import { PromptStore } from "../../../repl/prompt-store.ts";
import { fastClient } from "../../api/access/fast-clock.ts";
import { JobScene, testScene } from "./job-scene.ts";

const pathOf = encodeURIComponent;

async function namesIn(scene: JobScene, query: string): Promise<string[]> {
  const names: string[] = [];
  for (let cursor = ""; ;) {
    const page = await scene.ok("GET", `/v1/queues?${query}${cursor}`);
    names.push(...(page["queues"] as { name: string }[]).map(({ name }) => name));
    if (typeof page["cursor"] !== "string") return names;
    cursor = `&cursor=${page["cursor"]}`;
  }
}

testScene("each page size lists every queue once, whatever it has", async (scene) => {
  const names = ["t", "t/a", "t/a b", "t/a-b", "t/a-b/c", "t/a/b", "t/a/k", "t/ab", "t/job", "u"];
  const fills = [
    (queue: string) => scene.ok("POST", `${queue}/pause`),
    async (queue: string) => {
      for (const id of ["a", "b"]) await scene.add(queue, "v", { id });
      await scene.drain(queue);
    },
    (queue: string) => scene.add(queue, "v"),
  ];
  for (const [at, name] of names.entries()) await fills[at % 3]?.(pathOf(name));
  await scene.ok("POST", "/v1/txn", { then: [{ op: "put", key: "t/x/job/1.result", value: "" }] });
  for (const prefix of ["", "t/", "t/a", "t/a/", "t/job"])
    for (const limit of [1, 2, 3, 100]) {
      const expected = names.filter((name) => name.startsWith(prefix));
      assert.equal(await namesIn(scene, `prefix=${prefix}&limit=${limit}`), expected);
    }
});

testScene("a deletion needs a prefix, and a cursor of that prefix", async (scene) => {
  await scene.add("a%2F1", "v");
  const { cursor } = await scene.ok("DELETE", "/v1/queues?prefix=a/");
  for (const kind of ["queues", "streams"])
    for (const query of [
      "",
      "prefix=",
      "prefix=%00",
      "all=true",
      `prefix=b/&cursor=${String(cursor)}`,
    ])
      assert.is((await scene.ask("DELETE", `/v1/${kind}?${query}`)).status, 400, query);
  assert.equal(await scene.count("a%2F1"), [1, 0]);
});

testScene("a deletion gives up if a program keeps adding jobs", async (scene) => {
  for (let cursor = ""; ;) {
    await scene.add("a%2F1", "v");
    const { status, json } = await scene.ask("DELETE", `/v1/queues?prefix=a/${cursor}`);
    if (status !== 200) return assert.match(String(json["detail"]), "stop the programs");
    cursor = `&cursor=${String(json["cursor"])}`;
  }
});

testScene("a repeated request deletes no later stream", async (scene) => {
  const create = () =>
    scene.ok("POST", "/v1/txn", { then: [{ op: "createStream", stream: "a/1" }] });
  const remove = () =>
    scene.ok("DELETE", "/v1/streams?prefix=a/", undefined, { "idempotency-key": "k" });
  await create();
  assert.equal(await remove(), { deleted: 1 });
  await create();
  assert.type((await remove())["cursor"], "string");
  assert.is(((await scene.ok("GET", "/v1/streams"))["streams"] as []).length, 1);
});

testScene("a deletion rejects a prefix that ends within a word", async (scene) => {
  for (const stream of ["t/acme/a", "t/acme2/a", "chat-1", "u:1"])
    await scene.ok("POST", "/v1/txn", { then: [{ op: "createStream", stream }] });
  for (const kind of ["queues", "streams"])
    for (const prefix of ["t/acme", "t/7", "t/zoë", "t/𐐀"]) {
      const { status, json } = await scene.ask("DELETE", `/v1/${kind}?prefix=${encodeURI(prefix)}`);
      assert.is(status, 400, prefix);
      assert.match(String(json["detail"]), "end it with a separator");
    }
  for (const prefix of ["t/acme/", "chat-", "u:"])
    assert.equal(await scene.ok("DELETE", `/v1/streams?prefix=${prefix}`), { deleted: 1 });
});

test("during a hold, no search for queues misses one", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  for (const method of ["GET", "DELETE"])
    assert.is((await scene.ask(method, "/v1/queues?prefix=a/")).json["code"], "not_implemented");
});

test("a token needs the right on the whole prefix", async () => {
  const { ask, store } = fastClient();
  const made = await store.tokens.create({ name: "a", rights: { read: ["t/"], write: ["t/a/"] } });
  assert.ok(made.ok);
  const status = async (method: string, path: string) =>
    (await ask(method, path, { headers: { authorization: `Bearer ${made.text}` } })).status;
  for (const path of ["/v1/queues?prefix=", "/v1/streams?prefix="]) {
    const asked = ["GET t", "GET t/", "DELETE t/", "DELETE t/a/"].map((each) => each.split(" "));
    const all = asked.map(([method = "", prefix]) => status(method, path + prefix));
    assert.equal(await Promise.all(all), [403, 200, 403, 200]);
  }
});

test("the commands list and delete, and `txn` signals and cancels", async () => {
  const prompt = new LineExecutor(new PromptStore(), () => 0);
  const run = async (line: string) => (await prompt.execute(line, { columns: null })).text ?? "";
  for (const name of ["t/a", "t/b", "u"])
    for (const line of [`job add ${name} v --id j`, `stream append ${name} v`]) await run(line);
  const signal = { op: "signalJob", queue: "u", id: "j", name: "go", value: "1" };
  const then = [signal, { op: "cancelJob", queue: "t/a", id: "none" }];
  assert.match(await run(`txn ${JSON.stringify({ then })}`), /signalled[^]*not cancelled/);
  assert.is(await run("job queues t/"), "t/a\nt/b");
  assert.match(await run('job delrange ""'), "error");
  assert.is(await run("job delrange t/"), "deleted 2 queues");
  assert.is(await run("stream delrange t/"), "deleted 2 streams");
  assert.is(await run("job queues"), "u");
});

test("the client lists and deletes on all shards, above the quota", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 2 } }, async ({ kv }) => {
    const names = (length: number) => Array.from({ length }, (_, at) => `t/${1_000 + at}/x`);
    const all = { queues: names(5), streams: names(230) };
    await Promise.all([...all.queues, "u/1/x"].map((name) => kv.jobs(name).add("v")));
    await Promise.all([...all.streams, "u/1/x"].map((name) => kv.stream(name).append("v")));
    const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
    Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
    try {
      assert.is((await rejection(kv.jobs("u/1/x").add("v"))).code, "no_space");
      for (const kind of ["queues", "streams"] as const) {
        assert.throws(() => kv[kind]({ prefix: undefined } as never), /prefix/);
        for (const selection of [{}, { prefix: "" }])
          assert.is((await rejection(kv[kind](selection).delete())).field, "prefix");
        assert.equal(await kv[kind]({ prefix: "t/" }).list().toArray(), all[kind]);
        assert.equal(await kv[kind]({ prefix: "t/1000/" }).delete(), { deleted: 1 });
        assert.equal(await kv[kind]({ prefix: "t/" }).delete(), { deleted: all[kind].length - 1 });
        assert.equal(await kv[kind]().list().toArray(), ["u/1/x"]);
      }
    } finally {
      Object.defineProperty(Quota.prototype, "bytes", bytes);
    }
  }));

test("`delrange` names a queue that has only records", async () => {
  const prompt = new LineExecutor(new PromptStore(), () => 0);
  const run = async (line: string) => JSON.stringify(await prompt.execute(line, { columns: null }));
  for (const line of ["job add t/q v --id j", "job cancel t/q j"]) await run(line);
  for (const prefix of ["t/", "t/q", "t/q/"])
    assert.match(await run(`delrange ${prefix} --queues keep`), "these queues stay: t/q", prefix);
  for (const prefix of ["t/q/x", "t/q2"])
    assert.not.match(await run(`delrange ${prefix} --queues keep`), "stay", prefix);
});

test.run();
