/** Nodes and services with `edition: 2027`, beside programs without it. */

import { readdirSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { basename, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { connect, json, type Client } from "../../client/client.ts";
import { object, serve } from "../../node/service/service.ts";
import { startNode } from "../../node/start-node.ts";
import { kvErrorOf } from "../client/errors.ts";
import { allOf } from "../client/store.ts";
import { root } from "./executable.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const edition = 2027;
const quiet = { single: true, log: () => {} } as const;
const user = json(
  z.object({ mail: z.string().toLowerCase(), tags: z.array(z.object({ name: z.string() })) }),
);
const ada = { mail: "ada@example.org", tags: [{ name: "a" }] };

const note = object(
  "note",
  { value: {}, rows: 0, rings: 0 },
  {
    /** With the edition, a listing of keys rejects these options. */
    fill(self) {
      self.state.value = { day: new Date(0), gone: undefined };
      self.rows.set("1", "one");
      self.state.rows = self.rows.list({ start: 1, end: null, dealy: 1 } as never).length;
    },
    ringSoon: (self) => void self.alarms.set("ring", { delay: 1 }, "ring"),
    ring: (self) => void self.state.rings++,
    get: (self) => self.state,
  },
);

async function start(scope: Scope, given: number | undefined) {
  const service = await serve([note], { ...quiet, http: "127.0.0.1:0", edition: given });
  scope.onEnd(() => service.stop());
  const clientWith = (own: number | undefined): Client => {
    const kv = connect(service.url ?? "", { edition: own, warn: () => {} });
    scope.onEnd(() => kv.close());
    return kv;
  };
  return { service, clientWith };
}

/** Uses each part of a client, and makes the mistakes about which the lenient rules guess. */
async function useEverything(scope: Scope, given: number | undefined): Promise<void> {
  const { service, clientWith } = await start(scope, given);
  const kv = clientWith(given);
  const users = kv.keyspace("default").typed(user, "user/");
  await users.put("ada", ada);
  await users.update("ada", (old) => old && { ...old, mail: "Ada@Example.com" });
  await users.txn().do({ op: "put", key: "bob", value: ada }).commit();
  await users.index(["mail"]).create();
  await allOf(users.index(["mail"]).list());
  await kv.put(
    "user/eve",
    JSON.stringify({
      ...ada,
      tags: [
        { name: "a", hidden: 1 },
        { name: "b", hidden: 2 },
      ],
    }),
  );
  await Promise.allSettled([
    users.update("eve", () => ({ ...ada, tags: [{ name: "c" }] })),
    users.delete("bob", 0 as never),
    kv.delete("none", { dryRun: true } as never),
  ]);
  await users.deleteRange();
  const queue = kv.jobs("mail", user);
  await queue.add(ada, { id: "ada" });
  const stop = new AbortController();
  await queue.work(
    async (job) => {
      await job.commit(kv.txn().when({ key: "none", exists: true }));
      stop.abort();
    },
    { signal: stop.signal, onError: () => {} },
  );
  await secondaryStorage(kv).set("a", "1", 60);
  await keyvStore(kv).set("a", { b: 1 });
  await kv.series.delete({ prefix: "a" });
  await kv.object(note, "a").fill();
  await kv.remote(note, "a").ringSoon();
  await until(
    "the alarm has run",
    20_000,
    async () => (await service.get(note, "a").get()).rings === 1,
  );
  await allOf(service.objects(note).list());
  await allOf(service.objects(note).rows("a"));
  await service.objects(note).delete("a");
}

scenario(
  "a program with the edition runs no code of client/lenient, and runs each file without it",
  async (scope) => {
    const session = new Session();
    session.connect();
    scope.onEnd(() => session.disconnect());
    await session.post("Profiler.enable");
    await session.post("Profiler.startPreciseCoverage", { callCount: true });
    const filesRunWith = async (given: number | undefined): Promise<string[]> => {
      await useEverything(scope, given);
      const { result } = await session.post("Profiler.takePreciseCoverage");
      return result
        .filter(({ url }) => url.includes("/client/lenient/"))
        .filter(({ functions }) => functions.some(({ ranges }) => ranges[0]?.count !== 0))
        .map(({ url }) => basename(url))
        .sort();
    };
    assert.equal(await filesRunWith(edition), []);
    assert.equal(await filesRunWith(undefined), readdirSync(join(root, "client/lenient")).sort());
  },
);

scenario("a method stores the same state with and without the edition", async (scope) => {
  for (const given of [undefined, edition]) {
    const { service, clientWith } = await start(scope, given);
    await service.get(note, "a").fill();
    await clientWith(given).object(note, "b").fill();
    for (const entry of await service.kv.getMany(["note/a", "note/b"]))
      assert.equal(entry?.json(), { value: { day: new Date(0).toJSON() }, rows: 1, rings: 0 });
  }
});

scenario("programs with and without the edition share values, jobs and logins", async (scope) => {
  const { clientWith } = await start(scope, edition);
  const [exact, lenient] = [clientWith(edition), clientWith(undefined)];
  for (const [writer, reader, key] of [
    [exact, lenient, "a"],
    [lenient, exact, "b"],
  ] as const) {
    await writer.typed(user).put(key, { ...ada, mail: "Ada@Example.org" });
    assert.equal((await reader.typed(user).get(key))?.value, ada);
    await reader.typed(user).update(key, (old) => old && { ...old, tags: [] });
    assert.equal((await writer.typed(user).get(key))?.value, { ...ada, tags: [] });
    await writer.jobs(key, user).add(ada);
    const job = await reader.jobs(key, user).take();
    assert.equal(job?.value, ada);
    await job?.finish();
    await secondaryStorage(writer).set(key, "1", 600);
    assert.is(await secondaryStorage(reader).getAndDelete(key), "1");
  }
});

scenario(
  "`startNode` and `serve` give the edition to their calls, and reject another edition",
  async (scope) => {
    const node = await startNode({ ...quiet, edition });
    scope.onEnd(() => node.stop());
    const { service } = await start(scope, edition);
    const options = { signal: undefined, dealy: 1 } as never;
    for (const { kv } of [node, service])
      assert.is((await kvErrorOf(kv.get("k", options))).field, "dealy");
    assert.throws(() => service.objects(note).list(options), /no option `dealy`/);
    assert.throws(() => service.changes(note, options), /no option `dealy`/);
    const error = await startNode({ ...quiet, edition: 2026 }).then(() => "", String);
    assert.match(error, "`edition` is invalid");
  },
);

test.run();
