/** Queries on simulated nodes: while nodes are killed, on shards, and on cold disks. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, op, type FoundPage } from "../../../../../client/client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { dropCaches, longestPutMs, withCluster } from "../../../../lab/cold-disks.ts";

interface Account {
  readonly cents: number;
  readonly group: number;
}

const count = 1_200;
const names = Array.from({ length: count }, (_, at) => String(1_000 + at));

test("while nodes are killed, no sum and no page shows half a transfer", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const accounts = lab.kv.typed(json<Account>(), "a/");
    await Promise.all(names.map((name) => accounts.put(name, { cents: 100, group: +name % 2 })));
    await accounts.index(["group", "cents"]).create();
    const state = { isOver: false, transfers: 0 };
    async function transfer(): Promise<void> {
      for (; !state.isOver; state.transfers++) {
        const at = Math.floor(lab.random() * (count / 2));
        const pair = [names[at], names[count - 2 - at + (at % 2) * 2]] as string[];
        await lab.kv
          .transact(async (tx) => {
            const values = await Promise.all(pair.map((name) => tx.get(accounts, name)));
            for (const [nth, { cents, group }] of (values as Account[]).entries())
              tx.put(accounts, pair[nth] as string, { cents: cents + (nth ? 7 : -7), group });
          })
          .catch((error: unknown) => assert.instance(error, KvError));
      }
    }
    async function sums(): Promise<number[]> {
      const [byEntries, byValues, page] = await Promise.all([
        accounts.totals({ sum: "cents" }),
        accounts.totals({ where: { KEY: op.not("") }, sum: "cents" }),
        accounts.findMany({ where: { group: 0 }, orderBy: { cents: "desc" } }),
      ]);
      const listed = page.items.reduce((all, { value }) => all + (value?.cents ?? 0), 0);
      return [byEntries[0]?.sum ?? 0, byValues[0]?.sum ?? 0, 2 * listed];
    }
    const writers = Array.from({ length: 4 }, transfer);
    for (const [at, node] of lab.nodes.entries()) {
      const [running, killed] = [sums(), at === 0 ? lab.leader : node];
      await lab.sleep(1 + at);
      killed.kill();
      assert.equal(await running, [100 * count, 100 * count, 100 * count]);
      killed.start();
      assert.equal(await sums(), [100 * count, 100 * count, 100 * count]);
    }
    state.isOver = true;
    await Promise.all(writers);
    assert.ok(state.transfers > 10);
  }));

test("the pages and totals of shards are merged", () =>
  simulate({ seeds: 1, keyspace: { name: "shop", shards: 3 } }, async (lab) => {
    const accounts = lab.kv.typed(json<Account>(), "");
    const all = names
      .slice(0, 60)
      .map((name) => ({ name, cents: (+name * 7) % 11, group: +name % 2 }));
    await Promise.all(all.map(({ name, ...value }) => accounts.put(name, value)));
    const expected = all.filter(({ cents }) => cents > 2).sort((a, b) => a.cents - b.cents);
    for (const isIndexed of [false, true]) {
      if (isIndexed) await accounts.index(["cents"]).create();
      const query = { where: { cents: op.gt(2) }, orderBy: { cents: "asc" }, limit: 7 } as const;
      const keys: string[] = [];
      for (let cursor: string | null | undefined = null; cursor !== undefined;) {
        const page: FoundPage<{ key: string }> = await accounts.findMany({ ...query, cursor });
        assert.equal([page.index, page.revisions.length], [isIndexed ? ["cents"] : null, 3]);
        keys.push(...page.items.map(({ key }) => key));
        cursor = page.cursor;
      }
      assert.equal(
        keys,
        expected.map(({ name }) => name),
      );
      assert.is(await accounts.count({ where: query.where }), expected.length);
    }
    assert.equal(await accounts.totals({ by: "group", sum: "group" }), [
      { value: 0, count: 30, sum: 0 },
      { value: 1, count: 30, sum: 30 },
    ]);
  }));

test("a query of cold rows does not hold up a put", () =>
  withCluster(async (lab, cluster) => {
    const accounts = lab.kv.typed(json<Account>(), "a/");
    await Promise.all(names.map((name) => accounts.put(name, { cents: 1, group: 0 })));
    for (const isIndexed of [false, true]) {
      if (isIndexed) await accounts.index(["group"]).create();
      dropCaches(cluster);
      const longestMs = await longestPutMs(lab, async () =>
        assert.is((await accounts.totals({ where: { group: 0 }, sum: "cents" }))[0]?.sum, count),
      );
      assert.ok(longestMs < 50, `${longestMs} ms`);
    }
  }));

test("a scan of cold rows takes the rows that writes replace ahead of it", () =>
  withCluster(async (lab, cluster) => {
    const accounts = lab.kv.typed(json<Account>(), "a/");
    await Promise.all(names.map((name) => accounts.put(name, { cents: 1, group: 0 })));
    dropCaches(cluster);
    const state = { isOver: false, writes: 0 };
    async function rewriteFromEnd(): Promise<void> {
      for (; !state.isOver; state.writes++)
        await accounts.put(names.at(-1 - state.writes) as string, { cents: 1, group: 1 });
    }
    // A query waits for the earlier writes of its client, so it begins first.
    const summed = accounts.totals({ sum: "cents" }).finally(() => (state.isOver = true));
    const [[total]] = await Promise.all([summed, rewriteFromEnd()]);
    assert.is(total?.sum, count);
    assert.ok(state.writes > 3, `${state.writes} writes`);
  }));

test.run();
