/** A key with a time to live does not keep idle nodes awake, and still expires in time after restarts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { PlainCluster } from "../../../../lab/plain-cluster.ts";
import { simulate } from "../../../../lab/simulate.ts";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { must } from "../../../../server/base/assert.ts";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";

const dayMs = 86_400_000;

/** A cluster ten seconds after a put. `run` returns the number of simulated events. */
function afterPut(life: { readonly ttlMs?: number }) {
  const cluster = new PlainCluster({
    nodeCount: 3,
    kinds: [],
    random: new SeededRandom(1),
  });
  const { time } = cluster;
  const run = (ms: number): number => {
    let events = 0;
    for (const endMs = time.nowMs + ms; time.step(endMs);) events++;
    return events;
  };
  cluster.start();
  while (!cluster.isReady) run(100);
  const { replica } = must(cluster.leader.life, "the leader runs");
  const put = { op: "put", key: "k", value: new Uint8Array(1), contentType: null } as const;
  replica.write(encodeCommand({ ...put, ...life }), ({ ok }) => assert.ok(ok));
  run(10_000);
  return { cluster, replica, run };
}

test("a cluster rests although a key will expire", () => {
  const idleEvents = (life: { ttlMs?: number }) => afterPut(life).run(10_000);
  const [plain, expiring] = [idleEvents({}), idleEvents({ ttlMs: 60_000 })];
  assert.ok(
    expiring > plain && expiring < 2 * plain,
    `${expiring} events, and ${plain} without a TTL`,
  );
});

test("a key expires within two seconds after its time, also if it is due before an older key", () =>
  simulate({ seeds: 1 }, async (lab) => {
    await lab.kv.put("later", "v", { ttl: "1h" });
    for (const ttl of [300, 1_000, 2_500]) {
      await lab.kv.put("soon", "v", { ttl });
      await lab.sleep(ttl + 2_000);
      assert.is(await lab.kv.get("soon"), undefined, `${ttl} ms`);
    }
  }));

test("the further away the next deadline is, the fewer time stamps the log gets", () => {
  const stampsInMinute = (ttlMs: number): number => {
    const { replica, run } = afterPut({ ttlMs });
    const before = replica.appliedIndex;
    run(60_000);
    return replica.appliedIndex - before;
  };
  const [soon, hour, day] = [90_000, 3_600_000, dayMs].map(stampsInMinute);
  assert.ok(Number(soon) > 50, `${soon} stamps`);
  assert.equal([hour, day], [1, 1]);
});

test("a node that has restarted knows the time of the log within two seconds", () => {
  const { cluster, replica, run } = afterPut({ ttlMs: dayMs });
  const follower = must(
    cluster.machines.find((each) => each !== cluster.leader),
    "there are three",
  );
  run(20_000);
  follower.kill(false);
  run(50);
  follower.start();
  run(1_000);
  const behindMs = replica.logTime.ms - must(follower.life, "it runs").replica.logTime.ms;
  assert.ok(behindMs >= 0 && behindMs < 2_000, `${behindMs} ms behind`);
});

test.run();
