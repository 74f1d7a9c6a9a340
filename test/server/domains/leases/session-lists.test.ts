/** Lists of locks, elections and leases, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { closedSentinel, tokenQueue } from "../../../../server/api/access/token-table.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { StoreSessionLists } from "../../../../server/domains/leases/session-lists.ts";
import { asJson, client } from "../../asker.ts";

function scene() {
  const { store, ask } = client();
  const take = async (path: string, body: object = { ttl: "10s" }) =>
    (await ask("POST", path, asJson(body))).json;
  return { store, ask, take };
}

test("locks are listed in the order of their names, with their holder and who waits", async () => {
  const { ask, take } = scene();
  const second = await take("/v1/locks/deploy%2Fweb");
  const first = await take("/v1/locks/deploy%2Fapi");
  await take("/v1/elections/deploy", { ttl: "10s" });
  // The node keeps this request until the lock is free.
  void take("/v1/locks/deploy%2Fweb", { ttl: "10s", wait: "1m" });
  const { status, json } = await ask("GET", "/v1/locks");
  assert.is(status, 200);
  assert.equal(json["locks"], [
    { name: "deploy/api", token: first["token"], lease: first["lease"], waiting: 0 },
    { name: "deploy/web", token: second["token"], lease: second["lease"], waiting: 1 },
  ]);
});

test("elections have the value of their leader", async () => {
  const { ask, take } = scene();
  const { token, lease } = await take("/v1/elections/api", { ttl: "10s", value: "10.0.0.7" });
  const { json } = await ask("GET", "/v1/elections");
  assert.equal(json["elections"], [{ name: "api", token, lease, waiting: 0, value: "10.0.0.7" }]);
});

test("a list of names begins with the prefix, and continues after the cursor", async () => {
  const { ask, take } = scene();
  for (const name of ["a", "app1", "app2", "app3", "b"]) await take(`/v1/locks/${name}`);
  const names = async (query: string): Promise<[string[], unknown]> => {
    const { json } = await ask("GET", `/v1/locks?prefix=app&limit=2${query}`);
    const locks = json["locks"] as { name: string }[];
    return [locks.map(({ name }) => name), json["cursor"]];
  };
  const [page, cursor] = await names("");
  assert.equal(page, ["app1", "app2"]);
  assert.equal(await names(`&cursor=${String(cursor)}`), [["app3"], undefined]);
  assert.is((await ask("GET", "/v1/locks?cursor=%21")).status, 400);
});

test("leases are listed with the time that is left and the number of keys, page by page", async () => {
  const { ask, take } = scene();
  const ids = [await take("/v1/leases"), await take("/v1/leases")].map(({ id }) => id);
  for (const key of ["a", "b"])
    await ask("PUT", `/v1/kv/${key}?lease=${String(ids[0])}`, { body: "1" });
  // A place in a queue is not a key.
  await take("/v1/locks/deploy", { lease: ids[0] });
  const { json } = await ask("GET", "/v1/leases?limit=1");
  const places = [{ kind: "lock", name: "deploy", token: 6 }];
  assert.equal(json["leases"], [
    { id: ids[0], ttlMs: 10_000, remainingMs: 10_000, keys: 2, places },
  ]);
  const next = await ask("GET", `/v1/leases?cursor=${String(json["cursor"])}`);
  assert.equal(next.json["leases"], [{ id: ids[1], ttlMs: 10_000, remainingMs: 10_000, keys: 0 }]);
  assert.is(next.json["cursor"], undefined);
});

test("the lease of an access token names it, and the sentinel of a closed cluster is no lease", async () => {
  const { store } = scene();
  for (const id of [closedSentinel, "1383b295e8c3"]) {
    const place = {
      op: "join",
      key: tokenQueue(id),
      value: new Uint8Array(),
      lease: null,
    } as const;
    await store.transact(transactionOf([], { ...place, ttlMs: 5_000, waits: false }));
  }
  const lists = new StoreSessionLists(store, (lease) => store.leaseContent(lease));
  const answer = await lists.leases({ after: null, limit: 10 });
  assert.ok(answer.ok);
  assert.equal(answer.leases, [
    { id: 3, ttlMs: 5_000, remainingMs: 5_000, keys: 0, accessToken: "1383b295e8c3" },
  ]);
});

test("a lease names its owner, and at most ten of its places", async () => {
  const { store } = scene();
  const join = (key: string, lease: number | null) => {
    const place = { op: "join", key, value: new Uint8Array(), ttlMs: 5_000, waits: true } as const;
    return store.transact(transactionOf([], { ...place, lease }));
  };
  const granted = await join("owner/worker", null);
  assert.ok(granted.ok);
  const id = granted.revision;
  await join("election/a/b", id);
  for (let at = 0; at < 10; at++) await join(`lock/${at}`, id);
  const lists = new StoreSessionLists(store, (lease) => store.leaseContent(lease));
  const answer = await lists.leases({ after: null, limit: 10 });
  assert.ok(answer.ok);
  const [{ owner, places = [], keys } = {}] = answer.leases;
  assert.equal([owner, places.length, keys], ["worker", 10, 0]);
  assert.equal(places[0], { kind: "election", name: "a/b", token: id + 1 });
});

test("without any, the lists are empty", async () => {
  const { ask } = scene();
  assert.equal((await ask("GET", "/v1/locks")).json["locks"], []);
  assert.equal((await ask("GET", "/v1/elections")).json["elections"], []);
  assert.equal((await ask("GET", "/v1/leases")).json["leases"], []);
});

test.run();
