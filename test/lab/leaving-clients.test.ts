/** The client library leaves a leader that is frozen or cut off, as soon as the other nodes have elected a new one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate, type Lab } from "../../lab/simulate.ts";

const sicknesses: Record<string, (lab: Lab) => void> = {
  frozen: ({ leader }) => leader.pause("1m"),
  "cut off": (lab) => {
    const { id } = lab.leader;
    lab.partition(
      [id],
      lab.nodes.map((node) => node.id).filter((other) => other !== id),
    );
  },
};

for (const [name, begin] of Object.entries(sicknesses)) {
  for (const layout of [{}, { keyspace: {} }]) {
    const where = "keyspace" in layout ? "a keyspace" : "default";

    test(`a write, a watch and a mirror leave a leader of ${where} that is ${name}`, () =>
      simulate({ seeds: 1, ...layout }, async (lab) => {
        const { kv } = lab;
        // The client begins at node 1.
        if ("keyspace" in layout) await lab.shardOf("k").move([1, 2, 3]);
        else await kv.cluster.transferLeadership(1);
        const { revision } = await kv.put("k", "old");
        const mirror = await kv.mirror();
        const change = kv.watch({ key: "k", since: revision }).next();
        await lab.sleep("1s");
        assert.is(lab.leader.id, 1);
        begin(lab);
        const onsetMs = lab.now;
        const written = kv.put("k", "new");
        while (lab.leader.id === 1) await lab.sleep(10);
        const electedMs = lab.now;
        await written;
        assert.ok(lab.now - electedMs < 500, `${lab.now - electedMs} ms after the election`);
        assert.is((await change).value?.revision, (await written).revision);
        await mirror.reached((await written).revision);
        assert.ok(lab.now - onsetMs < 6_000, `the streams took ${lab.now - onsetMs} ms`);
        mirror.close();
        lab.heal();
        await lab.sleep("3s");
        assert.is((await kv.get("k"))?.revision, (await written).revision, "it is executed once");
      }));
  }
}

test.run();
