/** Gets and writes of cold rows wait for their rows in parallel, and do not block their node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Lab } from "../../lab/lab.ts";
import type { StoryCluster } from "../../lab/story-cluster.ts";
import { must } from "../../server/base/assert.ts";
import { Quota } from "../../server/replica/loop/space/quota.ts";
import { coldReadMs, dropCaches, longestPutMs, withCluster } from "./cold-disks.ts";

const count = 160;
const keys = Array.from({ length: count }, (_, at) => `k/${at}`);
/** A third of the time that the reads take one after the other. */
const parallelMs = (count * coldReadMs) / 3;

const putAll = (lab: Lab, options = {}) =>
  Promise.all(keys.map((key) => lab.kv.put(key, "old", options)));

async function assertParallel(
  lab: Lab,
  cluster: StoryCluster,
  work: () => Promise<unknown>,
): Promise<void> {
  const leader = lab.leader.id;
  dropCaches(cluster);
  const longestMs = await longestPutMs(lab, work);
  assert.ok(longestMs < parallelMs, `another put took ${longestMs} ms`);
  assert.is(lab.leader.id, leader);
}

const cases: Readonly<Record<string, (lab: Lab) => Promise<unknown>>> = {
  "single gets": (lab) =>
    Promise.all(keys.map((key) => lab.leader.kv.get(key, { level: "local" }))),
  "a batch of gets": (lab) => lab.leader.kv.getMany(keys),
  puts: putAll,
  "the deletion of a range": (lab) => lab.kv.deleteRange({ prefix: "k/" }),
};

for (const [name, work] of Object.entries(cases)) {
  test(`other puts go on during ${name}`, () =>
    withCluster(async (lab, cluster) => {
      await putAll(lab);
      await assertParallel(lab, cluster, () => work(lab));
    }));
}

test("a put does not wait while the leader fetches the rows of an earlier deletion", () =>
  withCluster(async (lab, cluster) => {
    await putAll(lab);
    const { store } = must(cluster.serverOf(lab.leader.id), "the leader runs").process;
    dropCaches(cluster);
    const both = Promise.all([
      store.deleteRange({ prefix: "k/" }),
      store.put("other", new Uint8Array()),
    ]);
    while (await lab.kv.get("k/0")) await lab.sleep(10);
    const [deletion, put] = await both;
    assert.ok(deletion.ok && put.ok);
    assert.is(deletion.deleted, count);
    assert.ok(put.revision < deletion.revision);
  }));

test("other puts go on during the revocation of a lease", () =>
  withCluster(async (lab, cluster) => {
    const lease = await lab.kv.lease("1h");
    await putAll(lab, { lease: lease.id });
    await assertParallel(lab, cluster, () => lease.end());
    assert.is(await lab.kv.count({ prefix: "k/" }), 0);
  }));

test("other puts go on while keys expire", () =>
  withCluster(async (lab, cluster) => {
    await putAll(lab, { ttl: "1s" });
    await assertParallel(lab, cluster, () => lab.sleep("2s"));
    assert.is(await lab.kv.count({ prefix: "k/" }), 0);
  }));

for (const isForwarded of [false, true]) {
  test(`above a quota, the leader fetches the rows of ${isForwarded ? "forwarded" : "its own"} writes before it tries them`, () =>
    withCluster(async (lab, cluster) => {
      await Promise.all([putAll(lab), lab.kv.put("other", "")]);
      const { kv } = must(
        lab.nodes.find(({ id }) => (id !== lab.leader.id) === isForwarded),
        "a node",
      );
      const bytes = must(Object.getOwnPropertyDescriptor(Quota.prototype, "bytes"), "a getter");
      // The cluster of a story has no option for a quota.
      Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
      try {
        await assertParallel(lab, cluster, () => Promise.all(keys.map((key) => kv.put(key, ""))));
      } finally {
        Object.defineProperty(Quota.prototype, "bytes", bytes);
      }
    }));
}

test("a write that waits for the row of its result stays before the next write", () =>
  withCluster(async (lab, cluster) => {
    await lab.kv.put("k", "old");
    const { store } = must(cluster.serverOf(lab.leader.id), "the leader runs").process;
    dropCaches(cluster);
    const value = new TextEncoder().encode("new");
    await Promise.all([
      store.atomic({ op: "getdel", key: "k" }),
      store.put("k", value),
      lab.sleep(100),
    ]);
    assert.ok(await lab.kv.get("k"));
  }));

test.run();
