/** `toArray()` shows one instant of each shard, and a loop finishes whatever it writes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, json, type Client } from "../../client/client.ts";
import { kvErrorOf } from "../client/errors.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { keyspaceNodes } from "./shards/keyspace-nodes.ts";
import { startSingleNode } from "./single-node.ts";

/** Three pages. All keys of one owner are on one shard. */
const owners = ["ann", "bob", "eve", "joe", "kim"];
const keys = owners.flatMap((owner) =>
  Array.from({ length: 500 }, (_, at) => `bank/${owner}/${1_000 + at}`),
);
const putAll = (kv: Client, value: string) => Promise.all(keys.map((key) => kv.put(key, value)));

/** A client that calls `between` before it asks for a page that is not the first one. */
function reader(scope: Scope, port: number, between: () => Promise<unknown>, keyspace?: string) {
  const kv = connect(`127.0.0.1:${port}`, {
    timeout: "1m",
    ...(keyspace !== undefined && { keyspace }),
    async fetch(url, init) {
      if (new Request(url).url.includes("cursor=")) await between();
      return fetch(url, init);
    },
  });
  scope.onEnd(() => kv.close());
  return kv;
}

const valuesIn = (entries: readonly { text(): string }[]): string[] => [
  ...new Set(entries.map((entry) => entry.text())),
];

scenario("toArray has no write that came between its pages", async (scope) => {
  const { node, port } = await startSingleNode(scope);
  await putAll(node.kv, "0");
  const added: string[] = [];
  const kv = reader(scope, port, async () => {
    added.push(`bank/zoe/${added.length}`);
    await node.kv.put(added.at(-1) ?? "", "1");
  });
  assert.equal(valuesIn(await kv.list().toArray()), ["0"]);
  for (const listing of [kv.keys(), kv.typed(json(), "bank/").list()]) {
    const before = keys.length + added.length;
    assert.is((await listing.toArray()).length, before);
  }
  assert.is((await kv.keys({ oneInstant: false }).toArray()).at(-1), added.at(-1));
});

scenario("toArray shows one instant of each shard", async (scope) => {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "shop", on: [[1], [2], [3]] });
  const kv: Client = reader(scope, nodes.portOf(1), () => putAll(kv, "1"), "shop");
  await putAll(kv, "0");
  const listing = kv.list();
  const entries = await listing.toArray();
  assert.equal([entries.length, valuesIn(entries)], [keys.length, ["0"]]);

  const { revisions } = listing;
  const rejected = async (query: string): Promise<string> =>
    (await kvErrorOf(kv.request({ method: "GET", path: `/v1/kv?${query}` }))).code;
  assert.is(await rejected(`revisions=${revisions.slice(1).join()}`), "cross_shard");
  assert.is(await rejected(`revisions=${revisions.toReversed().join()}`), "cross_shard");
  assert.is(await rejected(`revisions=${revisions.join()}&count`), "bad_request");
  assert.is(await rejected(`revisions=${revisions.join()}&prefix=bank/ann/`), "bad_request");
});

scenario("without a history, toArray finishes beside writes", async (scope) => {
  const { node, port } = await startSingleNode(scope, { history: "off" });
  await putAll(node.kv, "0");
  const kv = reader(scope, port, () => node.kv.put("bank/ann/1000", "1"));
  assert.is((await kv.keys().toArray()).length, keys.length);
});

scenario("a loop that rewrites more bytes than the history keeps finishes", async (scope) => {
  const { kv } = (await startSingleNode(scope, { history: "1d,10MB" })).node;
  await putAll(kv, "0");
  const value = "x".repeat(20_000);
  const rewrite = async (listing: AsyncIterable<string>): Promise<number> => {
    const puts: Promise<unknown>[] = [];
    for await (const key of listing) {
      if (puts.push(kv.put(key, value)) % 100 === 0) await Promise.all(puts);
    }
    return (await Promise.all(puts)).length;
  };
  assert.is(await rewrite(kv.keys()), keys.length);
  assert.is((await kvErrorOf(rewrite(kv.keys({ oneInstant: true })))).code, "compacted");
});

test.run();
