/** A watch neither leaves out nor repeats a change, wherever a connection breaks. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { bytes, connect, KvError } from "../../client/client.ts";
import { until } from "../e2e/wait.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, type Handler, lines, problem } from "./fake-server.ts";

simulateTimeInEachTest();

const put = (key: string, revision: number, last = true) => ({
  type: "put",
  key,
  value: `${key}${revision}`,
  revision,
  ...(last ? { last } : {}),
});

async function take(
  handler: Handler,
  count: number,
  selection: { readonly prefix: string; readonly since?: number } = { prefix: "" },
) {
  const { kv, asked } = fakeClient(handler);
  const got: string[] = [];
  for await (const change of kv.watch(selection)) {
    got.push(`${change.type} ${change.key} ${change.revision} ${change.text()}`);
    if (got.length === count) break;
  }
  const since = asked.map(({ path }) => new URLSearchParams(path.split("?")[1]).get("since"));
  return { got, since };
}

test("it goes on behind the last whole revision", async () => {
  const answers = [lines(put("a", 5), put("b", 6)), lines(put("c", 9))];
  const { got, since } = await take((_, nth) => answers[nth - 1] ?? lines(), 3);
  assert.equal(got, ["put a 5 a5", "put b 6 b6", "put c 9 c9"]);
  assert.equal(since, [null, "6"]);
});

test("a revision that broke off comes again, and what was given of it is left out", async () => {
  const answers = [
    lines(put("a", 5), put("b", 7, false), put("c", 7, false)),
    lines(put("b", 7, false)),
    lines(put("b", 7, false), put("c", 7, false), put("d", 7), put("e", 8)),
  ];
  const { got, since } = await take((_, nth) => answers[nth - 1] ?? lines(), 5);
  assert.equal(
    got.map((text) => text.split(" ").slice(1, 3).join("")),
    ["a5", "b7", "c7", "d7", "e8"],
  );
  assert.equal(since, [null, "5", "5"]);
});

test("after close(), changes that have arrived already are not returned", async () => {
  const { kv } = fakeClient(() => lines(put("a", 5), put("b", 6), put("c", 7)));
  const changes = kv.watch({ since: 4 });
  assert.is((await changes.next()).value?.key, "a");
  kv.close();
  assert.is((await kvErrorOf(changes.next())).code, "aborted");
});

test("a program that saves the revisions of last changes misses none after a restart", async () => {
  const history = [put("a", 5), put("b", 7, false), put("c", 7, false), put("d", 7), put("e", 8)];
  const got = new Set<string>();
  let saved = 4;
  // The program stops after so many changes, and starts again.
  for (const count of [1, 1, 2, 3, 1]) {
    const { kv } = fakeClient(() => lines(...history.filter(({ revision }) => revision > saved)));
    let left = count;
    for await (const { key, revision, last } of kv.watch({ since: saved })) {
      got.add(key);
      if (last) saved = revision;
      if (--left === 0) break;
    }
  }
  assert.equal([[...got].join(""), saved], ["abcde", 8]);
});

test("a change of a typed store tells whether it is the last of its revision", async () => {
  const { kv } = fakeClient(() => lines(put("x/a", 7, false), put("x/b", 7)));
  const found = [];
  for await (const { key, last } of kv.typed(bytes, "x/").watch({ since: 6 })) {
    if (found.push([key, last]) === 2) break;
  }
  assert.equal(found, [
    ["a", false],
    ["b", true],
  ]);
});

test("progress moves the place to go on from", async () => {
  const answers = [lines({ type: "progress", revision: 40 }), lines(put("a", 41))];
  const { since } = await take((_, nth) => answers[nth - 1] ?? lines(), 1);
  assert.equal(since, [null, "40"]);
});

test("a node that lags behind, or is gone, is passed over", async () => {
  const answers = [
    lines(put("a", 5)),
    problem(400, "bad_request", { field: "since" }),
    problem(503, "no_leader"),
    lines(put("b", 6)),
  ];
  const { got } = await take((_, nth) => answers[nth - 1] ?? lines(), 2);
  assert.equal(got, ["put a 5 a5", "put b 6 b6"]);
});

test("a signal ends it, whether it comes with the selection or with the options", async () => {
  const { kv, asked } = fakeClient(() => lines(put("a", 5)));
  const stop = new AbortController();
  const watches = [
    kv.watch({ prefix: "a", signal: stop.signal }),
    kv.watch({ prefix: "a" }, { signal: stop.signal }),
    kv.typed(bytes, "a").watch({ signal: stop.signal }),
  ];
  for (const watch of watches) assert.is((await watch.next()).value?.revision, 5);
  assert.is(asked.at(-1)?.path, "/v1/watch?prefix=a");
  stop.abort();
  for (const watch of watches) assert.is((await kvErrorOf(watch.next())).code, "aborted");
});

test("history that is gone ends it with the oldest revision", async () => {
  const { kv } = fakeClient(() => problem(410, "compacted", { oldestRevision: 90 }));
  try {
    for await (const change of kv.watch({ prefix: "", since: 3 })) assert.unreachable(change.key);
    assert.unreachable();
  } catch (error) {
    if (!KvError.is(error, "compacted")) throw error;
    assert.is(error.oldestRevision, 90);
  }
});

test("a node that remembers less is passed over for one that remembers more", async () => {
  const { kv, asked } = fakeClient(({ origin }, nth) =>
    nth === 1 || (nth > 2 && origin === asked[0]?.origin)
      ? problem(410, "compacted", { oldestRevision: 90 })
      : lines(put("a", 5)),
  );
  const { value } = await kv.watch({ prefix: "", since: 3 }).next();
  assert.equal([value?.revision, asked.length], [5, 2]);
  assert.is.not(asked[0]?.origin, asked[1]?.origin);
});

test("where none remembers, it is told from where the best of them does", async () => {
  const { kv, asked } = fakeClient((_, nth) =>
    problem(410, "compacted", { oldestRevision: nth === 1 ? 70 : 90 }),
  );
  const error: unknown = await kv
    .watch({ prefix: "", since: 3 })
    .next()
    .catch((reason: unknown) => reason);
  assert.ok(KvError.is(error, "compacted"), String(error));
  assert.equal([error.oldestRevision, asked.length], [70, 2]);
});

test("a signal ends it, and so does close()", async () => {
  for (const way of ["signal", "close"]) {
    const { kv } = fakeClient(() => lines(put("a", 5)));
    const controller = new AbortController();
    const changes = kv.watch({ key: "a" }, { signal: controller.signal });
    await changes.next();
    if (way === "signal") controller.abort();
    else kv.close();
    try {
      await changes.next();
      assert.unreachable(way);
    } catch (error) {
      assert.ok(KvError.is(error, "aborted"), String(error));
    }
  }
});

test("`return` ends a watch that waits for a change, as a stream does when it is destroyed", async () => {
  const begun: AbortSignal[] = [];
  const kv = connect("one:1", {
    discover: false,
    fetch: async (_, { signal }) => {
      if (signal instanceof AbortSignal) begun.push(signal);
      // No line ever comes.
      const body = new ReadableStream({
        start: (controller) => signal?.addEventListener("abort", () => controller.error("aborted")),
      });
      return new Response(body);
    },
  });
  const reader = { path: () => "/v1/watch", read: () => null };
  const watches = [kv.watch({}), kv.typed(bytes).watch(), kv.follow(reader)];
  for (const [at, watch] of watches.entries()) {
    const next = watch.next();
    await until("the watch has begun", 5_000, async () => begun.length === at + 1);
    assert.equal(await watch.return(undefined as never), { done: true, value: undefined });
    assert.equal(await next, { done: true, value: undefined });
    assert.is(begun[at]?.aborted, true);
  }
});

test("a deleted row has no value", async () => {
  const gone = { type: "delete", key: "a", revision: 5, last: true };
  const { kv } = fakeClient(() => lines(gone));
  const { value } = await kv.watch({ key: "a" }).next();
  assert.ok(value);
  assert.equal([value.type, value.value, value.text()], ["delete", undefined, ""]);
});

test.run();
