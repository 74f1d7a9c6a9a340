/** `live` of a typed store. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client, type FoundPage } from "../../../../../client/client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { fakeClient, lines, problem } from "../../../../client/fake-server.ts";
import { withStore } from "../../../../client/store.ts";

const tasksOf = (kv: Client) => kv.typed(json<{ org: string; due: number }>(), "task/");
const query = { where: { org: "a" }, orderBy: { due: "asc" }, limit: 2 } as const;

type Page = FoundPage<{ key: string; revision: number }>;

const textOf = ({ items, cursor }: Page): string =>
  items.map(({ key }) => key).join("") + (cursor === undefined ? "" : "+");

const stampOf = (page: Page): string => textOf(page) + page.items.map((it) => it.revision).join();

async function nextOf(pages: AsyncGenerator<Page, void>): Promise<string> {
  const { done, value } = await pages.next();
  return done === true ? "done" : textOf(value);
}

test("a page comes again when a key enters, moves, changes, leaves or expires, and when its successor leaves", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const tasks = tasksOf(lab.kv);
    const put = (key: string, due: number, org = "a") => tasks.put(key, { org, due });
    const pages = tasks.live(query);
    assert.is(await nextOf(pages), "");
    for (const [write, page] of [
      [() => put("a", 1), "a"],
      [() => put("b", 2), "ab"],
      [() => put("c", 3), "ab+"],
      [() => put("c", 3, "b"), "ab"],
      [() => put("a", 5), "ba"],
      [() => put("a", 6), "ba"],
      [() => put("b", 2, "b"), "a"],
      [() => tasks.touch("a", "1s"), ""],
    ] as const) {
      await write();
      assert.is(await nextOf(pages), page, String(write));
    }
    await pages.return();
  }));

test("a burst costs one query, and the writes of other keys cost none", async () => {
  let queries = 0;
  const onRequest = ({ url }: { url: string }) =>
    void (queries += Number(url.includes("/v1/query")));
  await withStore(
    async (kv) => {
      const tasks = tasksOf(kv);
      const pages = tasks.live(query);
      await pages.next();
      for (let due = 0; due < 20; due++) await tasks.put(`k${due}`, { org: "a", due });
      assert.is(await nextOf(pages), "k0k1+");
      const next = nextOf(pages);
      for (let due = 0; due < 5; due++) await tasks.put(`o${due}`, { org: "b", due });
      await kv.put("task/broken", "{");
      await tasks.delete("k0");
      assert.equal([await next, queries], ["k1k2+", 3]);
      await pages.return();
    },
    { onRequest },
  );
});

test("a signal, a break and a return during a wait end it, and wrong options are rejected", () =>
  withStore(async (kv) => {
    const [tasks, stop] = [tasksOf(kv), new AbortController()];
    const [aborted, returned] = [tasks.live({ ...query, signal: stop.signal }), tasks.live(query)];
    await Promise.all([aborted.next(), returned.next()]);
    const [error, end] = [kvErrorOf(aborted.next()), nextOf(returned)];
    stop.abort();
    await returned.return();
    assert.equal([(await error).code, await end], ["aborted", "done"]);
    const left = tasks.live();
    for await (const page of left) if (page.items.length === 0) break;
    assert.is(await nextOf(left), "done");
    for (const wrong of [{ level: "local" }, { where: undefined }])
      assert.is((await kvErrorOf(tasks.live(wrong as never).next())).code, "bad_request");
  }));

test("if the nodes have forgotten the changes, it begins again with a new page", async () => {
  let revision = 0;
  const { kv, asked } = fakeClient(({ path }) => {
    if (path.startsWith("/v1/watch")) return problem(410, "compacted");
    const rows = ++revision < 3 ? [] : [{ key: "task/a", value: "{}", revision, cursor: "" }];
    return Response.json({ rows, more: false, scanned: 0, index: null, revision });
  });
  const pages = tasksOf(kv).live();
  assert.equal([await nextOf(pages), await nextOf(pages)], ["", "a"]);
  assert.ok(asked.some(({ path }) => path.includes("since=2")));
  kv.close();
});

for (const [mode, layout] of [
  ["without", {}],
  ["with", { keyspace: { shards: 3 } }],
] as const)
  test(`it reaches the last state through killed leaders and an outage, without an equal page, ${mode} shards`, () =>
    simulate({ nodes: 3, seeds: 1, ...layout }, async (lab) => {
      const [tasks, stamps] = [tasksOf(lab.kv), [] as string[]];
      const pages = tasks.live(query);
      const reading = (async () => {
        for await (const page of pages) stamps.push(stampOf(page));
      })();
      const below = (limit: number) => Math.floor(lab.random() * limit);
      for (let round = 0; round < 12; round++) {
        await lab.times(4, async () => {
          const key = `${below(6)}`;
          if (below(4) === 0) await tasks.delete(key);
          else await tasks.put(key, { org: below(3) === 0 ? "b" : "a", due: below(9) });
        });
        const killed =
          round === 9 ? lab.nodes : round % 4 === 2 ? [(lab.shards[0] ?? lab).leader] : [];
        for (const node of killed) node.kill();
        await lab.sleep(round === 9 ? "30s" : "100ms");
        for (const node of killed) node.start();
        const [stamp, deadline] = [stampOf(await tasks.findMany(query)), lab.now + 30_000];
        while (stamps.at(-1) !== stamp) {
          assert.ok(lab.now < deadline, `round ${round}`);
          await lab.sleep("100ms");
        }
      }
      assert.ok(stamps.every((stamp, at) => stamp !== stamps[at - 1]));
      await pages.return();
      await reading;
    }));

test("a query after a change outlasts an outage", async () => {
  let queries = 0;
  const change = { type: "put", key: "task/a", value: "{}", revision: 2, last: true };
  const { kv } = fakeClient(
    ({ path }) => {
      if (path.startsWith("/v1/watch")) return lines(change);
      if (++queries > 1 && queries < 4) return problem(503, "unavailable");
      const rows = queries === 1 ? [] : [{ ...change, cursor: "" }];
      return Response.json({
        rows,
        more: false,
        scanned: 0,
        index: null,
        revision: 1 + rows.length,
      });
    },
    { eachNodeOnce: true },
  );
  const pages = tasksOf(kv).live();
  assert.equal([await nextOf(pages), await nextOf(pages)], ["", "a"]);
  kv.close();
});

test.run();
