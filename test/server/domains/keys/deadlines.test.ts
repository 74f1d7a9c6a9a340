/** Dates, `ttl=keep` and `ttl=none` in each form of request, and dates in each form of response. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { asJson, client, type Answered } from "../../asker.ts";

type Ask = ReturnType<typeof client>["ask"];
type Deadline = Record<string, string | number>;
type Write = (ask: Ask, deadline: Deadline) => Promise<Answered>;

const date = "2100-01-31T12:00:00.000Z";
const dateMs = Date.parse(date);

const query = (deadline: Deadline): string =>
  Object.entries(deadline)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
const transact = (ask: Ask, operation: object) =>
  ask("POST", "/v1/txn", asJson({ then: [{ key: "k", ...operation }] }));
const batch = (ask: Ask, route: string, item: unknown, values = "") =>
  ask("POST", `/v1/batch/${route}`, { body: `${JSON.stringify([item])}\n${values}` });

const put: Write = (ask, deadline) => ask("PUT", `/v1/kv/k?${query(deadline)}`, { body: "v" });
const puts: Record<string, Write> = {
  PUT: put,
  "a put in a transaction": (ask, deadline) =>
    transact(ask, { op: "put", value: "v", ...deadline }),
  "a put in a batch of calls": (ask, deadline) =>
    batch(ask, "calls", ["put", "k", 1, deadline], "v"),
  "a put in a batch of requests": (ask, deadline) =>
    batch(
      ask,
      "requests",
      ["PUT", `/v1/kv/k?${query(deadline)}`, 1, { "Idempotency-Key": query(deadline) }],
      "v",
    ),
};
const touches: Record<string, Write> = {
  "op=touch": (ask, deadline) => ask("POST", `/v1/kv/k?op=touch&${query(deadline)}`),
  "a touch in a transaction": (ask, deadline) => transact(ask, { op: "touch", ...deadline }),
  "a touch in a batch of calls": (ask, deadline) =>
    batch(ask, "calls", ["txn", { then: [{ op: "touch", key: "k", ...deadline }] }]),
};

const header = async (ask: Ask, name: string) => (await ask("GET", "/v1/kv/k")).headers.get(name);

const validDates = [
  date,
  dateMs,
  String(dateMs),
  "2100-01-31T13:30+01:30",
  "2100-01-31T12:00:00.000123456Z",
];
const invalidDates: [string | number, string][] = [
  [dateMs / 1000, `not seconds: ${dateMs}`],
  [0, "years 2000 to 9999"],
  [dateMs * 1000, "years 2000 to 9999"],
  ["1999-12-31T23:59Z", "years 2000 to 9999"],
  ["2100-01-31T12:00", "2100-01-31T12:00Z for UTC"],
  ["2100-01-31", "2100-01-31T00:00Z for UTC"],
  ["2100-02-30T12:00Z", "that exist"],
  ["2100-01-31T12:00+25:00", "that exist"],
  [dateMs + 0.5, "whole milliseconds"],
  ["now", "a date with its zone"],
  ["", "a date with its zone"],
];

for (const [name, write] of Object.entries({ ...puts, ...touches })) {
  test(`${name} sets a date`, async () => {
    for (const expiresAt of validDates) {
      const { ask } = client();
      await put(ask, { ttl: "1h" });
      await write(ask, { expiresAt });
      assert.is(await header(ask, "x-expires-at"), date, String(expiresAt));
    }
  });

  test(`${name} rejects an invalid date and a second deadline, and says what is right`, async () => {
    const { ask, store } = client();
    for (const [expiresAt, advice] of invalidDates)
      assert.match((await write(ask, { expiresAt })).text, advice);
    const [word, wrongWord] = name in puts ? ["keep", "none"] : ["none", "keep"];
    assert.match((await write(ask, { ttl: wrongWord })).text, `use \`${word}\`, or a duration`);
    for (const ttl of ["5s", word])
      assert.match((await write(ask, { ttl, expiresAt: date })).text, "give one of them");
    assert.match((await write(ask, { lease: 1, expiresAt: date })).text, "bad_request");
    assert.match((await write(ask, { lease: 1, ttl: word })).text, "bad_request");
    assert.is(store.writes, 0);
  });
}

const deadlines: [Deadline, string, string][] = [
  [{ ttl: "30s" }, "x-ttl", "30"],
  [{ expiresAt: date }, "x-expires-at", date],
  [{ lease: 2 }, "x-lease", "2"],
];

async function keyWith(deadline: Deadline): Promise<Ask> {
  const { ask } = client();
  await ask("POST", "/v1/leases", asJson({ ttl: "1h" }));
  assert.is((await put(ask, deadline)).status, 201);
  return ask;
}

for (const [name, write] of Object.entries(puts)) {
  test(`${name} keeps a time to live, a date and a lease`, async () => {
    for (const [deadline, shownIn, expected] of deadlines) {
      const ask = await keyWith(deadline);
      await write(ask, { ttl: "keep" });
      assert.equal([await header(ask, "etag"), await header(ask, shownIn)], ['"4"', expected]);
    }
  });
}

for (const [name, write] of Object.entries(puts)) {
  test(`${name} creates no key when it must keep a deadline`, async () => {
    const { ask } = client();
    assert.match((await write(ask, { ttl: "keep" })).text, "has no deadline to keep");
    assert.is((await ask("GET", "/v1/kv/k")).status, 404);
  });
}

test("a transaction that knows of the missing key may create it with `keep`", async () => {
  const keep = { op: "put", key: "k", value: "v", ttl: "keep" };
  const statusOf = async (body: object) =>
    (await client().ask("POST", "/v1/txn", asJson(body))).status;
  const knowing = [
    { if: [{ key: "k", revision: 0 }], then: [keep] },
    { then: [{ op: "incr", key: "k", ttl: "1h" }, keep] },
    { then: [{ op: "delete", key: "k" }, keep] },
    { then: [{ op: "deleteRange", prefix: "k" }, keep] },
  ];
  const blind = [
    { if: [{ key: "other", revision: 0 }], then: [keep] },
    { then: [{ op: "touch", key: "k", ttl: "1h" }, keep] },
    { then: [keep, { op: "delete", key: "k" }] },
  ];
  assert.equal(await Promise.all(knowing.map(statusOf)), [200, 200, 200, 200]);
  assert.equal(await Promise.all(blind.map(statusOf)), [409, 409, 409]);
});

for (const [name, write] of Object.entries(touches)) {
  test(`${name} removes a time to live, a date and a lease`, async () => {
    for (const [deadline, shownIn] of deadlines) {
      const ask = await keyWith(deadline);
      await write(ask, { ttl: "none" });
      assert.equal([await header(ask, "etag"), await header(ask, shownIn)], ['"3"', null]);
    }
  });
}

test("a touch without a deadline is an error, and does not remove the deadline", async () => {
  const ask = await keyWith({ ttl: "30s" });
  for (const write of Object.values(touches))
    assert.match((await write(ask, {})).text, "is missing");
  for (const empty of [{ ttl: null }, { expiresAt: null }])
    assert.is((await transact(ask, { op: "touch", ...empty })).status, 400);
  assert.is(await header(ask, "x-ttl"), "30");
});

test("X-TTL takes the words of its operation", async () => {
  const ask = await keyWith({ ttl: "30s" });
  assert.is(
    (await ask("PUT", "/v1/kv/k", { body: "1", headers: { "x-ttl": "keep" } })).status,
    200,
  );
  const none = { headers: { "x-ttl": "none" } };
  assert.is((await ask("POST", "/v1/kv/k?op=incr", none)).status, 400);
  assert.is(await header(ask, "x-ttl"), "30");
  await ask("POST", "/v1/kv/k?op=touch", none);
  assert.is(await header(ask, "x-ttl"), null);
});

test("the error for a plus sign in a query names its escape", async () => {
  const { text } = await client().ask("PUT", "/v1/kv/k?expiresAt=2100-01-31T12:00+01:00");
  assert.match(text, "write it as %2B");
});

test("incr takes no date", async () => {
  const { ask } = client();
  assert.is((await ask("POST", `/v1/kv/k?op=incr&expiresAt=${date}`)).json["field"], "expiresAt");
  assert.match((await transact(ask, { op: "incr", expiresAt: date })).text, "`touch` after");
});

test("a date in a header of a put is rejected, because it would have no effect", async () => {
  const { ask } = client();
  for (const name of ["x-expires-at", "expires-at"]) {
    const headers = { [name]: date };
    assert.is((await ask("PUT", "/v1/kv/k", { body: "v", headers })).status, 400);
  }
  assert.is((await ask("GET", "/v1/kv/k")).status, 404);
});

test("an idempotency key is bound to its date", async () => {
  const { ask } = client();
  const once = { body: "v", headers: { "idempotency-key": "a" } };
  const send = (ms: number) => ask("PUT", `/v1/kv/k?expiresAt=${ms}`, once);
  assert.is((await send(dateMs)).text, (await send(dateMs)).text);
  assert.is((await send(dateMs + 1)).json["code"], "idempotency_mismatch");
});

test("each read reports a date beside the remaining time, and no date for a time to live", async () => {
  const reads = async (ask: Ask) => [
    await ask("GET", "/v1/kv?prefix=k"),
    await transact(ask, { op: "get" }),
    await batch(ask, "read", "k"),
  ];
  const ask = await keyWith({ expiresAt: date });
  for (const { text } of await reads(ask))
    assert.match(text, new RegExp(`\\d,("expiresAtMs":)?${dateMs}[\\]}]`));
  const { status, headers } = await ask("GET", "/v1/kv/k", { headers: { "if-none-match": "*" } });
  assert.equal([status, headers.get("x-expires-at"), headers.has("x-ttl")], [304, date, true]);
  await put(ask, { ttl: "30s" });
  for (const { text } of await reads(ask)) assert.match(text, /30000[\]}]/);
  assert.is(await header(ask, "x-expires-at"), null);
});

test.run();
