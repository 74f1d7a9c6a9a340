/** `/v1/batch/requests`: small writes with idempotency keys of their own in one request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { client } from "../../asker.ts";

const post = (ask: ReturnType<typeof client>["ask"], items: unknown, bodies = "") =>
  ask("POST", "/v1/batch/requests", { body: `${JSON.stringify(items)}\n${bodies}` });

const once = (key: unknown) => ({ "Idempotency-Key": key });
const count = ["POST", "/v1/kv/n?op=incr", 0, once("count")];

test("each item gets the body that its request gets alone, and is executed once", async () => {
  const { ask } = client();
  const items = [
    ["PUT", "/v1/kv/a?ttl=30s", 5, once("put")],
    count,
    ["DELETE", "/v1/kv/c", 0, { ...once("delete"), "if-match": "*" }],
    ["PUT", "/v1/kv/a?ttl=never", 0, once("wrong")],
    ["DELETE", "/v1/kv/a/:", 0, once("folder")],
  ];
  const { text } = await post(ask, items, "hello");
  const [put, counted, ...failed] = JSON.parse(text) as Record<string, unknown>[];
  assert.equal(put, { key: "a", revision: 2 });
  assert.equal(
    failed.map(({ status, field, outcome }) => [status, field, outcome].join(" ")),
    ["412 if-match not_applied", "400 ttl not_applied", "400 key not_applied"],
  );
  const alone = await ask("POST", "/v1/kv/n?op=incr", { headers: { "idempotency-key": "count" } });
  assert.equal([alone.json, alone.json["value"]], [counted, 1]);
  assert.is((await post(ask, items, "hello")).text, text);
});

test("if one item finds no leader, the batch fails, and is unknown if another one was executed", async () => {
  const { ask, store } = client();
  store.delete = async () => ({ ok: false, code: "no_leader", detail: "", outcome: "not_applied" });
  const remove = ["DELETE", "/v1/kv/a", 0, once("delete")];
  for (const [items, outcome] of [
    [[remove], "not_applied"],
    [[count, remove], "unknown"],
  ] as const) {
    const { status, json } = await post(ask, items);
    assert.equal([status, json["outcome"]], [503, outcome]);
  }
});

test("an item that a batch may not have rejects the whole batch, and the answer names it", async () => {
  const { ask, store } = client();
  const reading = '{"then":[{"op":"get","key":"a"}]}';
  const json = { ...once("k"), "Content-Type": "application/json" };
  const wrong: readonly (readonly [item: unknown, field: string, body?: string])[] = [
    [null, "[1]"],
    [["PUT", "/v1/kv/a", 0], "[1]"],
    [["PUT", "/v1/kv/a", -1, once("k")], "[1]"],
    [["PUT", "/v1/kv/a", 1, once("k")], "body"],
    [["PUT", "/v1/kv/a", 0, null], "[1][3]"],
    [["PUT", "/v1/kv/a", 0, {}], "[1][3]"],
    [["PUT", "/v1/kv/a", 0, once("k 1 ")], "[1][3]"],
    [["PUT", "/v1/kv/a", 0, once(7)], "[1][3]"],
    [["PUT", "/v1/kv/a", 0, { ...once("k"), "X-TTL": "1" }], "[1][3]"],
    [["GET", "/v1/kv/a", 0, once("k")], "[1]"],
    [["POST", "/v1/kv/a?op=getdel", 0, once("k")], "[1]"],
    [["DELETE", "/v1/kv?prefix=a", 0, once("k")], "[1]"],
    [["POST", "/v1/batch/requests", 0, once("k")], "[1]"],
    [["POST", "/v1/txn", reading.length, json], "[1]", reading],
  ];
  for (const [item, field, body] of wrong) {
    const answer = await post(ask, [count, item], body);
    const found = [answer.status, answer.json["field"], answer.json["outcome"]];
    assert.equal(found, [400, field, "not_applied"], JSON.stringify(item));
  }
  const body = `${JSON.stringify([count])}\n`;
  const headers = { "idempotency-key": "all" };
  const { status, json: refusal } = await ask("POST", "/v1/batch/requests", { body, headers });
  assert.equal([status, refusal["field"], store.writes], [400, "idempotency-key", 0]);
});

test.run();
