/** Health names the long work that runs beside the requests. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import { checkOn, tell } from "./sick-nodes/scene.ts";

test("the build of an index is a note of every node while it runs", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const notesOn = async (id: number) => (await checkOn(cluster, id)).health.notes ?? [];
    const store = lab.kv.typed(json<{ a: number }>(), "k/");
    await Promise.all(Array.from({ length: 2_500 }, (_, a) => store.put(String(a), { a })));
    assert.equal(await notesOn(1), []);
    const creation = { hasEnded: false };
    const created = store
      .index(["a"])
      .create()
      .then(() => (creation.hasEnded = true));
    const told = new Set<number>();
    for (; !creation.hasEnded; await lab.sleep(10))
      for (const { id } of lab.nodes)
        if (/^keyspace \S+: an index is being built/.test(String(await notesOn(id)))) told.add(id);
    await created;
    assert.is(told.size, lab.nodes.length);
    await lab.sleep("2s");
    assert.equal(await notesOn(1), []);
  }));

test.run();
