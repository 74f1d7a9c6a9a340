/** A node reads no cold row of an index on its thread. The test counts the reads that have blocked a node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ColdRows } from "../../../../../lab/state/cold-rows.ts";
import { must } from "../../../../../server/base/assert.ts";
import { dropCaches, withCluster } from "../../../../lab/cold-disks.ts";

const keys = Array.from({ length: 60 }, (_, at) => `k/${at}`);
const definition = { prefix: "k/", fields: ["score"], flat: false };

/** The keys, entries and back rows that were read while they were cold. */
async function blockingReads(work: () => Promise<unknown>): Promise<string[]> {
  const blocking: string[] = [];
  const read = Reflect.get(ColdRows.prototype, "read");
  ColdRows.prototype.read = function (key, indexOnly) {
    const { size } = this;
    read.call(this, key, indexOnly);
    if (this.size < size && key.includes("k/")) blocking.push(key);
  };
  await work().finally(() => (ColdRows.prototype.read = read));
  return blocking;
}

test("a build, puts, a query, a sweep and a drop wait for their rows", () =>
  withCluster(async (lab, cluster) => {
    const putAll = (score: number) =>
      Promise.all(keys.map((key) => lab.kv.put(key, JSON.stringify({ score }))));
    await putAll(1);
    const { indexes } = must(cluster.serverOf(lab.leader.id), "the leader runs").process.store
      .ports;
    const cases = {
      build: async () => assert.ok((await indexes.create(definition)).ok),
      puts: () => putAll(2),
      async query() {
        const page = await indexes.rows({ ...definition, equals: [2] }, { limit: 100 });
        assert.is(page.ok && page.rows.length, keys.length);
      },
      sweep: () => lab.kv.deleteRange({ prefix: "k/1" }),
      drop: async () => assert.ok((await indexes.drop(definition)).ok),
    };
    for (const [name, work] of Object.entries(cases)) {
      dropCaches(cluster);
      assert.equal(await blockingReads(() => Promise.all([work(), lab.sleep("2s")])), [], name);
    }
  }));

test.run();
