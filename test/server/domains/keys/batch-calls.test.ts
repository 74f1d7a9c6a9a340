/** `/v1/batch/calls`: small writes of any kind in one request. `/v1/batch/queries`: transactions that only read. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { client } from "../../asker.ts";

const post = (ask: ReturnType<typeof client>["ask"], items: unknown, values = "", key = "") =>
  ask("POST", "/v1/batch/calls", {
    body: `${JSON.stringify(items)}\n${values}`,
    headers: key === "" ? {} : { "idempotency-key": key },
  });

test("each call has its own result or failure, and a repeated request gets the same ones", async () => {
  const { ask, store } = client();
  const items = [
    ["put", "a", 5, { ttl: "30s", contentType: "text/plain" }],
    ["incr", "n"],
    ["incr", "n", { by: "9007199254740992" }],
    ["delete", "c", { ifMatch: 7 }],
    ["put", "a", 2, { ifNoneMatch: "*" }],
    ["txn", { if: [{ key: "b", exists: false }], then: [{ op: "put", key: "b", value: "v" }] }],
    ["delete", "b"],
  ];
  const { status, text } = await post(ask, items, "hellono", "r");
  const brief = (JSON.parse(text) as Record<string, unknown>[]).map((item) =>
    Array.isArray(item) ? item : [item["status"], item["field"], item["revision"], item["outcome"]],
  );
  assert.is(status, 200);
  assert.equal(brief, [
    [2],
    [2, 1],
    [3, "9007199254740993"],
    [412, "if-match", undefined, "not_applied"],
    [412, "if-none-match", 2, "not_applied"],
    [2, true, [{ revision: 2 }]],
    [3, 1],
  ]);
  const { contentType, expiresMs } = store.rows.get("a") ?? {};
  assert.equal([contentType, expiresMs], ["text/plain", 30_000]);
  assert.is((await post(ask, items, "hellono", "r")).text, text);
  const other = await post(ask, items, "HELLOno", "r");
  assert.equal([other.status, other.json["outcome"]], [422, "not_applied"]);
});

test("an empty batch writes nothing", async () => {
  const { ask, store } = client();
  const { status, text } = await post(ask, []);
  assert.equal([status, text, store.writes], [200, "[]\n", 0]);
});

test("a malformed call rejects the whole batch, and the answer names it", async () => {
  const { ask, store } = client();
  const wrong: readonly (readonly [item: unknown, field: string])[] = [
    [["get", "a"], "[1]"],
    [["put", "a"], "[1]"],
    [["put", "", 0], "[1]"],
    [["put", "a", 1], "body"],
    [["put", "a", 0, null], "[1]"],
    [["put", "a", 0, {}, {}], "[1]"],
    [["put", "a", 0, { ttl: 0 }], "[1].ttl"],
    [["put", "a", 0, { ttl: 1, lease: 1 }], "[1].lease"],
    [["put", "a", 0, { ifMatch: null }], "[1].ifMatch"],
    [["put", "a", 0, { ifmatch: 1 }], "[1].ifmatch"],
    [["delete", "a", { ttl: 1 }], "[1].ttl"],
    [["incr", "a", { by: 0.5 }], "[1].by"],
    [["incr", "a", { min: 1, max: 0 }], "[1].max"],
    [["txn", { then: [{ op: "put" }] }], "[1].then[0].key"],
    [["txn", { then: [{ op: "deleteRange", prefix: "a" }] }], "[1]"],
  ];
  for (const [item, field] of wrong) {
    const { status, json } = await post(ask, [["incr", "n"], item]);
    const found = [status, json["field"], json["outcome"]];
    assert.equal(found, [400, field, "not_applied"], JSON.stringify(item));
  }
  assert.is(store.writes, 0);
});

test("a batch of queries has only transactions that read, and writes nothing", async () => {
  const { ask, store } = client();
  const query = (...items: unknown[]) =>
    ask("POST", "/v1/batch/queries", { body: `${JSON.stringify(items)}\n` });
  const get = ["txn", { if: [{ key: "a", exists: true }], else: [{ op: "get", key: "a" }] }];
  assert.is((await query(get, get)).text, "[[1,false,[null]],[1,false,[null]]]\n");
  for (const item of [
    ["incr", "a"],
    ["txn", { else: [{ op: "delete", key: "a" }] }],
    ["txn", { then: [{ op: "range", prefix: "a" }] }],
    ["txn", {}],
  ]) {
    const { status, json } = await query(get, item);
    assert.equal([status, json["field"], json["outcome"]], [400, "[1]", undefined]);
  }
  assert.is(store.writes, 0);
});

test.run();
