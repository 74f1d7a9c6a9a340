/** Indexes in the client: on a simulated cluster, and with fake nodes for the responses that real ones give at no chosen moment. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client, type KindObjects } from "../../../../../client/client.ts";
import { deletePages } from "../../../../../client/keys/delete-listed.ts";
import { CallEffect } from "../../../../../client/values/call-effect.ts";
import { object } from "../../../../../client/objects/object.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { simulateTime } from "../../../../fake-time.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { fakeClient, problem } from "../../../../client/fake-server.ts";
import { allOf } from "../../../../client/store.ts";

interface Player {
  team: "red" | "blue";
  score: number;
  address?: { city: string };
  joined?: Date;
  tags?: string[];
  coach?: Player;
}

const playersOf = (kv: Client) => kv.typed(json<Player>(), "player/");
const rankingOf = (kv: Client) => playersOf(kv).index(["team", "score"]);
const definition = { prefix: "player/", fields: ["team", "score"], flat: false };

const story = (name: string, run: (kv: Client) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => run(lab.kv)));

story("an index is created, queried and dropped", async (kv) => {
  const [players, ranking] = [playersOf(kv), rankingOf(kv)];
  for (const score of [100, 9, -1]) await players.put(`r${score}`, { team: "red", score });
  await players.put("b", { team: "blue", score: 50 });
  await kv.put("player/broken", "{");
  assert.is(await ranking.status(), undefined);
  assert.equal(await ranking.create(), { created: true });
  assert.equal(await ranking.create(), { created: false });
  assert.equal(await ranking.status(), { ...definition, state: "ready", entries: 4, skipped: 1 });
  assert.equal(await allOf(ranking.keys()), ["b", "r-1", "r9", "r100"]);
  const range = { equals: ["red"], start: 0, end: 100 } as const;
  assert.equal(await allOf(ranking.list(range)), [await players.get("r9")]);
  assert.is((await ranking.first({ reverse: true }))?.value.score, 100);
  assert.is(await ranking.first({ equals: ["blue", 0] }), undefined);
  assert.is(await ranking.count({ equals: ["red"], level: "local" }), 3);
  assert.equal(
    [await ranking.drop(), await ranking.drop()],
    [{ deleted: true }, { deleted: false }],
  );
  const { code, field } = await kvErrorOf(ranking.first());
  assert.equal([code, field], ["not_found", "index"]);
});

story("a query sees the earlier writes that the program has not awaited", async (kv) => {
  const ranking = rankingOf(kv);
  await ranking.create();
  const [, count, first] = await Promise.all([
    playersOf(kv).update("ada", () => ({ team: "red", score: 1 })),
    ranking.count({ start: "red" }),
    ranking.first({ start: "red" }),
  ]);
  assert.equal([count, first?.key], [1, "ada"]);
});

story("an index of objects has the states of all versions, and no rows", async (kv) => {
  const migrate = (old: object) => ({ status: "new", ...old, total: 7 });
  const order = object(
    "order",
    { status: "new", total: 0 },
    {
      open({ state, rows }) {
        state.status = "open";
        rows.set("line", { status: "open" });
      },
    },
    { version: 2, migrate },
  );
  await kv.put("order/1", '{"status":"open"}');
  await kv.object(order, "2").open();
  const byStatus = kv.objects(order).index(["status"]);
  await byStatus.create();
  const found = await allOf(byStatus.list({ equals: ["open"] }));
  assert.equal(
    found.map(({ id, state }) => `${id}: ${state.total}`),
    ["1: 7", "2: 0"],
  );
});

test("a listing passes empty pages, and has a cursor only at its end", async () => {
  const { kv, asked } = fakeClient((_, nth) => {
    const rows = nth === 2 ? [] : [{ key: `player/${nth}`, revision: 1 }];
    return Response.json({ rows, revision: 1, cursor: `c${nth}` });
  });
  const page = rankingOf(kv).keys({ limit: 2, cursor: "c0" });
  assert.equal([await allOf(page), page.cursor], [["1", "3"], "c3"]);
  assert.equal(
    asked.map(({ path }) => /cursor=(\w+)/.exec(path)?.[1]),
    ["c0", "c1", "c2"],
  );
  const stopped = rankingOf(kv).keys({ cursor: null });
  await stopped.next();
  await stopped.return();
  assert.throws(() => stopped.cursor, /only at the end/);
});

test("values that JSON would change and unknown options are rejected without a request", async () => {
  const { kv, asked } = fakeClient(() => problem(403, "forbidden"));
  const ranking = rankingOf(kv);
  const assertRejects = async (field: string, call: () => unknown): Promise<void> => {
    const error = await kvErrorOf((async () => call())());
    assert.equal([error.code, error.field], ["bad_request", field]);
  };
  for (const value of [undefined, NaN, Infinity, new Date(), 1n, [], {}] as never[]) {
    await assertRejects("equals", () => ranking.first({ equals: [value] }));
    if (value !== undefined) await assertRejects("end", () => ranking.count({ end: value }));
  }
  for (const method of ["create", "drop", "status", "list", "keys", "first", "count"] as const)
    await assertRejects("revision", () =>
      ranking[method]({ signal: undefined, revision: 1 } as never),
    );
  await assertRejects("equals", () => ranking.list({ equals: "red" as never }));
  await assertRejects("wait", () => ranking.create({ wait: "5s" as never }));
  await assertRejects("fields", () => playersOf(kv).index(["team,score" as never]));
  await assertRejects("unique", () => playersOf(kv).index(["team"], { unique: 1 } as never));
  await assertRejects("sparse", () => playersOf(kv).index(["team"], { sparse: true } as never));
  await assertRejects("flat", () => kv.objects("order").index(["a"], { flat: false } as never));
  await assertRejects("equals", () => kv.objects("order").list({ equals: ["open"] } as never));
  assert.equal(asked, []);
});

test("`create` waits for its own index until it is ready or dropped, or the signal aborts", async () => {
  using _time = simulateTime();
  let state = "building";
  const other = { ...definition, flat: true, state: "ready" };
  const { kv } = fakeClient(() =>
    Response.json({ created: true, state: "building", indexes: [other, { ...definition, state }] }),
  );
  const ranking = rankingOf(kv);
  await ranking.create({ wait: false });
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 20_000);
  const { code, outcome } = await kvErrorOf(ranking.create({ signal: stop.signal }));
  assert.equal([code, outcome], ["aborted", "unknown"]);
  setTimeout(() => (state = "ready"), 20_000);
  await ranking.create();
  assert.is(state, "ready");
  state = "dropping";
  assert.is((await kvErrorOf(ranking.create())).code, "conflict");
});

test("`create` does not wait for a build that lacks space", async () => {
  const status = { ...definition, state: "building", paused: "quota" };
  const { kv } = fakeClient(() => Response.json({ created: true, ...status, indexes: [status] }));
  assert.is((await kvErrorOf(rankingOf(kv).create())).code, "no_space");
});

test("a count may take longer than a call", async () => {
  using _time = simulateTime();
  const { kv } = fakeClient(
    async ({ path }) => {
      if (path !== "/readyz") await new Promise((resolve) => setTimeout(resolve, 9_000));
      return Response.json({ count: 7 });
    },
    { longReadTimeout: "1m" },
  );
  assert.is(await rankingOf(kv).count(), 7);
});

story("`startsWith` selects the texts with that beginning", async (kv) => {
  const letters = ["", "\0", "a", "b", "\ud7ff", "\ue000", "\uffff", "🐟", "\u{10ffff}"];
  const texts = [...new Set(letters.flatMap((one) => letters.map((other) => one + other)))];
  const store = kv.typed(json<{ text: string | number }>());
  await Promise.all([...texts, 7].map((text, at) => store.put(`${at}`, { text })));
  const index = store.index(["text"]);
  await index.create();
  for (const startsWith of texts) {
    const { length } = texts.filter((text) => text.startsWith(startsWith));
    assert.is(await index.count({ startsWith }), length);
  }
  for (const wrong of [{ start: "a" }, { end: "b" }, { startsWith: 7 }, { startsWith: "\ud83d" }])
    assert.is(
      (await kvErrorOf(index.first({ startsWith: "a", ...wrong } as never))).field,
      "startsWith",
    );
});

story("`first` returns a key before its deadline", async (kv) => {
  await rankingOf(kv).create();
  await playersOf(kv).put("ada", { team: "red", score: 1 }, { ttl: "1h" });
  assert.ok((await rankingOf(kv).first())?.ttlMs);
});

story("`deleteMatches` keeps a key that changes after it was listed", async (kv) => {
  const [players, ranking] = [playersOf(kv), rankingOf(kv)];
  await ranking.create();
  for (const score of [1, 2, 3, 4]) await players.put(`${score}`, { team: "red", score });
  async function* overtakenPages() {
    const rows = (await allOf(kv.list({ limit: 2 }))).map((entry) => entry.toJSON());
    await players.put("1", { team: "blue", score: 1 });
    yield { rows, prefixes: [], revisions: [] };
  }
  const deletion = { txn: () => kv.txn(), effect: new CallEffect(), call: {} };
  assert.equal(await deletePages(overtakenPages(), deletion), { deleted: 1, changed: 1 });
  assert.equal(await ranking.deleteMatches({ reverse: true, limit: 1 }), {
    deleted: 1,
    changed: 0,
  });
  assert.equal(await allOf(players.keys()), ["1", "3"]);
});

test("`deleteMatches` rejects unset parts, a query of all keys, and objects", async () => {
  const { kv, asked } = fakeClient(() => problem(403, "forbidden"));
  const unset = ["equals", "start", "end", "startsWith", "limit"].flatMap((name) =>
    [undefined, null].map((value) => ({ equals: ["red"], limit: 1, [name]: value })),
  );
  const others = [undefined, {}, { equals: [] }, { equals: [undefined] }, { startsWith: "" }];
  const calls = [...unset, ...others, { start: "" }, { limit: Infinity }].map((query) =>
    rankingOf(kv).deleteMatches(query as never),
  );
  calls.push(kv.objects("order").index(["status"]).deleteMatches({ limit: 1 }));
  for (const { code, outcome } of await Promise.all(calls.map((call) => kvErrorOf(call))))
    assert.equal([code, outcome], ["bad_request", "not_applied"]);
  assert.equal(asked, []);
});

test("`deleteRange` names `deleteMatches` if it gets the query of an index", async () => {
  const { kv } = fakeClient(() => problem(403, "forbidden"));
  const range = { prefix: "a" };
  for (const query of [{ equals: ["a"] }, { startsWith: "a" }]) {
    for (const call of [
      () => kv.deleteRange({ ...range, ...query }),
      () => kv.deleteRange(range, query as never),
      () => playersOf(kv).deleteRange({ ...range, ...query }),
      async () =>
        kv
          .txn()
          .do({ op: "deleteRange", ...range, ...query })
          .commit(),
    ])
      assert.match((await kvErrorOf(call())).message, "deleteMatches");
  }
});

/** Each query finds another row. A `get` finds its key at the revision `found`. */
function expiringIndex(rowAt: (nth: number) => { ttlMs?: number; found?: number }) {
  let nth = -1;
  const { kv, asked } = fakeClient(async ({ path }) => {
    await new Promise((resolve) => setTimeout(resolve, 100));
    const isQuery = path.includes("/indexes/");
    const { ttlMs, found } = rowAt(isQuery ? ++nth : nth);
    const rows = [{ key: `player/${nth}`, value: "{}", revision: 1, ttlMs }];
    if (isQuery) return Response.json({ rows, revision: 1 });
    if (found === undefined) return problem(404, "not_found");
    return new Response("{}", { headers: { etag: `"${found}"`, "x-kv-revision": `${found}` } });
  });
  return { index: rankingOf(kv), asked };
}

test("`first` confirms a key that has a deadline", async () => {
  using _time = simulateTime();
  for (const [row, key, requests] of [
    [{}, "0", 1],
    [{ ttlMs: 1, found: 1 }, "0", 2],
    [{ ttlMs: 500, found: 2 }, "0", 2],
    [{ ttlMs: 1, found: 2 }, "1", 3],
    [{ ttlMs: 500 }, "1", 3],
  ] as const) {
    const { index, asked } = expiringIndex((nth) => (nth === 0 ? row : {}));
    assert.is((await index.first({ level: "lease" }))?.key, key);
    assert.is(asked.filter(({ path }) => path.includes("level=lease")).length, requests);
  }
});

test("`first` skips overdue keys only until its time limit or its signal", async () => {
  using _time = simulateTime();
  const { index } = expiringIndex(() => ({ ttlMs: 1 }));
  assert.is((await kvErrorOf(index.first())).code, "timeout");
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 550);
  assert.is((await kvErrorOf(index.first({ signal: stop.signal }))).code, "aborted");
});

/** Only the compiler reads this function. */
export function checkTypes(kv: Client, objects: KindObjects<Player>): unknown {
  const [players, ranking] = [playersOf(kv), rankingOf(kv)];
  players.index(["address.city", "joined"]).list({ equals: [null], start: "2026" });
  players.index(["coach.coach.coach.coach.score"]).list({ equals: [1] });
  kv.typed(json())
    .index(["any.path", "b"])
    .list({ equals: [true], end: 1 });
  kv.objects("order")
    .index(["status"])
    .list({ equals: ["open"] });
  const score = Date.now() > 0 ? 1 : undefined;
  ranking.list({ equals: score === undefined ? ["red"] : ["red", score], limit: 1 });
  void ranking.count({ equals: score === undefined ? [] : ["red"] });
  // @ts-expect-error an equality is never undefined
  void ranking.count({ equals: score === undefined ? undefined : ["red"] });
  // @ts-expect-error a bound needs a fixed number of values
  ranking.list({ equals: score === undefined ? ["red"] : ["red", score], start: 1 });
  // @ts-expect-error a value is never undefined
  ranking.list({ equals: ["red", score] });
  // @ts-expect-error no such field
  players.index(["address.town"]);
  // @ts-expect-error an array always counts as null
  players.index(["tags"]);
  // @ts-expect-error no such field
  objects.index(["points"]);
  // @ts-expect-error no such team
  ranking.list({ equals: ["green"] });
  // @ts-expect-error the bound of a score is a number
  ranking.list({ equals: ["red"], start: "1" });
  // @ts-expect-error the bound of a team is a string
  ranking.list({ end: 1 });
  // @ts-expect-error no field is left for a bound
  ranking.list({ equals: ["red", 1], start: 1 });
  // @ts-expect-error a score is no text
  ranking.list({ equals: ["red"], startsWith: "1" });
  // @ts-expect-error more values than fields
  ranking.list({ equals: ["red", 1, 1] });
  return objects satisfies KindObjects<unknown>;
}

test.run();
