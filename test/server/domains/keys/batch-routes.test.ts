/** `/v1/batch` and `/v1/batch/read`: many plain writes or reads in one request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyBytesMax } from "../../../../server/state/commands/row.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { readRows } from "../../../../server/replica/requests/metered-reads.ts";
import type { Query } from "../../../../server/state/commands/command.ts";
import type { Index } from "../../../../server/raft/entry.ts";
import { client, type Answered } from "../../asker.ts";
import { exchange, requestText, serveRows, statusOfText } from "../../raw-http.ts";

const { batchOperationsMax } = defaultLimits;

type Ask = ReturnType<typeof client>["ask"];

const write = (ask: Ask, items: unknown, values = "", key?: string): Promise<Answered> =>
  ask("POST", "/v1/batch", {
    body: `${JSON.stringify(items)}\n${values}`,
    headers: key === undefined ? {} : { "idempotency-key": key },
  });

const read = (ask: Ask, keys: unknown): Promise<Answered> =>
  ask("POST", "/v1/batch/read", { body: `${JSON.stringify(keys)}\n` });

test("the writes of a batch have one revision, and their values are the bytes after the line", async () => {
  const { ask, store } = client();
  await ask("PUT", "/v1/kv/c", { body: "old" });
  const items = [
    ["put", "a", 5],
    ["put", "ä/\n", 3],
    ["put", "empty", 0],
    ["delete", "c"],
    ["delete", "nobody"],
  ];
  const written = await write(ask, items, "hello\n\u00e9");
  assert.equal([written.status, written.text], [200, "[[3],[3],[3],[3,1],[3,0]]\n"]);
  assert.is(written.headers.get("content-type"), "application/vnd.kv.batch");
  const values = [...store.rows.values()].map(({ key, value }) => [
    key,
    String(Buffer.from(value)),
  ]);
  assert.equal(values, [
    ["a", "hello"],
    ["ä/\n", "\n\u00e9"],
    ["empty", ""],
  ]);
  assert.is(store.writes, 2);
});

test("a batch of reads has each row with its revisions, type and time, in the order of the keys", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/b", { body: "1", headers: { "content-type": "text/plain" } });
  await ask("PUT", "/v1/kv/b", { body: "yes", headers: { "content-type": "text/plain" } });
  await write(
    ask,
    [
      ["put", "a", 5],
      ["put", "c", 4],
    ],
    "hellosoon",
  );
  await ask("POST", "/v1/kv/c?op=touch&ttl=5s");
  const found = await read(ask, ["b", "nobody", "a", "c"]);
  const line = '[[3,2,3,"text/plain"],null,[4,0,5],[4,0,4,null,5000]]';
  assert.equal([found.status, found.text], [200, `${line}\nyeshellosoon`]);
  assert.is(found.headers.get("content-type"), "application/vnd.kv.batch");
});

test("a repeated batch is executed once, and another one under its key is refused", async () => {
  const { ask } = client();
  const first = await write(
    ask,
    [
      ["put", "a", 3],
      ["delete", "b"],
    ],
    "one",
    "r",
  );
  await ask("PUT", "/v1/kv/a", { body: "two" });
  const again = await write(
    ask,
    [
      ["put", "a", 3],
      ["delete", "b"],
    ],
    "one",
    "r",
  );
  assert.equal([again.status, again.text], [first.status, first.text]);
  assert.is((await ask("GET", "/v1/kv/a")).text, "two");
  const other = await write(
    ask,
    [
      ["put", "a", 3],
      ["delete", "b"],
    ],
    "six",
    "r",
  );
  assert.equal([other.status, other.json["code"]], [422, "idempotency_mismatch"]);
});

const many = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);
const long = "x".repeat(keyBytesMax + 1);

test("a malformed batch of writes changes nothing, and its answer names the item", async () => {
  const { ask, store } = client();
  const puts = (count: number): unknown[] => many(count).map((key) => ["put", key, 0]);
  const wrong: readonly (readonly [body: string, field: string, status?: number])[] = [
    ["", "body"],
    ['[["put","a",1]]', "body"],
    ["\n", "body"],
    ["{}\n", "body"],
    ["[]\n", "body"],
    ['[["put","a",1]\n]\nv', "body"],
    ['[["put","a",1]]\n', "body"],
    ['[["put","a",1]]\nvv', "body"],
    ['[["put","a",9007199254740991],["put","b",9007199254740991]]\nv', "body"],
    ['[["put","a",-1],["put","b",2]]\nv', "[0]"],
    ['[["put","a",1.5]]\nv', "[0]"],
    ['[["put","a","1"]]\nv', "[0]"],
    ['[["put","a"]]\nv', "[0]"],
    ['[["put","a",1,60]]\nv', "[0]"],
    ['[["delete","a",0]]\n', "[0]"],
    ['[["delete","a"],["get","b"]]\n', "[1]"],
    ['[["delete","a"],"b"]\n', "[1]"],
    ['[["delete","a"],null]\n', "[1]"],
    ['[["put","a",1],["delete","a"]]\nv', "[1]"],
    ['[["delete",""]]\n', "[0]"],
    ['[["delete",7]]\n', "[0]"],
    ['[["delete","a\\u0000"]]\n', "[0]"],
    ['[["delete","\\ud800"]]\n', "[0]"],
    [`[["delete","a"],["delete","${long}"]]\n`, "[1]", 414],
    [`${JSON.stringify(puts(batchOperationsMax + 1))}\n`, "body", 413],
  ];
  for (const [body, field, status = 400] of wrong) {
    const { status: found, json } = await ask("POST", "/v1/batch", { body });
    const what = `${body.slice(0, 80)}: ${String(json["detail"])}`;
    assert.equal([found, json["field"], json["outcome"]], [status, field, "not_applied"], what);
  }
  assert.is(store.writes, 0);
  assert.is((await write(ask, puts(batchOperationsMax))).status, 200);
  assert.is(store.rows.size, batchOperationsMax);
});

test("a malformed batch of reads is refused, without an outcome", async () => {
  const { ask } = client();
  const wrong: readonly (readonly [keys: unknown, field: string, status?: number])[] = [
    ["a", "body"],
    [[], "body"],
    [["a", "a"], "[1]"],
    [["a", ["b"]], "[1]"],
    [["a\0"], "[0]"],
    [[long], "[0]", 414],
    [many(batchOperationsMax + 1), "body", 413],
  ];
  for (const [keys, field, status = 400] of wrong) {
    const { status: found, json } = await read(ask, keys);
    const what = JSON.stringify(keys).slice(0, 80);
    assert.equal([found, json["field"], json["outcome"]], [status, field, undefined], what);
  }
  const value = await ask("POST", "/v1/batch/read", { body: '["a"]\nv' });
  assert.equal([value.status, value.json["field"]], [400, "body"]);
  assert.is((await read(ask, many(batchOperationsMax))).status, 200);
  // A key of the longest length, in which each character has three bytes.
  assert.is((await read(ask, ["€".repeat(Math.floor(keyBytesMax / 3))])).status, 200);
  assert.is((await read(ask, ["x".repeat(keyBytesMax)])).status, 200);
});

test("the path takes no parameters and no other method", async () => {
  const { ask } = client();
  for (const path of ["/v1/batch", "/v1/batch/read"]) {
    const got = await ask("GET", path);
    assert.equal([got.status, got.headers.get("allow")], [405, "POST"]);
    const { status, json } = await ask("POST", `${path}?ttl=5s`, { body: '["a"]\n' });
    assert.equal([status, json["field"]], [400, "ttl"]);
  }
});

test("a failure of the store concerns the whole batch", async () => {
  const { ask, store } = client();
  store.failure = { ok: false, code: "timeout", detail: "late", outcome: "unknown" };
  const { status, json } = await write(ask, [["delete", "a"]]);
  assert.equal([status, json["code"], json["outcome"]], [504, "timeout", "unknown"]);
  store.failure = { ok: false, code: "no_leader", detail: "nobody" };
  const found = await read(ask, ["a"]);
  assert.equal([found.status, found.json["outcome"]], [503, undefined]);
});

/** Reads keys whose values have a length each, with room for 10 bytes. Returns the lengths that were read. */
function readLengths(lengths: readonly number[]): (number | undefined)[] {
  const revision = 1 as Index;
  const found = readRows(lengths.map(String), look, 10);
  function look(query: Query) {
    const key = query.type === "get" ? query.key : "";
    const value = new Uint8Array(Number(key));
    const row = { key, value, contentType: null, revision, createRevision: revision };
    return { ok: true, answer: { type: "get", row } } as const;
  }
  assert.ok(found.ok);
  return found.rows.map((row) => row?.value.byteLength);
}

test("a batch of reads ends before the row that has no room, but has one row at least", async () => {
  assert.equal(readLengths([4, 6, 0]), [4, 6, 0]);
  assert.equal(readLengths([4, 7, 1]), [4]);
  assert.equal(readLengths([11, 0]), [11]);
  const { ask, store } = client();
  await write(
    ask,
    [
      ["put", "a", 1],
      ["put", "b", 1],
    ],
    "vw",
  );
  const all = store.getMany.bind(store);
  store.getMany = (keys) => all(keys.slice(0, 1));
  assert.is((await read(ask, ["a", "b", "c"])).text, "[[2,0,1],0,0]\nv");
});

test("a listener answers batches as the application does, and takes 1 MiB", async () => {
  const { store, port, listener } = await serveRows();
  const post = (path: string, body: string): Promise<string> =>
    exchange(port, requestText("POST", path, "Connection: close\r\n", body));
  const written = await post("/v1/batch", '[["put","a",5]]\nhello');
  assert.match(written, /^HTTP\/1.1 200 .*\r\n\r\n\[\[2\]\]\n$/s);
  assert.match(
    await post("/v1/batch/read", '["a"]\n'),
    /^HTTP\/1.1 200 .*\r\n\r\n\[\[2,0,5\]\]\nhello$/s,
  );
  assert.match(await post("/v1/batch/read", "[]\n"), /^HTTP\/1.1 400 /);
  const line = '[["put","b",1048560]]\n';
  const fits = await post("/v1/batch", line.replace("1048560", "1048554") + "v".repeat(1_048_554));
  assert.is(statusOfText(fits), 200);
  const tooLarge = await post("/v1/batch", line + "v".repeat(1_048_560));
  assert.is(statusOfText(tooLarge), 413);
  assert.match(tooLarge, /"outcome":"not_applied","field":"body"/);
  assert.is(store.rows.size, 2);
  await listener.close(0);
});

test.run();
