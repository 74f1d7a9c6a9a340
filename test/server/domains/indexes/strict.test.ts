/** Unique indexes and indexes of arrays over HTTP, on a lone replica. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { AskedCall } from "../../../../server/domains/objects/store/object-port.ts";
import type { Duplicate } from "../../../../server/store/failure.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { client, type Answered } from "../../asker.ts";
import { TestStore } from "../../test-store.ts";
import { portsFor } from "../../../../server/api/access/domain-ports.ts";

const byEmail = "prefix=user/&fields=email&unique=true";
const byTag = "prefix=user/&fields=tags[],n";

const scene = (...indexes: string[]) => sceneOn(new TestStore(), indexes);
const heldScene = (...indexes: string[]) =>
  sceneOn(new TestStore({ featuresOf: "2.0.0" }), indexes);

async function sceneOn(store: TestStore, indexes: readonly string[]) {
  const { ask } = client({}, store);
  const create = (named: string, init?: RequestInit) => ask("PUT", `/v1/indexes?${named}`, init);
  for (const named of indexes) assert.is((await create(named)).status, 200);
  const put = (key: string, value: unknown, init?: RequestInit) =>
    ask("PUT", `/v1/kv/${key}`, { body: JSON.stringify(value), ...init });
  const find = (named: string, equals: unknown[], more = "") =>
    ask(
      "GET",
      `/v1/indexes/rows?${named}&equals=${encodeURIComponent(JSON.stringify(equals))}${more}`,
    );
  const txn = (then: object[], init?: RequestInit) =>
    ask("POST", "/v1/txn", {
      body: JSON.stringify({ then }),
      headers: { "content-type": "application/json", ...(init?.headers as object) },
    });
  const status = async () =>
    ((await ask("GET", "/v1/indexes")).json["indexes"] as Record<string, unknown>[])[0] ?? {};
  const holding = async (rights: Rights, name = "app") => {
    const made = await store.tokens.create({ name, rights });
    assert.ok(made.ok);
    return { headers: { authorization: `Bearer ${made.text}` } };
  };
  return { ask, store, create, put, find, txn, status, holding };
}

const putOf = (key: string, value: unknown) => ({ op: "put", key, value: JSON.stringify(value) });
const keysIn = ({ json }: Answered) => (json["rows"] as { key: string }[]).map(({ key }) => key);
const holderIn = ({ json }: Answered) => (json["duplicate"] as Duplicate | undefined)?.holder;
const codeOf = ({ json }: Answered) => json["code"] ?? "ok";

/** The body of a batch of puts. */
function batchOf(puts: Record<string, unknown>): string {
  const texts = Object.values(puts).map((value) => JSON.stringify(value));
  const items = Object.keys(puts).map((key, at) => ["put", key, texts[at]?.length]);
  return `${JSON.stringify(items)}\n${texts.join("")}`;
}

test("a second key with a value is rejected, and the message has neither holder nor value", async () => {
  const { ask, put, find } = await scene(byEmail);
  await put("user/ada", { email: "a@x" });
  const { status, json } = await put("user/7", { email: "a@x" });
  assert.equal([status, json["code"], json["outcome"]], [409, "duplicate", "not_applied"]);
  assert.equal(json["duplicate"], {
    prefix: "user/",
    fields: ["email"],
    key: "user/7",
    values: ["a@x"],
    holder: "user/ada",
  });
  assert.match(String(json["detail"]), '"user/" email');
  assert.not.match(String(json["detail"]), /ada|a@x/);
  assert.is((await ask("GET", "/v1/kv/user/7")).status, 404);
  assert.is(codeOf(await put("user/ada", { email: "a@x", n: 1 })), "ok");
  assert.is(codeOf(await put("other/7", { email: "a@x" })), "ok");
  assert.equal(keysIn(await find(byEmail, ["a@x"])), ["user/ada"]);
  assert.is((await find("prefix=user/&fields=email", ["a@x"])).status, 404);
});

test("only equal values collide, and null never does", async () => {
  const { put } = await scene(byEmail);
  const long = "😀".repeat(300);
  const values = [7, "7", "A", "a", true, "\ud800", "\ud801", "\ufffd", `${long}a`, `${long}b`];
  for (const [at, email] of [...values, null, null, undefined, undefined].entries())
    assert.is(codeOf(await put(`user/${at}`, { email })), "ok", `${at}`);
  for (const [at, email] of values.entries())
    assert.is(holderIn(await put("user/x", { email })), `user/${at}`);
  const { json } = await put("user/x", { email: `${long}a` });
  assert.equal((json["duplicate"] as Duplicate).values, ["😀".repeat(256)]);
});

test("a transaction is checked by its final state", async () => {
  const { ask, put, txn } = await scene(byEmail);
  await put("user/a", { email: 1 });
  await put("user/b", { email: 2 });
  assert.is(
    codeOf(await txn([putOf("user/a", { email: 2 }), putOf("user/b", { email: 1 })])),
    "ok",
  );
  assert.is(
    codeOf(await txn([putOf("user/c", { email: 1 }), { op: "delete", key: "user/b" }])),
    "ok",
  );
  const twice = await txn([
    putOf("log", 1),
    putOf("user/d", { email: 3 }),
    putOf("user/e", { email: 3 }),
  ]);
  assert.match(twice.text, /"duplicate".*operation 3: .*"holder":"user\/d"/);
  assert.is((await ask("GET", "/v1/kv/log")).status, 404);
  // The deleted key has kept its entry.
  assert.is(holderIn(await put("user/b", { email: 1 })), "user/c");
});

test("an append that completes a duplicate is rejected", async () => {
  const { ask, put } = await scene(byEmail);
  await put("user/a", { email: 1 });
  const append = (body: string) => ask("POST", "/v1/kv/user/b?op=append", { body });
  assert.is(codeOf(await append('{"email":')), "ok");
  assert.is(holderIn(await append("1}")), "user/a");
  assert.is(codeOf(await append("2}")), "ok");
});

test("a deleted key holds nothing, and a value keeps no dead entries", async () => {
  const { ask, put, status } = await scene(byEmail);
  for (let at = 0; at < 5; at++) {
    assert.is(codeOf(await put(`user/${at}`, { email: 1 })), "ok");
    await ask("DELETE", `/v1/kv/user/${at}`);
  }
  assert.is((await status())["entries"], 1);
});

test("a duplicate fails only its own call, but a whole plain batch", async () => {
  const { ask } = await scene(byEmail);
  const body = batchOf({ "user/a": { email: 1 }, "user/b": { email: 1 }, "user/c": { email: 2 } });
  assert.is(codeOf(await ask("POST", "/v1/batch", { body })), "duplicate");
  assert.is((await ask("GET", "/v1/kv/user/c")).status, 404);
  const { text } = await ask("POST", "/v1/batch/calls", { body });
  const items = JSON.parse(text) as { duplicate?: Duplicate }[];
  assert.equal(
    items.map((each) => Array.isArray(each) || each.duplicate?.holder),
    [true, "user/a", true],
  );
});

test("no route shows a holder that the token may not read, not even from a stored result", async () => {
  const { ask, put, txn, holding } = await scene(byEmail);
  await put("user/secret", { email: 1 });
  // Tokens of one name share their idempotency keys.
  const [wide, narrow] = [
    await holding({ write: ["user/"] }),
    await holding({ write: ["user/7"] }),
  ];
  const [value, body] = [{ email: 1 }, batchOf({ "user/7": { email: 1 } })];
  const routes: ((init: RequestInit) => Promise<Answered>)[] = [
    (init) => put("user/7", value, init),
    (init) => put("user/7?ttl=60", value, init),
    (init) => ask("POST", "/v1/kv/user/7?op=append", { body: JSON.stringify(value), ...init }),
    (init) => txn([putOf("user/7", value)], init),
    (init) => ask("POST", "/v1/batch", { body, ...init }),
    (init) => ask("POST", "/v1/batch/calls", { body, ...init }),
  ];
  for (const [at, route] of routes.entries()) {
    for (const key of [{}, { "idempotency-key": `k${at}` }]) {
      const textFor = async ({ headers }: typeof wide) =>
        (await route({ headers: { ...headers, ...key } })).text;
      assert.match(await textFor(wide), '"values":[1],"holder":"user/secret"}');
      const text = await textFor(narrow);
      assert.match(text, '"values":[1]}');
      assert.not.match(text, "secret");
    }
  }
});

test("the call of an object shows only the keys that its token may read", async () => {
  const duplicate = {
    prefix: "user/",
    fields: ["email"],
    key: "user/7",
    values: [1],
    holder: "user/secret",
  };
  const failure = { ok: false, code: "duplicate", detail: "user/7", duplicate } as const;
  const shownTo = async (prefix: string) => {
    const { objects } = portsFor({ objects: { call: async () => failure } } as never, {
      ended: new AbortController().signal,
      failure,
      token: { name: "app", rights: { write: [prefix] } },
    });
    return JSON.stringify(await objects.call({} as AskedCall)).match(/user\/\w+/g);
  };
  assert.equal(await shownTo("user/"), ["user/7", "user/7", "user/secret"]);
  assert.equal(await shownTo("user/7"), ["user/7", "user/7"]);
  assert.is(await shownTo("cart/"), null);
});

test("a build stops at each duplicate, which blocks no write, and continues at the next create", async () => {
  const { create, put, find, status, holding } = await scene();
  for (const [key, email] of Object.entries({ a: 1, b: 1, c: 2, d: 2, e: 3 }))
    await put(`user/${key}`, { email });
  await create(byEmail);
  const blocked = { key: "user/b", holder: "user/a" };
  assert.equal(await status(), {
    prefix: "user/",
    fields: ["email"],
    flat: false,
    unique: true,
    state: "blocked",
    entries: 1,
    skipped: 0,
    blocked,
  });
  assert.match(
    (await find(byEmail, [1])).text,
    /409.*blocked \(user\/b has the same value as user\/a\)/,
  );
  assert.is(codeOf(await put("user/b", { email: 1, n: 1 })), "ok");
  assert.is(holderIn(await put("user/0", { email: 1 })), "user/a");
  await put("user/b", { email: 4 });
  await create(byEmail);
  assert.equal((await status())["blocked"], { key: "user/d", holder: "user/c" });
  await put("user/c", { email: 5 });
  const [admin, reader] = [
    await holding({ admin: true }, "root"),
    await holding({ read: ["user/"] }),
  ];
  assert.is((await create(byEmail, reader)).json["state"], "blocked");
  await create(byEmail, admin);
  const { state, entries } = (await create(byEmail, reader)).json;
  assert.equal([state, entries], ["ready", 5]);
});

test("an index of an array finds each key once by an element, with pages and counts", async () => {
  const bySku = "prefix=user/&fields=orders[].sku";
  const { put, find } = await scene(byTag, bySku);
  await put("user/a", { tags: ["vip", "new", "vip", null, ["x"]], n: 3, orders: [{ sku: 1 }, 2] });
  await put("user/b", { tags: "vip", n: 1, orders: { sku: 1 } });
  await put("user/c", { tags: [], n: 2 });
  const first = await find(byTag, ["vip"], "&limit=1");
  const second = await find(byTag, ["vip"], `&cursor=${String(first.json["cursor"])}`);
  assert.equal([keysIn(first), keysIn(second)], [["user/b"], ["user/a"]]);
  assert.is((await find(bySku, [1], "&count")).json["count"], 2);
  await put("user/a", { tags: ["new"] });
  assert.equal(keysIn(await find(byTag, ["vip"])), ["user/b"]);
  assert.match((await find(byTag, [])).text, /400.*no value for the array field/);
});

const nested = (levels: number): unknown => (levels === 0 ? 1 : { a: nested(levels - 1) });

test("too many elements, or levels under a hold, reject a write, and block a build", async () => {
  const { ask, create, put, status } = await heldScene();
  const tags = Array.from({ length: 65 }, (_, at) => at);
  await put("user/a", { tags });
  await create(byTag);
  assert.equal((await status())["blocked"], { key: "user/a" });
  await put("user/a", { tags: [...tags.slice(1), 1] });
  await create(byTag);
  assert.is((await status())["entries"], 64);
  assert.match((await put("user/b", { tags })).text, /413.*more than 64 different elements/);
  assert.match((await put("user/b", nested(65))).text, /413.*more than 64 levels/);
  assert.is(codeOf(await put("user/b", nested(64))), "ok");
  const binary = Buffer.concat([Buffer.from("{".repeat(99)), Buffer.from([0xff])]);
  assert.is(codeOf(await ask("PUT", "/v1/kv/user/b", { body: binary })), "ok");
});

test("a deep value is indexed by a write and by a build, but not under a hold", async () => {
  const [plain, longest] = [
    "prefix=user/&fields=email",
    `prefix=user/&fields=${"a.".repeat(127)}a`,
  ];
  for (const [made, keys] of [
    [scene, ["user/a", "user/b"]],
    [heldScene, []],
  ] as const) {
    const { create, put, find } = await made(longest);
    await put("user/a", { email: 1, a: nested(127), tree: nested(500) });
    await create(plain);
    await put("user/b", ["kv:version", 2, { a: nested(127), tree: nested(500), email: 1 }]);
    for (const named of [plain, longest]) assert.equal(keysIn(await find(named, [1])), keys);
  }
  const { put } = await scene(byEmail);
  await put("user/a", { tree: nested(500), email: 1 });
  assert.is(holderIn(await put("user/b", { tree: nested(500), email: 1 })), "user/a");
});

const uncomparable: [field: string, rejected: object, accepted: object][] = [
  ["a", { a: [1] }, { a: null, b: [1] }],
  ["a", { a: { b: 1 } }, { b: {} }],
  ["a.b", { a: [{ b: 1 }] }, { a: [] }],
  ["a.b", { a: [[{ b: 1 }]] }, { a: [1, { c: 1 }] }],
  ["a[]", { a: [1, { b: 1 }] }, { a: [2, null] }],
  ["a[]", { a: [[1]] }, { a: [] }],
  ["a[].b", { a: [{ b: [1] }] }, { a: [{ b: 2, c: [] }, 3] }],
];

test("a unique index takes no array or object that it cannot compare", async () => {
  for (const [field, rejected, accepted] of uncomparable) {
    const plain = `prefix=user/&fields=n,${field}`;
    const { create, put, find, status } = await scene();
    await put("user/a", rejected);
    await create(`${plain}&unique=true`);
    assert.equal((await status())["blocked"], { key: "user/a", uncomparable: field });
    assert.match((await find(`${plain}&unique=true`, [1, 1])).text, /409.*an array or an object/);
    await put("user/a", accepted);
    await create(`${plain}&unique=true`);
    assert.is((await status())["state"], "ready");
    const { json } = await put("user/a", rejected, { headers: { "idempotency-key": "k" } });
    assert.equal([json["code"], json["outcome"]], ["bad_request", "not_applied"]);
    assert.match(String(json["detail"]), `an array or an object at ${field},`);
    assert.is(codeOf(await put("user/a", accepted)), "ok");
    for (const other of [await scene(plain), await heldScene(`${plain}&unique=true`)])
      assert.is(codeOf(await other.put("user/a", rejected)), "ok");
  }
});

test("one log entry takes 128 full arrays under one index, but not under two", async () => {
  const { ask, create } = await scene(byTag);
  const puts = (count: number, length: number) => {
    const value = { tags: Array.from({ length }, (_, at) => at) };
    return batchOf(
      Object.fromEntries(Array.from({ length: count }, (_, at) => [`user/${at}`, value])),
    );
  };
  const batch = (body: string) => ask("POST", "/v1/batch", { body });
  assert.is(codeOf(await batch(puts(128, 64))), "ok");
  await create("prefix=user/&fields=tags[]");
  for (const length of [64, 0])
    assert.match((await batch(puts(65, length))).text, /413.*more than 8192 elements/);
  const { text } = await ask("POST", "/v1/batch/calls", { body: puts(65, 0) });
  const items = JSON.parse(text) as { code?: string }[];
  assert.equal(
    items.slice(63).map(({ code }) => code),
    [undefined, "too_large"],
  );
});

test("an overdue key holds nothing, also if its value is long, but a living one does", async () => {
  const { put, store, txn } = await scene(byEmail);
  const emails = ["a@x", "😀".repeat(2_000), "living"];
  for (const [at, email] of emails.entries())
    await put(`user/old${at}?ttl=${at < 2 ? 1 : 60}s`, { email });
  // The node of this store sweeps nothing by itself.
  store.timeMs += 2_000;
  assert.is(codeOf(await put("user/a", { email: emails[0] })), "ok");
  assert.is(codeOf(await txn([putOf("user/b", { email: emails[1] })])), "ok");
  assert.is(holderIn(await put("user/c", { email: emails[2] })), "user/old2");
});

test.run();
