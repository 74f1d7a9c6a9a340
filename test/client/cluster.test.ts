/** What operators ask through the client, and requests that have no method of their own. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, lines, problem, written } from "./fake-server.ts";
import { withStore } from "./store.ts";

const addresses = { raft: "10.0.0.4:7001", http: "10.0.0.4:8001" };

test("status, members, their changes, leadership and compaction reach the node", () =>
  withStore(async ({ cluster }, store) => {
    assert.is((await cluster.status()).role, "leader");
    const listed = await store.members();
    assert.ok(listed.ok);
    const { members, revision } = listed;
    assert.equal(await cluster.members(), { members, revision });
    await cluster.add({ id: 4, ...addresses });
    await cluster.promote(4);
    await cluster.setAddresses(4, addresses);
    await cluster.replace(4, addresses);
    assert.is((await cluster.remove(4, { revision: 7 })).revision, revision);
    assert.is(store.changes.at(-1)?.revision, 7);
    const kinds = store.changes.map(({ change }) => change.kind);
    assert.equal(kinds, ["add", "promote", "update", "replace", "remove"]);
    await cluster.transferLeadership(1);
    for (const key of "abcde") store.set(key, new Uint8Array());
    assert.is((await cluster.compact(5)).revision, 5);
  }));

test("a change of the members names the list that it is based on, and no idempotency key", async () => {
  const { kv, asked } = fakeClient(() => new Response('{"members":[],"revision":8}'));
  await kv.cluster.remove(4, { revision: 7 });
  await kv.cluster.remove(4);
  const sent = asked.filter(({ path }) => path !== "/livez").map(({ headers }) => headers);
  assert.equal(
    sent.map((headers) => headers.get("if-match")),
    ['"7"', "*"],
  );
  assert.ok(sent.every((headers) => !headers.has("idempotency-key")));
});

test("a change that may have been executed is not sent again", async () => {
  const { kv, asked } = fakeClient(({ path }) =>
    path === "/livez" ? written(1) : Promise.reject(new TypeError("the connection was reset")),
  );
  const error = await kvErrorOf(kv.cluster.add({ id: 4, ...addresses }));
  assert.is(error.outcome, "unknown");
  assert.is(asked.filter(({ path }) => path === "/v1/members").length, 1);
  assert.is((await kvErrorOf(kv.cluster.remove(0))).field, "id");
});

test("a change goes to a node that answers, although the first one is frozen", async () => {
  const { kv, asked } = fakeClient(({ origin }) =>
    origin === "http://one:1" ? new Promise(() => {}) : new Response('{"members":[],"revision":8}'),
  );
  await kv.cluster.promote(4);
  const changes = asked.filter(({ path }) => path === "/v1/members/4/promote");
  assert.equal(
    changes.map(({ origin }) => origin),
    ["http://two:2"],
  );
});

test("a backup is a stream, from the first node that can make one", async () => {
  const { kv } = fakeClient(({ path, origin }) => {
    if (path === "/livez") return written(1);
    return origin === "http://one:1" ? problem(503, "no_leader") : new Response("SQLite");
  });
  assert.is(await new Response(await kv.cluster.backup()).text(), "SQLite");
});

test("a transaction whose result is too large to be remembered is sent without a key", async () => {
  const { kv, asked } = fakeClient(({ headers }) =>
    headers.has("idempotency-key")
      ? problem(413, "too_large", { outcome: "not_applied" })
      : new Response('{"succeeded":true,"results":[{"rows":[]},{"deleted":0}],"revision":7}'),
  );
  const writes = kv.txn().do({ op: "range" }, { op: "delete", key: "k" });
  assert.is((await writes.commit()).succeeded, true);
  assert.is(asked.length, 2);
  assert.is((await kvErrorOf(kv.txn().commit({ idempotencyKey: "mine" }))).code, "too_large");
  assert.is((await kvErrorOf(kv.put("k", "v"))).code, "too_large");
  assert.is(asked.length, 4);
});

test("a transaction that only reads has no key, and is sent again after a lost answer", async () => {
  let isFirst = true;
  const { kv, asked } = fakeClient(() => {
    if (!isFirst) return new Response('{"succeeded":true,"results":[null],"revision":7}');
    isFirst = false;
    throw new TypeError("the connection broke");
  });
  await kv.txn().when({ key: "a", exists: true }).do({ op: "get", key: "a" }).commit();
  assert.equal(
    asked.map(({ headers }) => headers.has("idempotency-key")),
    [false, false],
  );
});

test("any request can be sent, and any stream be followed", async () => {
  const { kv, asked } = fakeClient(({ path }) =>
    path.endsWith("watch") ? lines({ type: "progress", revision: 4 }) : written(7),
  );
  const request = { method: "POST", path: "/v1/new", body: "x" } as const;
  assert.is((await kv.request(request, { idempotencyKey: false })).status, 200);
  assert.equal([asked[0]?.body, asked[0]?.headers.has("idempotency-key")], ["x", false]);
  const reader = { path: () => "/v1/new?watch", read: (json: object) => json };
  for await (const batch of kv.follow(reader)) {
    assert.equal(batch, [{ type: "progress", revision: 4 }]);
    break;
  }
});

test.run();
