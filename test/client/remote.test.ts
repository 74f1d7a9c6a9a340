/** `kv.remote` against nodes that lack the code, lose answers, or are no nodes. */

import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Refusal, type Client, type Kind } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, type FakeRequest } from "./fake-server.ts";

simulateTimeInEachTest();

type Counter = Kind<object, { add(self: never, ...args: unknown[]): number }>;

const visits = (kv: Client, id = "visits") => kv.remote<Counter>("counter", id);
const result = (json: string): Response =>
  new Response(json, { headers: { "X-KV-Revision": "7" } });
const noKind = (): Response => problem(404, "not_found", { outcome: "not_applied" });
const inDoubt = (): Response => problem(504, "timeout", { outcome: "unknown" });
const tooMany = (): Response =>
  problem(400, "bad_request", { field: "args[1]", outcome: "not_applied" });
const isCall = ({ method }: FakeRequest): boolean => method === "POST";
const isFirst = ({ origin }: FakeRequest): boolean => origin === "http://one:1";

test("a node without the code is passed over, and the next one gets the same request", async () => {
  const { kv, asked } = fakeClient((_, nth) => (nth === 1 ? noKind() : result("5")));
  const list = [1];
  const added = visits(kv, "a b?%").add(list, undefined);
  list.push(2);
  assert.is(await added, 5);
  const [first, second] = asked.map(({ path, body, headers }) => [
    path,
    body,
    headers.get("idempotency-key"),
  ]);
  assert.equal(first?.slice(0, 2), ["/v1/objects/counter/a%20b%3F%25/add", "[[1]]"]);
  assert.match(String(first?.[2]), /^kv-10m-/);
  assert.equal(second, first);
});

test("if no node has the method, each is asked once, and a node with the kind explains it", async () => {
  const noMethod = { field: "method", detail: "it has get" };
  const { kv, asked } = fakeClient((_, nth) =>
    nth === 1 ? problem(404, "not_found", noMethod) : noKind(),
  );
  const { code, outcome, message } = await kvErrorOf(visits(kv).add());
  assert.equal(
    [code, outcome, message, asked.length],
    ["not_found", "not_applied", "it has get", 2],
  );
});

test("a call waits for the only node with the code, and says that it is unreachable", async () => {
  const back = fakeClient((asked, nth) =>
    isFirst(asked) ? noKind() : nth < 5 ? "refused" : result("1"),
  );
  assert.is(await visits(back.kv).add(), 1);
  const away = fakeClient((asked) => (isFirst(asked) ? noKind() : "refused"), { timeout: 400 });
  const { code, outcome } = await kvErrorOf(visits(away.kv).add());
  assert.equal([code, outcome], ["unreachable", "not_applied"]);
});

for (const [status, code, outcome] of [
  [504, "timeout", "unknown"],
  [503, "no_leader", "not_applied"],
  [503, "overloaded", "not_applied"],
] as const) {
  const failing = (): Response => problem(status, code, { outcome });

  test(`the only node that accepts the arguments is asked again after ${code}`, async () => {
    const responses = [failing(), failing()];
    const ofNewCode = (asked: FakeRequest): Response =>
      (isCall(asked) ? responses.pop() : undefined) ?? result("1");
    const { kv } = fakeClient((asked) => (isFirst(asked) ? ofNewCode(asked) : tooMany()), {
      timeout: 10_000,
    });
    assert.is(await visits(kv).add(1, "memo"), 1);
  });

  test(`wrong arguments are reported after three tries of a node that keeps saying ${code}`, async () => {
    const { kv, asked } = fakeClient((each) => (isFirst(each) ? failing() : tooMany()), {
      timeout: 10_000,
    });
    const error = await kvErrorOf(visits(kv).add(1, "memo"));
    assert.equal([error.code, error.field, error.outcome], ["bad_request", "args[1]", outcome]);
    assert.match(error.message, `another node may have newer code, but has failed with ${code}`);
    assert.is(asked.filter(isCall).filter(isFirst).length, 3);
  });
}

test("the only node that accepts the arguments is asked again if it was silent", async () => {
  const never = new Promise<Response>(() => {});
  const { kv } = fakeClient(
    (each, nth) => (!isFirst(each) ? tooMany() : nth === 1 ? never : result("1")),
    { timeout: 10_000 },
  );
  assert.is(await visits(kv).add(1, "memo"), 1);
});

test("if all nodes reject the arguments, the error has their text", async () => {
  const { kv, asked } = fakeClient(tooMany);
  const { message, outcome } = await kvErrorOf(visits(kv).add(1, "memo"));
  assert.equal([message, outcome, asked.length], ["this is bad_request", "not_applied", 2]);
});

test("wrong arguments are reported at once if the other node is down, also behind a gateway", async () => {
  for (const down of [() => "refused" as const, () => new Response("", { status: 502 })]) {
    const { kv, asked } = fakeClient((each) => (isFirst(each) ? down() : tooMany()), {
      timeout: 10_000,
    });
    assert.is((await kvErrorOf(visits(kv).add(1, "memo"))).code, "bad_request");
    assert.is(asked.filter(isCall).length, 2);
  }
});

test("wrong arguments are reported if the time ends while another node is asked again", async () => {
  const never = new Promise<Response>(() => {});
  const { kv } = fakeClient((each, nth) =>
    !isFirst(each) ? tooMany() : nth === 1 ? inDoubt() : never,
  );
  const { code, outcome } = await kvErrorOf(visits(kv).add(1, "memo"));
  assert.equal([code, outcome], ["bad_request", "unknown"]);
});

test("after a try in doubt, only a refusal tells the outcome", async () => {
  const after = (answer: () => Response) =>
    visits(fakeClient((_, nth) => (nth === 1 ? inDoubt() : answer())).kv).add();
  for (const answer of [noKind, () => problem(400, "bad_request", { outcome: "not_applied" })]) {
    assert.is((await kvErrorOf(after(answer))).outcome, "unknown");
  }
  const refused = await after(() => problem(409, "refused")).catch((error: unknown) => error);
  assert.instance(refused, Refusal);
});

test("an answer of another server is not a result", async () => {
  for (const answer of [() => new Response("5"), () => result("<html>")]) {
    const { code, outcome } = await kvErrorOf(visits(fakeClient(answer).kv).add());
    assert.equal([code, outcome], ["protocol", "unknown"]);
  }
});

test("a call that cannot be sent names its mistake", async () => {
  const { kv, asked } = fakeClient(() => result("1"));
  const calls = [
    ["kind", () => kv.remote<Counter>("../kv", "a").add()],
    ["kind", () => kv.remote<Counter>(null as never, "a").add()],
    ...["", "a/b", "..", "\ud800", 7].map(
      (id) => ["id", () => visits(kv, id as string).add()] as const,
    ),
    ["args[1]", () => visits(kv).add(1, new Map())],
    ["args[0]", () => visits(kv).add(Number.NaN)],
    ["args[0]", () => visits(kv).add(undefined, 1)],
  ] as const;
  for (const [name, call] of calls) {
    const { code, field, outcome } = await kvErrorOf(call());
    assert.equal([code, field, outcome], ["bad_request", name, "not_applied"]);
  }
  const aborted = kv.remote<Counter>("counter", "a", { signal: AbortSignal.abort() });
  assert.is((await kvErrorOf(aborted.add())).code, "aborted");
  assert.is(asked.length, 0);
});

test("a plain object of another realm is JSON, as in a test runner with its own globals", async () => {
  const { kv, asked } = fakeClient(() => result("1"));
  await visits(kv).add(runInNewContext("({ list: [{}] })"));
  assert.is(asked[0]?.body, '[{"list":[{}]}]');
});

test("an argument that JSON cannot hold is named for what it is", async () => {
  const { kv } = fakeClient(() => result("1"));
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const failing = { toJSON: () => new Date(Number.NaN).toISOString() };
  for (const [value, text] of [
    [cycle, "contains a cycle"],
    [failing, "contains a value that throws a RangeError"],
    [Object.create(Object.create(null) as object), "contains an object of a class"],
  ] as const) {
    assert.match((await kvErrorOf(visits(kv).add(value))).message, text);
  }
});

test("a stub that is awaited or printed sends nothing", async () => {
  const { kv, asked } = fakeClient(() => result("1"));
  const stub: unknown = await Promise.resolve(visits(kv));
  assert.equal([JSON.stringify(stub), String(stub)], ["{}", "[object Object]"]);
  inspect(stub);
  await visits(kv).add();
  assert.is(asked.length, 1);
});

test("after a closed connection, a call waits for that node, and its retry is marked", async () => {
  const { kv, asked } = fakeClient(
    ({ path }, nth) => {
      if (nth === 1) throw new TypeError("fetch failed", { cause: new Error("ECONNRESET") });
      return path === "/readyz" && nth === 2 ? "refused" : result("5");
    },
    { timeout: "60s" },
  );
  assert.is(await visits(kv).add(), 5);
  assert.equal(
    asked.map(({ origin, path, headers }) => [origin + path, headers.get("kv-resent")]),
    [
      ["http://one:1/v1/objects/counter/visits/add", null],
      ["http://one:1/readyz", null],
      ["http://one:1/readyz", null],
      ["http://two:2/v1/objects/counter/visits/add", "1"],
    ],
  );
});

test("in a browser, a retry is marked unless the node forbids the header to pages", async () => {
  for (const message of [
    "Failed to fetch",
    "Load failed",
    "NetworkError when attempting to fetch resource.",
  ]) {
    for (const isAllowed of [true, false]) {
      const { kv, asked } = fakeClient(
        ({ origin, headers }) => {
          const isBlocked = !isAllowed && headers.has("kv-resent");
          if (origin === "http://one:1" || isBlocked) throw new TypeError(message);
          return result("5");
        },
        { timeout: "60s" },
      );
      assert.is(await visits(kv).add(), 5);
      assert.equal(
        asked.map(({ method, headers }) => `${method} ${headers.has("kv-resent")}`),
        ["POST false", "GET true", `POST ${isAllowed}`],
      );
    }
  }
});

test.run();
