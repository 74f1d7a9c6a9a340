/** `/v1/indexes` without a node: input, cursors, rights, and drops during a query. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { RangeReads } from "../../../../server/replica/requests/range-reads.ts";
import { json as jsonCodec } from "../../../../client/client.ts";
import { fakeClient } from "../../../client/fake-server.ts";
import { lastOfCursor } from "../../../../server/api/operations/listing-fields.ts";
import { cursorAfter } from "../../../../server/api/query.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { TestStore } from "../../test-store.ts";
import { client, type Answered } from "../../asker.ts";

const definition = { prefix: "user/", fields: ["team", "score"], flat: false };
const named = "prefix=user/&fields=team,score";

async function scene() {
  const { ask, store } = client();
  for (const [score, team] of ["red", "red", "red", "red", "blue"].entries())
    await store.put(`user/${9 - score}`, Buffer.from(JSON.stringify({ team, score })));
  await store.ports.indexes.create(definition);
  const find = (query = "", init?: RequestInit) =>
    ask("GET", `/v1/indexes/rows?${named}&${query}`, init);
  const holding = async (rights: Rights): Promise<RequestInit> => {
    const made = await store.tokens.create({ name: "app", rights });
    assert.ok(made.ok);
    return { headers: { authorization: `Bearer ${made.text}` } };
  };
  return { ask, store, find, holding };
}

const keysIn = ({ json }: Answered): string =>
  (json["rows"] as { key: string }[]).map(({ key }) => key.slice(5)).join("");
const problemIn = ({ status, json }: Answered): string => `${status} ${String(json["field"])}`;

test("an invalid query is rejected, and the error names the parameter", async () => {
  const { find } = await scene();
  const wrong = [
    ...[
      "equals=[1,2,3]",
      "equals=red",
      'equals="red"',
      "equals=[[1]]",
      "equals=[{}]",
      "equals=[1e999]",
    ],
    ...[
      `equals=["${"😀".repeat(257)}"]`,
      'equals=["\\ud83d"]',
      "start=null",
      "end=[1]",
      "start=red",
    ],
    ...["start=1&equals=[1,2]", "end=false&equals=[1,2]", 'end="9"&start=1', "end=-2&start=1"],
    ...[
      "revision=1",
      "oneInstant",
      "delimiter=/",
      "limit=0",
      "limit=1&count",
      "partial",
      "cursor=!",
    ],
  ];
  for (const query of wrong)
    assert.is(problemIn(await find(query)), `400 ${query.split("=")[0]}`, query);
  assert.is((await find(`equals=["${"😀".repeat(256)}",null]`)).status, 200);
});

test("an invalid definition writes nothing", async () => {
  const { ask, store } = client();
  const fields = [
    "",
    "a,a",
    "a,",
    "a..b",
    "a,b,c,d,e",
    "a%00",
    "a,%20b",
    "$.a",
    "a[0]",
    ...["[]", "a.[]", "a[]b", "a[][]", "a[].b[]", "a[],b[]"],
    "a".repeat(257),
  ];
  const wrong = [
    ...fields.map((text) => `fields=${text}&prefix=`),
    "prefix=%00&fields=a",
    `flat=1&${named}`,
    `unique=1&${named}`,
  ];
  for (const method of ["PUT", "DELETE"]) {
    for (const query of wrong)
      assert.is(
        problemIn(await ask(method, `/v1/indexes?${query}`)),
        `400 ${query.split("=")[0]}`,
        query,
      );
    assert.is(problemIn(await ask(method, "/v1/indexes?fields=a")), "400 prefix");
  }
  assert.is(store.writes, 0);
});

test("a keyspace has more than 64 indexes, until their definitions are too large", async () => {
  const { ask } = client();
  const fields = Array.from("abcd", (name) => name.repeat(256)).join();
  const create = (at: number) =>
    ask("PUT", `/v1/indexes?prefix=${at}/${"x".repeat(1_000)}&fields=${fields}`);
  let at = 0;
  while ((await create(at)).status === 200) at++;
  assert.ok(at > 64);
  assert.match((await create(at)).text, /409.*at most 262144 bytes.*not_applied/);
});

test("each limit of indexes is named when it is reached", async () => {
  const { ask, store } = client({}, new TestStore({ featuresOf: "2.0.0" }));
  const create = (prefix: string, field = "a") =>
    ask("PUT", `/v1/indexes?prefix=${prefix}/&fields=${field}`);
  for (const field of "abcdefgh") assert.is((await create("a", field)).status, 200);
  assert.match((await create("a/b")).text, /409.*at most 8 indexes.*not_applied/);
  for (let at = 8; at < 64; at++) assert.is((await create(`${at}`)).status, 200);
  assert.match((await create("b")).text, /409.*the feature release-3, which allows 256/);
  store.holdsIndexSlices = true;
  for (let at = 0; at <= 64; at++) {
    assert.is((await create("a")).status, 200);
    await ask("DELETE", "/v1/indexes?prefix=a/&fields=a");
  }
  assert.match((await create("a")).text, /409.*too many deleted indexes/);
});

test("a cursor belongs to its query, and cannot widen it", async () => {
  const { find } = await scene();
  const query = 'equals=["red"]&start=1&end=3';
  const cursorOf = async (asked: string) => String((await find(`${asked}&limit=1`)).json["cursor"]);
  const cursor = await cursorOf(query);
  assert.is(keysIn(await find(`${query}&cursor=${cursor}`)), "7");
  for (const other of [
    "",
    'equals=["red"]',
    query.replace("red", "blue"),
    `${query}&reverse`,
    `${query}&count&partial`,
  ])
    assert.is(problemIn(await find(`${other}&cursor=${cursor}`)), "400 cursor", other);
  for (const [asked, place, keys] of [
    [query, "", "87"],
    [`${query}&reverse`, "~", "78"],
  ] as const) {
    const outside = cursorAfter(lastOfCursor(await cursorOf(asked)).slice(0, 8) + place);
    assert.is(keysIn(await find(`${asked}&cursor=${outside}`)), keys);
  }
});

test("a query fails while the index is dropping or building", async () => {
  const { ask, find, store } = await scene();
  store.holdsIndexSlices = true;
  for (const [method, state, status] of [
    ["DELETE", "dropping", 404],
    ["PUT", "building", 409],
  ] as const) {
    await ask(method, `/v1/indexes?${named}`);
    assert.equal((await ask("GET", "/v1/indexes")).text.match(/(?<="state":")\w+/g), [state]);
    for (const query of ["", "count"]) assert.is(problemIn(await find(query)), `${status} index`);
  }
});

test("a query fails if its index is dropped during it, even if a new one is ready", async () => {
  for (const method of ["list", "count"] as const) {
    for (const isCreatedAgain of [false, true]) {
      const { find, store } = await scene();
      // The store reads the entries through its private `RangeReads`.
      const read = Reflect.get(RangeReads.prototype, method) as (options: object) => unknown;
      Reflect.set(RangeReads.prototype, method, async function (this: RangeReads, options: object) {
        Reflect.set(RangeReads.prototype, method, read);
        await store.ports.indexes.drop(definition);
        if (isCreatedAgain) await store.ports.indexes.create(definition);
        return read.call(this, options);
      });
      assert.is(
        problemIn(await find(`count=${method === "count"}`)),
        isCreatedAgain ? "409 index" : "404 index",
      );
    }
  }
});

test("a reader may create an index that exists, which writes nothing", async () => {
  const { ask, store, holding } = await scene();
  const reader = await holding({ read: ["user/"] });
  const { writes } = store;
  const status = { ...definition, state: "ready", entries: 5, skipped: 0 };
  assert.equal((await ask("PUT", `/v1/indexes?${named}`, reader)).json, {
    created: false,
    ...status,
  });
  assert.equal((await ask("GET", "/v1/indexes", reader)).json, { indexes: [status] });
  assert.match(
    (await ask("PUT", `/v1/indexes?${named}&flat`, reader)).text,
    /403.*must be created.*admin.*: kv index create user\/ team,score --flat"/,
  );
  assert.is((await ask("DELETE", `/v1/indexes?${named}`, reader)).status, 403);
  assert.is(store.writes, writes);
});

test("the checks of the client's `create` need only `read` on the prefix", async () => {
  const { ask, holding } = await scene();
  const reader = await holding({ read: ["user/"] });
  const seen: unknown[] = [];
  const { kv } = fakeClient(
    async ({ method, path }) => {
      const { status, text } = await ask(method, path, reader);
      seen.push(status);
      return new Response(text, { status });
    },
    { warn: (text) => void seen.push(text) },
  );
  await kv
    .typed(
      jsonCodec((value) => value),
      "user/",
    )
    .index(["team", "score"])
    .create();
  kv.close();
  assert.equal(seen, [200, 200]);
});

test("a token that may not read the whole prefix cannot tell whether an index exists", async () => {
  for (const rights of [{ write: ["user/9"] }, { watch: [""] }, { monitor: true }] as const) {
    const { ask, find, store, holding } = await scene();
    const narrow = await holding(rights);
    const seen = async () => {
      const all = await Promise.all([
        ...["", "count", 'start="user/9"&end="user/9z"'].map((query) => find(query, narrow)),
        ...["PUT", "DELETE"].map((method) => ask(method, `/v1/indexes?${named}`, narrow)),
        ask("GET", "/v1/indexes", narrow),
      ]);
      return all.map(({ text }) => text);
    };
    const before = await seen();
    await store.ports.indexes.drop(definition);
    assert.equal(await seen(), before);
  }
});

test("a missing index names the others under its prefix, and none outside it", async () => {
  const { ask } = await scene();
  const detailOf = async (prefix: string) =>
    String((await ask("GET", `/v1/indexes/rows?prefix=${prefix}&fields=team`)).json["detail"]);
  assert.match(await detailOf("user"), "or use the index user/ team,score");
  assert.not.match(await detailOf("user/a"), "score");
});

test.run();
