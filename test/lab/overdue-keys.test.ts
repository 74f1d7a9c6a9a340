/** Requests and leases do not wait for the sweep, and reads tell the time that is left now. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import type { Lab } from "../../lab/lab.ts";
import type { StoryCluster } from "../../lab/story-cluster.ts";
import { localOrigin } from "../../node/http/local-fetch.ts";
import { must } from "../../server/base/assert.ts";
import { streamOperation } from "../../server/domains/streams/state/stream.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { withCluster as withStory } from "./cold-disks.ts";

const backlogMs = 30_000;
const value = new TextEncoder().encode("7");

/** The simulated time passes only while a call of `lab` waits, and these stories also call the stores of the nodes. */
const withCluster: typeof withStory = (story) =>
  withStory(async (lab, cluster) => {
    const limit = lab.sleep("5m").then(() => assert.unreachable("the story hangs"));
    await Promise.race([story(lab, cluster), limit]);
  });

const storeOf = (cluster: StoryCluster, id: number) =>
  must(cluster.serverOf(id), "the node runs").process.store;

const followerOf = (lab: Lab) =>
  must(
    lab.nodes.find(({ id }) => id !== lab.leader.id),
    "there is a follower",
  );

/** Runs `look` when the keys of `prepare` are overdue, behind keys whose sweep takes several seconds. */
const behindBacklog = (
  prepare: (lab: Lab, ttlMs: () => number, cluster: StoryCluster) => Promise<unknown>,
  look: (lab: Lab, cluster: StoryCluster) => Promise<void>,
) =>
  withCluster(async (lab, cluster) => {
    await lab.kv.put("first", "");
    const dueMs = lab.now + backlogMs;
    await lab.times(100, (part) => {
      const then = Array.from({ length: 128 }, (_, at) => {
        return {
          op: "put",
          key: `many/${part}/${at}`,
          value,
          contentType: null,
          ttlMs: backlogMs,
        } as const;
      });
      return storeOf(cluster, lab.leader.id).transact({
        op: "transaction",
        conditions: [],
        then,
        otherwise: [],
      });
    });
    await prepare(lab, () => Math.round(dueMs + 100 - lab.now), cluster);
    assert.ok(lab.now < dueMs - 500, "the preparation has ended before the backlog is due");
    await lab.sleep(dueMs - 500 - lab.now);
    for (const node of lab.nodes) node.slowDisk(150);
    await lab.sleep(700);
    await look(lab, cluster);
    assert.ok((await lab.kv.count({ prefix: "many/" })) > 0, "the sweep is still late");
  });

const putEach = (names: string) => (lab: Lab, ttlMs: () => number) =>
  Promise.all(names.split(" ").map((key) => lab.kv.put(key, "7", { ttl: ttlMs() })));

for (const role of ["leader", "follower"]) {
  const clientOf = (lab: Lab) => (role === "leader" ? lab.leader : followerOf(lab)).kv;

  test(`reads at a ${role} find an overdue key missing`, () =>
    behindBacklog(putEach("get lease batch condition"), async (lab) => {
      const kv = clientOf(lab);
      assert.is((await kv.get("get", { level: "local" }))?.text(), "7");
      assert.is(await kv.get("get"), undefined);
      assert.is(await kv.get("get", { level: "local" }), undefined);
      assert.is(await kv.get("lease", { level: "lease" }), undefined);
      assert.equal((await kv.getMany(["batch", "first"])).map(Boolean), [false, true]);
      assert.not((await kv.txn().when({ key: "condition", exists: true }).commit()).succeeded);
    }));

  test(`writes at a ${role} find an overdue key missing`, () =>
    behindBacklog(putEach("take touch incr create put"), async (lab) => {
      const kv = clientOf(lab);
      const [taken, touched, count, , put] = await Promise.all([
        kv.getAndDelete("take"),
        kv.touch("touch", "1h"),
        kv.incr("incr"),
        kv.put("create", "new", { ifNoneMatch: "*" }),
        kv.put("put", "new"),
      ]);
      assert.equal([taken, Boolean(touched), count.value], [undefined, false, 1]);
      assert.is((await kv.get("put"))?.createRevision, put.revision);
    }));
}

test("reads and appends at a follower find an overdue stream missing", () => {
  const ask = async (cluster: StoryCluster, id: number, request: string, headers = {}) => {
    const [method = "", name] = request.split(" ");
    const server = must(cluster.serverOf(id), "the node runs");
    return (await server.fetch(`${localOrigin}/v1/stream/${name}`, { method, headers })).status;
  };
  return behindBacklog(
    async (lab, ttlMs, cluster) => {
      // A stream lives a tenth longer than its time to live.
      const then = ["get", "head", "post", "put"].map((name) => ({
        ...streamOperation(name, "create"),
        idleMs: Math.round(ttlMs() / 1.1),
      }));
      await storeOf(cluster, lab.leader.id).transact({
        op: "transaction",
        conditions: [],
        then,
        otherwise: [],
      });
    },
    async (lab, cluster) => {
      const { id } = followerOf(lab);
      const statuses = await Promise.all([
        ask(cluster, id, "GET get"),
        ask(cluster, id, "HEAD head"),
        ask(cluster, id, "POST post", { "stream-closed": "true" }),
        ask(cluster, id, "PUT put"),
      ]);
      assert.equal(statuses, [404, 404, 404, 201]);
    },
  );
});

const codesOf = ({ kv }: Lab) => kv.typed(json<{ code: string }>(), "code/");

test("the lists of a transaction have no overdue key, also at its commit", () =>
  behindBacklog(
    async (lab, ttlMs) => {
      const codes = codesOf(lab);
      await codes.index(["code"]).create();
      await codes.put("a", { code: "1" }, { expiresAt: Date.now() + ttlMs() });
      for (const key of ["b", "c", "e"]) await codes.put(key, { code: key }, { ttl: ttlMs() });
      await codes.put("d", { code: "d" }, { ttl: "1h" });
      await codes.put("0", { code: "0" }, { ttl: "1h" });
      await codes.put("1", { code: "0" }, { ttl: ttlMs() + 700 });
    },
    async (lab) => {
      const codes = codesOf(lab);
      const counts: number[] = [];
      await lab.kv.transact(async (tx) => {
        if (counts.push((await tx.list(codes, { end: "a" })).length) === 1) await lab.sleep(800);
        tx.do({ op: "incr", key: "commits" });
      });
      assert.equal(counts, [2, 1]);
      const found = await lab.kv.transact(async (tx) => {
        const lists = [
          await tx.list(codes.index(["code"]), { equals: ["1"] }),
          await tx.list(codes, { start: "b", limit: 1 }),
          await tx.list(codes, { start: "d" }),
        ];
        tx.do({ op: "incr", key: "commits" });
        return lists.map((list) => list.map(({ key }) => key));
      });
      assert.equal(found, [[], ["d"], ["d"]]);
    },
  ));

test("an update and a get of a dot key, which read a range of one key, find it missing", () =>
  behindBacklog(putEach("code ."), async (lab) => {
    assert.is(await lab.kv.update("code", () => undefined), undefined);
    assert.is(await lab.kv.get("."), undefined);
  }));

test("the history has the expiry before the write that has named the key", () =>
  behindBacklog(putEach("n"), async (lab, cluster) => {
    await lab.kv.incr("n");
    const history = await storeOf(cluster, lab.leader.id).history("n");
    assert.equal(history.ok && history.versions.map(({ type }) => type), ["put", "expire", "put"]);
  }));

test("leases end with their keys, also after a page of leases that live", () =>
  behindBacklog(
    async (lab, ttlMs, cluster) => {
      const store = storeOf(cluster, lab.leader.id);
      // The ids are sorted as text, so those with four digits come before this one.
      await lab.times(850, () => store.sessions.grantLease(60_000));
      const granted = await store.sessions.grantLease(ttlMs());
      assert.ok(granted.ok && granted.revision < 1_000);
      await lab.times(300, () => store.sessions.grantLease(60_000));
      await lab.kv.put("held", "", { lease: granted.revision });
    },
    async (lab) => {
      await lab.sleep("1500ms");
      assert.is(await lab.kv.count({ prefix: "held" }), 0);
    },
  ));

test("the sweep of dates does not wait for times to live", () =>
  behindBacklog(putEach("n"), async (lab, cluster) => {
    const put = await storeOf(cluster, lab.leader.id).put("dated", value, {
      expiresAtMs: Date.now() + 100,
    });
    assert.ok(put.ok);
    await lab.sleep("1s");
    assert.is(await lab.kv.count({ prefix: "dated" }), 0);
  }));

test("no call in flight and no later operation revives a key whose date has passed", () =>
  withCluster(async (lab) => {
    const expiresAt = new Date(Date.now() - 3_600_000);
    for (const { kv } of lab.nodes) {
      await Promise.all([kv.put("k", "5"), kv.touch("k", expiresAt), kv.touch("k", null)]);
      assert.is(await kv.get("k"), undefined);
      await kv
        .txn()
        .do({ op: "put", key: "n", value: "5", expiresAt }, { op: "incr", key: "n" })
        .commit();
      assert.is((await kv.get("n"))?.text(), "1");
    }
  }));

test("a touch with a date as a number or a text asks for a Date", () =>
  withCluster(async (lab) => {
    for (const end of [Date.now(), new Date().toISOString()])
      assert.match(await lab.kv.touch("k", end).then(String, String), "pass `new Date");
  }));

test("a node that starts reports a hold, even without a dated key", () =>
  withCluster(async (lab, cluster) => {
    await lab.kv.put("k", "");
    const node = followerOf(lab);
    assert.ok(
      (await storeOf(cluster, node.id).transact(transactionOf([], { op: "holdDates" }))).ok,
    );
    node.kill();
    node.start();
    await lab.sleep("15s");
    assert.is(cluster.serverOf(node.id)?.process.replica?.expiryState.dates, "held");
  }));

test("an idle cluster tells the time that is left now", () =>
  withCluster(async (lab) => {
    await lab.kv.put("k", "", { ttl: "1h" });
    await lab.sleep("10s");
    for (const { kv } of lab.nodes) {
      const { results } = await kv.txn().do({ op: "get", key: "k" }).commit();
      const found = [await kv.get("k"), ...(await kv.getMany(["k", "k"])), results[0].entry];
      for await (const entry of kv.list({ prefix: "k" })) found.push(entry);
      assert.equal(
        found.map((entry) => Math.round((entry?.ttlMs ?? 0) / 2_000) * 2),
        [3_590, 3_590, 3_590, 3_590, 3_590],
      );
    }
  }));

test("a past revision keeps a deadline that was removed later", () =>
  withCluster(async (lab, cluster) => {
    const { revision } = await lab.kv.put("k", "", { ttl: "1h" });
    await storeOf(cluster, lab.leader.id).atomic({ op: "touch", key: "k" });
    assert.is((await lab.kv.get("k"))?.ttlMs, undefined);
    assert.type((await lab.kv.get("k", { revision }))?.ttlMs, "number");
  }));

test("on full disks, a get returns a key after its time to live, and never after its date", () =>
  withCluster(async (lab, cluster) => {
    await lab.kv.put("ttl", "", { ttl: "20s" });
    const store = storeOf(cluster, lab.leader.id);
    await store.put("dated", value, { expiresAtMs: Date.now() + 20_000 });
    for (const node of lab.nodes) node.fullDisk();
    await lab.sleep("30s");
    const [ttl, dated] = [await store.get("ttl"), await store.get("dated")];
    assert.equal(
      [ttl.ok && ttl.row?.key, dated.ok || dated.code],
      ["ttl", "stale"],
      JSON.stringify([ttl, dated]),
    );
    lab.heal();
    assert.is(await lab.kv.get("dated"), undefined);
  }));

test("without an overdue key, a write takes one entry", () =>
  withCluster(async (lab) => {
    const { revision } = await lab.kv.put("k", "", { ttl: "1h" });
    await lab.kv.get("k");
    assert.is((await lab.kv.put("k", "", { ifMatch: revision })).revision, revision + 1);
  }));

test.run();
