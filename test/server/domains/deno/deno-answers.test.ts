/** What the library `@deno/kv` gets for requests that a node rejects, or executes in a way that is easily missed. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeV8 } from "../../../../client/v8/reader.ts";
import { encodeV8 } from "../../../../client/v8/writer.ts";
import { TestStore } from "../../test-store.ts";
import { appOf } from "../../raw-http.ts";

/** A database of a store in memory. */
function opened(): Promise<library.Kv> {
  const app = appOf(new TestStore());
  const fetcher = async (url: string, init: RequestInit): Promise<Response> =>
    Object.defineProperty(await app.request(url, init), "url", { value: url });
  const options = { accessToken: "any", maxRetries: 0, fetcher, encodeV8, decodeV8 };
  return library.openKv("http://localhost:8001", { implementation: "remote", ...options });
}

/** The text of the error that `run` rejects with. */
async function textOf(run: () => Promise<unknown>): Promise<string> {
  try {
    await run();
  } catch (error) {
    return (error as Error).message;
  }
  throw new Error("the request has succeeded");
}

const key = ["n"];
const added = (kv: library.Kv, value: unknown): Promise<unknown> =>
  kv
    .atomic()
    .mutate({ type: "sum", key, value: value as library.KvU64 })
    .commit();

test("a bigint can be added to an unsigned integer, which keeps its type", async () => {
  const kv = await opened();
  await kv.atomic().sum(key, 41n).commit();
  await added(kv, 2n);
  assert.is((await kv.get<library.KvU64>(key)).value?.value, 43n);
  await kv.atomic().sum(key, 1n).commit();
  assert.is((await kv.get<library.KvU64>(key)).value?.value, 44n);
  assert.match(await textOf(() => added(kv, -1n)), "Cannot sum KvU64 with BigInt");
  assert.match(await textOf(() => added(kv, 2n ** 64n)), "Cannot sum KvU64 with BigInt");
  kv.close();
});

test("the errors of sums have the words that programs look for", async () => {
  const kv = await opened();
  await kv.atomic().sum(key, 1n).commit();
  assert.match(await textOf(() => added(kv, 1)), "Cannot sum KvU64 with Number");
  await kv.set(key, new Uint8Array([1, 2, 3]));
  assert.match(await textOf(() => added(kv, 1n)), "unsupported value type");
  kv.close();
});

test("a check with a versionstamp of another length is rejected", async () => {
  const kv = await opened();
  const check = (versionstamp: string) => kv.atomic().check({ key, versionstamp }).set(key, 1);
  assert.match(await textOf(() => check("aa".repeat(11)).commit()), "a versionstamp has 11 bytes");
  assert.equal(await check("aa".repeat(10)).commit(), { ok: false });
  kv.close();
});

test("a key that no write could have stored is not looked up", async () => {
  const kv = await opened();
  // A key has one more byte before its content, and one behind it.
  const longest = new Uint8Array(2_046).fill(1);
  assert.is((await kv.get([longest])).value, null);
  const longer = new Uint8Array(2_049).fill(1);
  assert.match(await textOf(() => kv.get([longer])), "a key has 2051 bytes; the maximum is 2049");
  kv.close();
});

test("a name that no database can have is rejected with the form of names", async () => {
  const app = appOf(new TestStore());
  for (const name of ["a%2Fb", "caf%C3%A9", "x".repeat(65)]) {
    const answer = await app.request(`http://localhost:8001/deno/${name}`, { method: "POST" });
    assert.is(answer.status, 404);
    assert.match(await answer.text(), "a name of 1 to 64 letters, digits, hyphens, underscores");
  }
});

test.run();
