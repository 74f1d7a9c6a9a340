/** An update leaves the deadline of its key to the node. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../client/client.ts";
import { story } from "../server/domains/jobs/lab/job-scene.ts";

const writes: Readonly<Record<string, (kv: Client) => Promise<unknown>>> = {
  update: (kv) => kv.update("k", (old) => old && "1"),
  "a typed update": (kv) => kv.typed(json<number>()).update("k", (old) => old && old + 1),
  'a put with "keep"': (kv) => kv.put("k", "1", { ttl: "keep" }),
  'a transaction with "keep"': (kv) =>
    kv.txn().do({ op: "put", key: "k", value: "1", ttl: "keep" }).commit(),
};

for (const [name, write] of Object.entries(writes)) {
  story(`${name} does not move the deadline`, async (lab) => {
    await lab.kv.put("k", "1", { ttl: "3s" });
    const endMs = lab.now + 3_000;
    while (lab.now < endMs - 900) {
      await lab.sleep(400);
      await write(lab.kv);
    }
    await lab.sleep(endMs + 50 - lab.now);
    assert.is(await lab.kv.get("k"), undefined);
  });
}

for (const before of [{ ttl: "5s" }, {}]) {
  story(
    `a touch during an update counts, on a key with ${JSON.stringify(before)}`,
    async ({ kv }) => {
      await kv.put("k", "0", before);
      let calls = 0;
      await kv.update("k", async () => {
        calls++;
        await kv.touch("k", "1h");
        return "1";
      });
      const entry = await kv.get("k");
      assert.equal([calls, entry?.text(), Math.round((entry?.ttlMs ?? 0) / 60_000)], [1, "1", 60]);
    },
  );
}

test.run();
