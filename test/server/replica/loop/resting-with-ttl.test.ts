/** The time stamps for a key with a time to live do not keep idle nodes awake. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { LabCluster } from "../../../../lab/lab-cluster.ts";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";

/** The number of simulated events in ten idle seconds after a put. */
function idleEvents(life: { readonly ttlMs?: number }): number {
  const cluster = new LabCluster({ seed: 1, count: 3, died() {} });
  const { time } = cluster;
  const run = (ms: number): number => {
    let events = 0;
    for (const endMs = time.nowMs + ms; time.step(endMs);) events++;
    return events;
  };
  cluster.start();
  while (!cluster.isReady) run(100);
  const put = { op: "put", key: "k", value: new Uint8Array(1), contentType: null } as const;
  cluster.leader.life?.node.write(encodeCommand({ ...put, ...life }), ({ ok }) => assert.ok(ok));
  run(10_000);
  return run(10_000);
}

test("a cluster rests although a key will expire", () => {
  const [plain, expiring] = [idleEvents({}), idleEvents({ ttlMs: 3_600_000 })];
  assert.ok(
    expiring > plain && expiring < 2 * plain,
    `${expiring} events, and ${plain} without a TTL`,
  );
});

test.run();
