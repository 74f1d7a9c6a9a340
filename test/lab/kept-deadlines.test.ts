/** An update leaves the deadline of its key to the node. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client, type Tx } from "../../client/client.ts";
import { kvErrorOf } from "../client/errors.ts";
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

story("a key that expires between a read and its write stays missing", async (lab) => {
  const store = lab.kv.typed(json<number>());
  const slowly = (old: number | undefined) => lab.sleep(200).then(() => old && old + 1);
  const late = [
    () => store.update("k", slowly),
    () =>
      lab.kv.transact(async (tx) => {
        const next = await slowly(await tx.get(store, "k"));
        if (next !== undefined) tx.put(store, "k", next);
      }),
    async () => {
      await lab.sleep(200);
      assert.is((await kvErrorOf(store.put("k", 2, { ttl: "keep" }))).code, "conflict");
    },
  ];
  for (const write of late) {
    await store.put("k", 1, { ttl: 100 });
    await write();
    assert.is(await store.get("k"), undefined);
  }
});

story("a transaction creates each key that it has found missing", async ({ kv }) => {
  const store = kv.typed(json<number>(), "s/");
  const reads: readonly ((tx: Tx) => unknown)[] = [
    (tx) => tx.get(store, "k"),
    (tx) => tx.list(store, {}),
    (tx) => tx.findMany(store, {}),
    (tx) => (tx.delete(store, "k"), tx.get(store, "k")),
    () => store.get("k"),
  ];
  for (const read of reads) {
    await kv.transact(async (tx) => {
      await read(tx);
      tx.put(store, "k", 1);
    });
    assert.is((await store.get("k"))?.value, 1);
    await store.delete("k");
  }
});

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
