/** Checks deadlines during and after an upgrade: at each node, in `default` and in a keyspace with shards. */

import * as assert from "uvu/assert";
import { type Client, connect } from "../../client/client.ts";
import { formationMs } from "../e2e/cluster.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { objectsKeyspace } from "./upgrade-service.ts";
import type { Released } from "./upgrade.ts";

const dayMs = 86_400_000;
/** Longer than a test file may run. A library that writes the remaining time back moves a deadline by the time of its requests. */
const driftMsMax = 3_600_000;

/** Both ask only one node. `place` names that node and the keyspace. */
interface ClientPair {
  readonly older: Client;
  readonly newer: Client;
  readonly place: string;
}

async function atEachNode(
  { cluster, modules: [released] }: Released,
  check: (pair: ClientPair) => Promise<void>,
): Promise<void> {
  assert.ok(released);
  for (const node of cluster.nodes) {
    for (const keyspace of ["default", objectsKeyspace]) {
      const options = { keyspace, discover: false, timeout: loadTimeoutMs };
      using older = released.connect(urlOfNode(node), options);
      using newer = connect(urlOfNode(node), options);
      await check({ older, newer, place: `node ${node.id}, ${keyspace}` });
    }
  }
}

/** Each writes the value `new`, and must keep the deadline. */
const keepingWrites = [
  (kv: Client, key: string) => kv.update(key, () => "new"),
  (kv: Client, key: string) =>
    // With a condition, the put may create its key.
    kv.put(key, "new", { ttl: "keep", ifNoneMatch: Number.MAX_SAFE_INTEGER }),
];

async function assertDayLeft(kv: Client, key: string, place: string): Promise<void> {
  const entry = await kv.get(key);
  assert.is(entry?.text(), "new", place);
  assert.ok(
    Math.abs(Number(entry?.ttlMs) - dayMs) < driftMsMax,
    `${place}: ${key} has ${entry?.ttlMs} ms left`,
  );
}

/** `update` and `ttl: "keep"` of both libraries keep a time to live and a lease, and give a new key no deadline. */
export function assertDeadlinesKept(released: Released): Promise<void> {
  return atEachNode(released, async ({ older, newer, place }) => {
    for (const kv of [older, newer]) {
      for (const write of keepingWrites) {
        await kv.put("kept", "old", { ttl: dayMs });
        await write(kv, "kept");
        await assertDayLeft(kv, "kept", place);

        const lease = await kv.shardOf("kept").lease(dayMs);
        await kv.put("kept", "old", { lease: lease.id });
        await write(kv, "kept");
        await lease.end();
        assert.is(await kv.get("kept"), undefined, place);

        await write(kv, "kept");
        const created = await kv.get("kept");
        assert.equal([created?.text(), created?.ttlMs], ["new", undefined], place);
      }
    }
  });
}

/** Each gives the key a date. */
const datingWrites: readonly ((kv: Client, key: string, expiresAt: Date) => Promise<unknown>)[] = [
  (kv, key, expiresAt) => kv.put(key, "dated", { expiresAt }),
  (kv, key, expiresAt) => kv.update(key, () => "dated", { expiresAt }),
  (kv, key, expiresAt) => kv.touch(key, expiresAt),
  (kv, key, expiresAt) => kv.txn().do({ op: "put", key, value: "dated", expiresAt }).commit(),
  (kv, key, expiresAt) => kv.txn().do({ op: "touch", key, expiresAt }).commit(),
];

/** Dates are stored, kept, removed and obeyed. */
export function assertDatesWork(released: Released): Promise<void> {
  const date = new Date(Date.now() + dayMs);
  return atEachNode(released, async ({ older, newer, place }) => {
    const storedDate = async () => (await newer.get("dated"))?.expiresAtMs;
    for (const write of datingWrites) {
      await newer.put("dated", "old");
      await write(newer, "dated", date);
      assert.is(await storedDate(), date.getTime(), `${place}: ${String(write)}`);
    }
    for (const write of keepingWrites) {
      await newer.put("dated", "old", { expiresAt: date });
      await write(newer, "dated");
      assert.is(await storedDate(), date.getTime(), `${place}: ${String(write)}`);
      await newer.put("dated", "old", { expiresAt: date });
      await write(older, "dated");
      await assertDayLeft(older, "dated", place);
    }
    await newer.touch("dated", null);
    const lasting = await older.get("dated");
    assert.equal([lasting?.text(), lasting?.ttlMs], ["new", undefined], place);
    await newer.touch("dated", new Date(Date.now() - dayMs));
    // A node that has just started serves dated keys until it has heard the clocks of a majority.
    await until(
      "the key has expired",
      formationMs,
      async () => (await older.get("dated")) === undefined,
    );
  });
}
