/** Uses every operation of a Deno KV client. The argument is the URL of an empty database. */

import { deepStrictEqual as equal, ok, rejects } from "node:assert/strict";
import { openDenoKv } from "./open.ts";

const kv = await openDenoKv(process.argv[2] ?? "");

async function keysOf(prefix: readonly string[], options: object = {}): Promise<unknown[]> {
  const keys: unknown[] = [];
  for await (const { key } of kv.list({ prefix: [...prefix] }, options)) keys.push(key.at(-1));
  return keys;
}

const first = await kv.set(["a", 1], { hello: "world" });
const second = await kv.set(["a", 2], "text");
ok(second.versionstamp > first.versionstamp, "versionstamps grow");
const found = await kv.get(["a", 1]);
equal([found.value, found.versionstamp], [{ hello: "world" }, first.versionstamp]);
equal(
  (await kv.getMany([["a", 2], ["none"]])).map(({ value }) => value),
  ["text", null],
);

// The order of keys: bytes, text, bigint, number, boolean.
const ordered = [new Uint8Array([0, 255]), "", "a\0b", "ä", -5n, 7n, -1.5, 0, 300, false, true];
for (const part of ordered.toReversed()) await kv.set(["order", part], 1);
equal(await keysOf(["order"]), ordered);
equal(await keysOf(["order"], { reverse: true, batchSize: 3 }), ordered.toReversed());
equal(await keysOf(["order"], { limit: 2 }), ordered.slice(0, 2));

// A listing is complete, even if its values are larger than a page of other listings.
const large = new Uint8Array(65_000);
for (let at = 0; at < 70; at += 10) {
  const write = kv.atomic();
  for (let more = 0; more < 10; more++) write.set(["large", at + more], large);
  await write.commit();
}
equal((await keysOf(["large"], { batchSize: 500 })).length, 70);

// Checks, and writes that are all or nothing.
const lock = () =>
  kv
    .atomic()
    .check({ key: ["lock"], versionstamp: null })
    .set(["lock"], 1);
equal([(await lock().commit()).ok, (await lock().commit()).ok], [true, false]);
const many = kv.atomic();
for (let at = 0; at < 100; at++) many.check({ key: ["free", at], versionstamp: null });
for (let at = 0; at < 1_000; at++) many.set(["many", at], at);
equal((await many.commit()).ok, true);
await rejects(
  () => kv.atomic().set(["half"], 1).sum(["a", 2], 1n).commit(),
  /non-U64 value in the database/,
);
equal((await kv.get(["half"])).value, null);

await kv.atomic().sum(["n"], 5n).sum(["n"], 2n).max(["n"], 9n).min(["n"], 8n).commit();
equal(String(((await kv.get(["n"])).value as { value: bigint }).value), "8");
await kv.delete(["n"]);
equal((await kv.get(["n"])).versionstamp, null);
await rejects(async () => kv.set(["long"], new Uint8Array(70_000)));

// Values expire, also one that is due before others.
await kv.set(["later"], 1, { expireIn: 3_600_000 });
await kv.set(["soon"], 1, { expireIn: 300 });
const startMs = performance.now();
while ((await kv.get(["soon"])).value !== null) {
  ok(performance.now() - startMs < 30_000, "the value does not expire");
  await new Promise((resolve) => setTimeout(resolve, 20));
}
equal((await kv.get(["later"])).value, 1);

const changes = kv.watch([["a", 1], ["watched"]]).getReader();
equal(
  (await changes.read()).value?.map(({ value }) => value),
  [{ hello: "world" }, null],
);
await kv.set(["watched"], 3);
equal(
  (await changes.read()).value?.map(({ value }) => value),
  [{ hello: "world" }, 3],
);
await changes.cancel();

kv.close();
console.log("done");
process.exit(0);
