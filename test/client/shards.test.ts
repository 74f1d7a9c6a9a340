/** The client on a keyspace with shards, at moments that a test chooses. `test/node/shards/sharded-client.long.test.ts` has real nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, text, type Client } from "../../client/client.ts";
import { likelyShardOf } from "../../client/requests/likely-shard.ts";
import { revisionsOfShard, shardOfKey } from "../../client/wire/shard-key.ts";
import { simulateTime } from "../fake-time.ts";
import { BatchStore, itemsIn } from "./batch-server.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, lines, problem, written, type Handler } from "./fake-server.ts";
import { rawProblem, RawServer, type ServedRequest } from "./raw-server.ts";

const layout = { shards: 3, depth: 2 };
const keys = Array.from({ length: 300 }, (_, at) => `cart/${at}`);
const keyOn = (shard: number): string =>
  keys.find((key) => shardOfKey(key, layout) === shard) ?? "";
const at = (shard: number, index: number): number => shard * revisionsOfShard + index;
const crossing = (): Response => problem(400, "cross_shard", { outcome: "not_applied" });

/** The answers of `handler` come from a keyspace with three shards, unless they name another one. */
function shardedClient(handler: Handler, options = {}): ReturnType<typeof fakeClient> {
  const sharded: Handler = async (request, nth) => {
    const answer = (await handler(request, nth)) as Response;
    if (answer.headers.has("X-KV-Keyspace")) return answer;
    answer.headers.set("X-KV-Keyspace", "1");
    answer.headers.set("X-KV-Shards", "3; depth=2");
    return answer;
  };
  return fakeClient(sharded, { keyspace: "shop", discover: false, ...options });
}

/** A node that takes plain batches of one shard. `holds` decides which requests get no answer. */
async function withBatches(
  run: (kv: Client, store: BatchStore, server: RawServer) => Promise<void>,
  holds = (_shard: number): boolean => false,
): Promise<void> {
  const store = new BatchStore();
  const keysIn = ({ line, body }: ServedRequest): string[] =>
    line.includes("/v1/batch")
      ? itemsIn(body).map((item) => String(Array.isArray(item) ? item[1] : item))
      : [decodeURIComponent(line.replace(/.*\/v1\/kv\//, ""))];
  const server = new RawServer((request) => {
    const [shard = 0, other] = new Set(keysIn(request).map((key) => shardOfKey(key, layout)));
    if (other === undefined && holds(shard)) return null;
    const answer =
      other === undefined
        ? store.answer({ ...request, line: request.line.replace(/\/keyspaces.*?(?=\/v1)/, "") })
        : rawProblem(400, "cross_shard", { outcome: "not_applied" });
    return answer?.replace("\r\n", "\r\nX-KV-Keyspace: 1\r\nX-KV-Shards: 3; depth=2\r\n") ?? null;
  });
  const kv = connect(await server.listen(), { keyspace: "shop", discover: false });
  try {
    await run(kv, store, server);
  } finally {
    kv.close();
    await server.close();
  }
}

test("calls from before the first answer move to the queues of their shards, and still share requests", () =>
  withBatches(async (kv, store, server) => {
    const many = Array.from({ length: 3_000 }, (_, count) => `cart/${count}`);
    await Promise.all(many.map((key) => kv.put(key, key)));
    assert.is(store.rows.size, many.length);
    assert.ok(server.requests.length < 50, `${server.requests.length} requests`);
    server.requests.length = 0;
    const entries = await kv.getMany(keys.slice(0, 100));
    assert.equal(
      entries.map((entry) => entry?.text()),
      keys.slice(0, 100),
    );
    assert.is(server.requests.length, 3);
  }));

test("puts of one key keep their order while the client learns the shards", () =>
  withBatches(async (kv, store) => {
    const [key, other] = [keyOn(0), keyOn(1)];
    const early = Array.from({ length: 20 }, () => kv.put(key, "early"));
    await kv.get(other);
    const late = kv.put(key, "late");
    await Promise.all([kv.put(other, ""), ...early, late]);
    assert.is(store.rows.get(key)?.value, "late");
  }));

test("a shard that does not answer delays no call of another one", () =>
  withBatches(
    async (kv) => {
      await kv.put(keyOn(0), "");
      const many = Array.from({ length: 6_000 }, (_, count) => `cart/${count}`);
      let ended = 0;
      for (const key of many.filter((each) => shardOfKey(each, layout) === 1)) {
        kv.put(key, "").catch(() => ended++);
      }
      await kv.put(keyOn(2), "");
      assert.is(ended, 0);
    },
    (shard) => shard === 1,
  ));

test("calls that wait for a key of a silent shard end, although other shards answer", async () => {
  using _time = simulateTime();
  const never = new Promise<Response>(() => {});
  const { kv, asked } = shardedClient(({ method }) => (method === "DELETE" ? never : written(7)), {
    timeout: 100,
  });
  await kv.put(keyOn(0), "");
  let isOver = false;
  const errors = Promise.all(keys.slice(0, 20).map(() => kvErrorOf(kv.delete(keyOn(1)))));
  void errors.then(() => (isOver = true));
  const busy = async (): Promise<void> => {
    await kv.put(keyOn(0), "");
    await new Promise((resolve) => setTimeout(resolve));
    if (!isOver) await busy();
  };
  await busy();
  assert.match((await errors).at(-1)?.message ?? "", "not sent");
  assert.ok(asked.filter(({ method }) => method === "DELETE").length < 10);
});

test("the shard of a request follows from its path", () => {
  const key = keyOn(2);
  const name = encodeURIComponent(key);
  const paths = [
    ...[`/v1/kv/${name}?ttl=1s`, `/v1/kv/${key}/7`, `/v1/locks/${name}`, `/v1/elections/${name}`],
    ...[`/v1/jobs/${name}/take`, `/v1/leases/${at(2, 9)}/keepalive`, `/v1/history?key=${name}`],
    ...[`/v1/watch?prefix=${name}%2F`, `/v1/series?name=${name}`],
  ];
  for (const path of paths) assert.is(likelyShardOf({ path }, layout), 2, path);
  for (const path of ["/v1/kv?prefix=cart/", "/v1/leases", "/v1/txn"]) {
    assert.is(likelyShardOf({ path }, layout), null, path);
  }
  assert.type(likelyShardOf({ path: "/v1/kv/%" }, layout), "number");
});

const put = (key: string, revision: number, last = true) => ({ type: "put", key, revision, last });
const progress = (...revisions: number[]) => ({ type: "progress", revisions });

test("a watch over shards sees each change once, also if it breaks within a revision", async () => {
  const start = [at(0, 1), at(1, 1), at(2, 1)];
  const connections = [
    [progress(...start), put("a", at(2, 5)), put("b", at(0, 3)), put("c", at(1, 4), false)],
    [put("d", at(0, 4)), put("c", at(1, 4), false), put("e", at(1, 4))],
    [progress(at(0, 9), at(1, 4), at(2, 5)), put("f", at(2, 6))],
  ];
  const { kv, asked } = shardedClient((_, nth) => lines(...(connections[nth - 1] ?? [])));
  const seen: string[] = [];
  let place: readonly number[] = [];
  for await (const { key, revisions } of kv.typed(text).watch()) {
    place = revisions;
    if (seen.push(key) === 6) break;
  }
  assert.is(seen.join(""), "abcdef");
  assert.equal(place, [at(0, 9), at(1, 4), at(2, 6)]);
  const sinces = asked.map(({ path }) => new URLSearchParams(path.split("?")[1]).get("since"));
  const second = [at(0, 3), at(1, 1), at(2, 5)];
  assert.equal(sinces, [null, second.join(), [at(0, 4), at(1, 4), at(2, 5)].join()]);
});

test("`since` counts as it was at the call, and has to be revisions", async () => {
  const { kv, asked } = shardedClient(() => lines(put("a", 8, false)));
  const since = [7];
  const changes = kv.watch({ since });
  since[0] = 1;
  assert.equal((await changes.next()).value?.revisions, [7]);
  await changes.return();
  assert.match(asked[0]?.path ?? "", /since=7$/);
  for (const wrong of [[], ["7"]]) {
    assert.throws(() => kv.watch({ since: wrong as never }), /`since` is a revision, or/);
  }
});

test("a split deletion tells what has become of each part", async () => {
  const { kv } = shardedClient(
    ({ path }) => {
      if (path.includes("/shards/0/")) return new Response('{"deleted":4}', written(7));
      if (path.includes("/shards/1/")) return problem(413, "too_large", { outcome: "not_applied" });
      if (path.includes("/shards/2/")) return problem(504, "timeout", { outcome: "unknown" });
      return crossing();
    },
    { idempotencyKeys: false },
  );
  const { outcome, message, parts = [] } = await kvErrorOf(kv.deleteRange({ prefix: "cart/" }));
  assert.is(outcome, "unknown");
  assert.match(message, /^applied on shard 0; not_applied on shard 1; unknown on shard 2: /);
  assert.equal(
    parts.map((part) => [part.shard, part.outcome, part.deleted, part.error?.code]),
    [
      [0, "applied", 4, undefined],
      [1, "not_applied", 0, "too_large"],
      [2, "unknown", 0, "timeout"],
    ],
  );
});

test("a split deletion that no shard has applied is `not_applied`", async () => {
  const { kv } = shardedClient(({ path }) =>
    path.includes("/shards/") ? problem(403, "forbidden") : crossing(),
  );
  const { code, outcome } = await kvErrorOf(kv.deleteRange({ prefix: "cart/" }));
  assert.equal([code, outcome], ["forbidden", "not_applied"]);
});

test("a deletion with a limit is `not_applied` if the only shard with keys rejects it", async () => {
  const { kv } = shardedClient(({ method, path }) => {
    const rows = [{ key: keyOn(1), revision: at(1, 5) }];
    if (method === "GET") return Response.json({ rows, revisions: [1, at(1, 5), at(2, 1)] });
    return path.includes("/shards/") ? problem(403, "forbidden") : crossing();
  });
  const { code, outcome } = await kvErrorOf(kv.deleteRange({ prefix: "cart/" }, { limit: 5 }));
  assert.equal([code, outcome], ["forbidden", "not_applied"]);
});

test("an error has the keys and the shard that the node names", async () => {
  const both = [keyOn(0), keyOn(1)] as const;
  const { kv } = shardedClient(({ path }) => {
    if (path.endsWith("/txn")) return problem(400, "cross_shard", { keys: both });
    return problem(
      507,
      "no_space",
      path.endsWith("/odd") ? { keys: [1], shard: "" } : { shard: 0 },
    );
  });
  const deletions = both.map((key) => ({ op: "delete", key }) as const);
  assert.equal(
    (
      await kvErrorOf(
        kv
          .txn()
          .do(...deletions)
          .commit(),
      )
    ).keys,
    both,
  );
  assert.is((await kvErrorOf(kv.put(keyOn(0), ""))).withOutcome("unknown").shard, 0);
  const odd = await kvErrorOf(kv.put("odd", ""));
  assert.equal(["keys" in odd, "shard" in odd], [false, false]);
});

test("values count once if their first request had no result, and its answer told the shards", async () => {
  const idempotencyKeys = new Set<string | null>();
  const { kv } = shardedClient(({ path, headers }, nth) => {
    if (path.includes("/shards/0/")) return crossing();
    idempotencyKeys.add(headers.get("Idempotency-Key"));
    return nth === 1 ? problem(500, "internal", { outcome: "unknown" }) : written(7);
  });
  kv.series.count(keyOn(2));
  assert.is((await kvErrorOf(kv.series.flush())).outcome, "unknown");
  await kv.series.flush();
  assert.is(idempotencyKeys.size, 1);
});

test("values for a shard that fails wait, and those for other shards are sent once", async () => {
  let isDown = true;
  const taken: string[] = [];
  const { kv } = shardedClient(({ body }) => {
    const names = (JSON.parse(body) as { values: { name: string }[] }).values.map((v) => v.name);
    if (names.length > 1) return crossing();
    if (isDown && names[0] === keyOn(0)) return problem(507, "no_space");
    taken.push(...names);
    return written(7);
  });
  for (const shard of [0, 1, 2]) kv.series.count(keyOn(shard));
  assert.is((await kvErrorOf(kv.series.flush())).code, "no_space");
  assert.equal(taken, [keyOn(1), keyOn(2)]);
  isDown = false;
  await kv.series.flush();
  assert.equal(taken, [keyOn(1), keyOn(2), keyOn(0)]);
});

test("the client of a shard asks once for the map, and its calls can be aborted meanwhile", async () => {
  let answer = (): void => {};
  const map = new Promise<Response>((resolve) => (answer = () => resolve(Response.json({}))));
  const { kv, asked } = shardedClient(({ path }) => (path.endsWith("/shards") ? map : written(7)));
  const given = new AbortController();
  const aborted = kvErrorOf(kv.shardOf(keyOn(1)).put("a", "", { signal: given.signal }));
  const waiting = kv.shardOf(keyOn(2)).put("b", "");
  given.abort();
  const { code, outcome } = await aborted;
  assert.equal([code, outcome], ["aborted", "not_applied"]);
  answer();
  await waiting;
  assert.equal(
    asked.map(({ path }) => path),
    ["/keyspaces/shop/v1/shards", "/keyspaces/shop/shards/2/v1/kv/b"],
  );
  assert.throws(() => kv.shardOf(undefined as never), /`key` is undefined; use a string/);
});

test("the wait for the map counts towards the time limit of a call", async () => {
  const now = performance.now.bind(performance);
  const { kv, asked } = shardedClient(async ({ path }) => {
    await new Promise(setImmediate);
    // The map takes all the time of a call.
    if (path.endsWith("/shards")) performance.now = () => now() + 3_000;
    return written(7);
  });
  try {
    const shard = kv.shardOf(keyOn(1));
    const calls = [shard.put(keyOn(1), ""), shard.open({ method: "GET", path: "/v1/watch" })];
    const errors = await Promise.all(calls.map(kvErrorOf));
    assert.equal(
      errors.map(({ code, outcome }) => `${code} ${outcome}`),
      ["timeout not_applied", "timeout undefined"],
    );
    assert.is(asked.length, 1);
    await shard.put(keyOn(1), "");
  } finally {
    performance.now = now;
  }
});

test("without shards, the client of a shard covers the whole keyspace", async () => {
  const { kv, asked } = fakeClient(({ path }) => {
    const answer = path.endsWith("/shards")
      ? Response.json({ shards: [{ nodes: [1] }] })
      : written(7);
    answer.headers.set("X-KV-Keyspace", "1");
    return answer;
  });
  kv.shardOf("a").close();
  await kv.shardOf("a").put("b", "");
  await kv.keyspace("mail").shardOf("a").put("b", "");
  assert.equal(
    asked.map(({ path }) => path),
    ["/v1/kv/b", "/keyspaces/mail/v1/shards", "/keyspaces/mail/v1/kv/b"],
  );
  assert.equal([(await kv.shards()).length, (await kv.keyspace("mail").shards()).length], [1, 1]);
});

test.run();
