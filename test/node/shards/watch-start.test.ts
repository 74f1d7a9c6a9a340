/** A watch without `since` begins before the later writes of its client. The nodes are real, and `fetch` decides what is late. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, text, type Client, type Fetch } from "../../../client/client.ts";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { problem } from "../../client/fake-server.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";

const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create({ name: "shop", on: [[1], [2], [3]] }, { name: "whole", on: [2] });
  return started;
});

const keyOn = (shard: number, prefix: string): string =>
  Array.from({ length: 99 }, (_, at) => `${prefix}/${at}`).find(
    (key) => shardOfKey(key, { shards: 3, depth: 2 }) === shard,
  ) ?? "";

function connected(scope: Scope, keyspace: string, send?: Fetch): Client {
  // The signal ends a watch that has missed its change.
  const signal = AbortSignal.timeout(settleMs);
  const options = {
    keyspace,
    signal,
    timeout: settleMs,
    ...(send === undefined ? {} : { fetch: send }),
  };
  const kv = connect(`127.0.0.1:${nodes().portOf(1)}`, options);
  scope.onEnd(() => kv.close());
  return kv;
}

/** The sorted keys of the next changes. */
async function keysOf(changes: AsyncIterable<{ key: string }>, count: number): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of changes) if (keys.push(key) === count) break;
  return keys.toSorted();
}

scenario(
  "a watch returns the writes between its call and its loop, and no earlier one",
  async (scope) => {
    for (const keyspace of ["default", "whole", "shop"]) {
      const keys = [0, 1, 2].map((shard) => keyOn(shard, "a"));
      await connected(scope, keyspace).put("a/before", "");
      const kv = connected(scope, keyspace);
      const [all, typed] = [kv.watch({ prefix: "a/" }), kv.typed(text, "a").watch()];
      const [first = ""] = keys;
      const [one, ofShard] = [kv.watch({ key: first }), kv.shardOf(first).watch({ prefix: first })];
      await Promise.all(keys.map((key) => kv.put(key, "")));
      assert.equal(await keysOf(all, 3), keys.toSorted());
      assert.equal(await keysOf(typed, 3), keys.map((key) => key.slice(1)).toSorted());
      assert.equal([await keysOf(one, 1), await keysOf(ofShard, 1)], [[first], [first]]);
    }
  },
);

scenario("every kind of write comes after the start of a watch", async (scope) => {
  const kv = connected(scope, "shop");
  const writes: readonly ((key: string) => Promise<unknown>)[] = [
    (key) => kv.incr(key),
    (key) => kv.update(key, () => ""),
    (key) => kv.txn().do({ op: "put", key, value: "" }).commit(),
    (key) => kv.shardOf(key).put(key, ""),
    (key) => kv.request({ method: "PUT", path: `/v1/kv/${key}`, body: "" }),
    () => kv.deleteRange({ prefix: "b/" }),
  ];
  for (const write of writes) {
    const changes = kv.watch({ prefix: "b/" });
    await write("b/1");
    assert.match((await keysOf(changes, 1)).join(), /^b\/1/);
  }
  // Only a watch within the queue sees its settings.
  const settings = kv.watch({ prefix: "b/1/due/" });
  await kv.jobs("b/1").pause();
  assert.match((await keysOf(settings, 1)).join(), /^b\/1\/due\//);
});

scenario("a write that overtakes the connection of a running watch is returned", async (scope) => {
  const written = Promise.withResolvers<void>();
  const kv = connected(scope, "default", async (url, init) => {
    if (url.includes("/v1/watch")) await written.promise;
    return fetch(url, init);
  });
  const keys = keysOf(kv.watch({ prefix: "c/" }), 1);
  await kv.put("c/1", "");
  written.resolve();
  assert.equal(await keys, ["c/1"]);
});

scenario(
  "a watch that is not iterated costs one read of the written shard, and no stream",
  async (scope) => {
    const reads: string[] = [];
    const kv = connected(scope, "shop", (url, init) => {
      if (/\/v1\/(watch|kv)\?/.test(url)) reads.push(new URL(url).pathname);
      return fetch(url, init);
    });
    await kv.watch({ prefix: "d/" }).return();
    await kv.typed(text, "d/").watch().return();
    kv.watch({ prefix: "d/", since: 0 });
    kv.watch({ key: keyOn(2, "d") });
    kv.watch({ prefix: "d/" });
    for (const value of ["1", "2"]) await kv.put(keyOn(1, "d"), value);
    assert.equal(reads, ["/keyspaces/shop/shards/1/v1/kv"]);
  },
);

scenario("a client that may watch but not list misses no write", async (scope) => {
  const kv = connected(scope, "shop", async (url, init) =>
    url.includes("/v1/kv?") ? problem(403, "forbidden") : fetch(url, init),
  );
  const changes = kv.watch({ prefix: "e/" });
  await kv.put("e/1", "");
  assert.equal(await keysOf(changes, 1), ["e/1"]);
});

scenario("if the start cannot be read, the write goes on and the watch fails", async (scope) => {
  let isBroken = true;
  const kv = connected(scope, "default", async (url, init) =>
    isBroken && /\/v1\/(watch|kv)\?/.test(url) ? problem(500, "internal") : fetch(url, init),
  );
  const changes = kv.watch({ prefix: "f/" });
  await kv.put("f/1", "");
  isBroken = false;
  assert.is((await kvErrorOf(changes.next())).code, "internal");
});

scenario(
  "a get that waits without `after` sees a write that overtakes its request",
  async (scope) => {
    for (const keyspace of ["default", "shop"]) {
      const written = Promise.withResolvers<void>();
      const kv = connected(scope, keyspace, async (url, init) => {
        if (url.includes("wait=")) await written.promise;
        return fetch(url, init);
      });
      const [, changed] = [kv.put("g/1", "before"), kv.get("g/1", { wait: settleMs })];
      await kv.put("g/1", "after");
      written.resolve();
      assert.is((await changed)?.text(), "after");
    }
  },
);

test.run();
