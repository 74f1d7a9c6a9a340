/** A unique index reports a duplicate only if two live keys have one value. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../../client/client.ts";
import { simulate } from "../../../../lab/simulate.ts";
import { kvErrorOf } from "../../../client/errors.ts";
import { withStore } from "../../../client/store.ts";
import { client } from "../../asker.ts";
import { TestStore } from "../../test-store.ts";

const byIdOf = (kv: Client) => kv.typed(json(), "user/").index(["id"], { unique: true });
const named = "prefix=user/&fields=id&unique=true";

/** The first build meets an overdue key, because the node of this store sweeps nothing by itself. */
async function statesAfterExpiry(overdue: string, store = new TestStore()): Promise<unknown[]> {
  const { ask } = client({}, store);
  for (const key of "ab")
    await ask("PUT", `/v1/kv/user/${key}?ttl=${key === overdue ? 1 : 60}s`, { body: '{"id":1}' });
  store.timeMs += 2_000;
  const states: unknown[] = [];
  // This store runs the due slices after each new index.
  for (const index of [named, "prefix=other/&fields=id"]) {
    await ask("PUT", `/v1/indexes?${index}`);
    const { indexes } = (await ask("GET", "/v1/indexes?prefix=user/")).json;
    states.push((indexes as { state: string }[])[0]?.state);
  }
  return states;
}

test("an overdue key blocks no build, but a live one does", async () => {
  for (const overdue of "ab") assert.equal(await statesAfterExpiry(overdue), ["building", "ready"]);
  assert.equal(await statesAfterExpiry("none"), ["blocked", "blocked"]);
});

test("under a hold, a blocked build does not claim to continue", async () => {
  const [state] = await statesAfterExpiry("a", new TestStore({ featuresOf: "2.0.0" }));
  assert.is(state, "blocked");
});

test("the leader continues a build when one of the two keys has expired", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const { kv } = lab;
    await kv.put("user/a", { id: 1 }, { ttl: "5s" });
    await kv.put("user/b", { id: 1 });
    assert.is((await kvErrorOf(byIdOf(kv).create())).code, "duplicate");
    await lab.sleep(10_000);
    assert.is((await kvErrorOf(kv.put("user/c", { id: 1 }))).duplicate?.holder, "user/b");
    assert.is((await byIdOf(kv).status())?.state, "ready");
  }));

const [one, next] = ['{"id":1234567890123456789}', '{"id":1234567890123456790}'];

test("integers that the index cannot tell apart are no duplicate", () =>
  withStore(async (kv) => {
    await byIdOf(kv).create();
    await kv.put("user/a", one);
    await kv.put("user/a", one);
    const { code, outcome, message, duplicate } = await kvErrorOf(kv.put("user/b", next));
    assert.equal([code, outcome, duplicate], ["too_large", "not_applied", undefined]);
    assert.match(message, /too large to compare.*as text/);
    await kv.put("user/c", { id: Number.MAX_SAFE_INTEGER });
    const safe = await kvErrorOf(kv.put("user/d", { id: Number.MAX_SAFE_INTEGER }));
    assert.is(safe.code, "duplicate");
  }));

test("such integers block a build with the true reason", () =>
  withStore(async (kv) => {
    await kv.put("user/a", one);
    await kv.put("user/b", next);
    const { code, message } = await kvErrorOf(byIdOf(kv).create());
    assert.is(code, "too_large");
    assert.match(message, /too large to compare.*as text/);
    assert.match((await kvErrorOf(byIdOf(kv).first())).message, /too large to compare/);
  }));

test("a query says why it takes no long text and no long integer", async () => {
  const { ask } = client();
  await ask("PUT", `/v1/indexes?${named}`);
  const find = (query: string) => ask("GET", `/v1/indexes/rows?${named}&${query}`);
  const url = JSON.stringify("a".repeat(320));
  for (const query of [`equals=[${url}]`, `start=${url}`])
    assert.match((await find(query)).text, /400.*only the first 256.*a hash/);
  for (const id of ["9007199254740993", "340282366920938463463374607431768211455"])
    assert.match((await find(`equals=[${id}]`)).text, /400.*neighbours/);
  for (const query of ["equals=[1e30]", "start=340282366920938463463374607431768211455"])
    assert.is((await find(query)).status, 200);
});

test.run();
