/** Lists and counts on nodes that are slow or frozen, in simulated time. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, ConnectOptions } from "../../client/client.ts";
import { simulateTime } from "../fake-time.ts";
import { fakeClient, problem, type Handler } from "./fake-server.ts";
import { allOf } from "./store.ts";

const never = new Promise<Response>(() => {});
const counted = (count: number, cursor?: string): Response =>
  Response.json({ count, cursor, revision: 1 });
const later = (ms: number, response: () => Response): Promise<Response> =>
  new Promise((resolve) => setTimeout(() => resolve(response()), ms));

/** Counts on two nodes, or makes another call. Returns the number or the error, the time, and the hosts that have got the call. */
async function countWith(
  handler: Handler,
  options: ConnectOptions = {},
  call = (kv: Client) => kv.count(),
) {
  using _time = simulateTime();
  const defaults = { discover: false, timeout: undefined } as unknown as ConnectOptions;
  const { kv, asked } = fakeClient(handler, { ...defaults, ...options });
  try {
    const result = await call(kv).catch(String);
    const hosts = asked.flatMap(({ origin, path }) =>
      path === "/readyz" ? [] : [origin.slice(7, 10)],
    );
    return { result, ms: performance.now(), hosts };
  } finally {
    kv.close();
  }
}

const alive =
  (read: Handler): Handler =>
  (request, nth, init) =>
    request.path === "/readyz" ? new Response("ready") : read(request, nth, init);

for (const eachNodeOnce of [false, true]) {
  const how = eachNodeOnce ? "with `eachNodeOnce`" : "by default";

  test(`${how}, a slow read is not sent again to a healthy node`, async () => {
    const { result, hosts } = await countWith(
      alive(() => later(9_000, () => counted(7))),
      { eachNodeOnce },
    );
    assert.equal([result, hosts], [7, ["one"]]);
  });

  test(`${how}, a read may take longer than a call, and gets only one more request`, async () => {
    const { result, ms, hosts } = await countWith(
      alive(() => later(60_000, () => counted(7))),
      { eachNodeOnce },
    );
    assert.equal([result, ms, hosts], [7, 60_000, ["one", "two"]]);
  });

  test(`${how}, a frozen node costs a read about a second, also in the middle of a response`, async () => {
    const begun = (): Response =>
      new Response(new ReadableStream({ start: (body) => body.enqueue(Uint8Array.of(123)) }));
    for (const frozen of [() => never, begun]) {
      const handler: Handler = ({ origin, path }) =>
        origin.includes("two") ? counted(7) : path === "/readyz" ? never : frozen();
      const { result, ms } = await countWith(handler, { eachNodeOnce, timeout: "30s" });
      assert.is(result, 7);
      assert.ok(ms <= 1_250, `${ms} ms`);
    }
  });
}

test("a read succeeds if only its connection has died", async () => {
  const { result } = await countWith(alive((_, nth) => (nth === 1 ? never : counted(7))));
  assert.is(result, 7);
});

test("if all idle connections have died, the second request of a read takes a new one", async () => {
  const { result, ms } = await countWith(
    alive((_request, _nth, init = {}) => ("needsNewConnection" in init ? counted(7) : never)),
  );
  assert.is(result, 7);
  assert.ok(ms <= 11_000, `${ms} ms`);
});

test("a read succeeds if the connection of its second request has died", async () => {
  for (const [first, endMs] of [
    [() => "refused" as const, 13_000],
    [() => never, 75_000],
  ] as const) {
    const reads = [first, () => never];
    const { result, ms } = await countWith(alive(() => reads.shift()?.() ?? counted(7)));
    assert.is(result, 7);
    assert.ok(ms <= endMs, `${ms} ms`);
  }
});

test("a call whose connection has died is sent again after a refused try", async () => {
  const [dead, refused] = [() => never, () => "refused" as const];
  const get = async (kv: Client) => (await kv.request({ method: "GET", path: "/v1/kv/k" })).status;
  for (const [call, tries, expected, endMs] of [
    [undefined, [dead, refused], [7, ["one", "two", "one"]], 16_000],
    [undefined, [refused, dead, refused], [7, ["one", "two", "two", "two"]], 16_000],
    [get, [refused, dead, refused], [200, ["one", "two", "two", "two"]], 6_000],
  ] as const) {
    const left = [...tries];
    const handler = alive(() => left.shift()?.() ?? counted(7));
    const { result, hosts, ms } = await countWith(handler, {}, call);
    assert.equal([result, hosts], expected);
    assert.ok(ms <= endMs, `${ms} ms`);
  }
});

test("a given timeout holds, and the error says that the node is running", async () => {
  for (const [options, endMs] of [
    [{ timeout: "4s" }, 4_000],
    [{ timeout: "4s", longReadTimeout: "20s" }, 20_000],
  ] as const) {
    const { result, ms } = await countWith(
      alive(() => never),
      options,
    );
    assert.is(ms, endMs);
    assert.match(
      String(result),
      "the node is running, but has not finished the read in time; retry",
    );
  }
});

test("a read fails in the time of a call if all nodes are frozen, or hold it and reject it", async () => {
  const frozen = await countWith(() => never);
  assert.is(frozen.ms, 10_000);
  assert.match(String(frozen.result), "check that the nodes are running");
  const held = await countWith(alive(() => later(4_000, () => problem(503, "stale"))));
  assert.ok(held.ms <= 15_000, `${held.ms} ms`);
});

test("a count adds up its parts", async () => {
  const parts = [counted(3, "YQ"), counted(0, "Yg"), counted(4)];
  const { kv, asked } = fakeClient(() => parts.shift() ?? never);
  assert.is(await kv.count(), 7);
  assert.equal(
    asked.map(({ path }) => /cursor=(\w+)/.exec(path)?.[1]),
    [undefined, "YQ", "Yg"],
  );
});

test("a listing goes on after empty pages", async () => {
  const pages = [
    { rows: [], cursor: "YQ" },
    { rows: [], cursor: "Yg" },
    { rows: [{ key: "c", revision: 1 }] },
  ];
  const { kv } = fakeClient(() => Response.json({ ...pages.shift(), revision: 1 }));
  assert.equal(await allOf(kv.keys({ limit: 1 })), ["c"]);
});

test.run();
