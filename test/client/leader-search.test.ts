/** Slow requests leave a sick node for the leader, and stay on a cluster that is merely slow. The time is simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type ConnectOptions } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { rejection } from "../lab/relayed-client.ts";
import { aborted, fakeClient, problem, written } from "./fake-server.ts";

simulateTimeInEachTest();

type Respond = () => Response | Promise<Response>;

const frozen: Respond = () => new Promise(() => {});
const unready: Respond = () => problem(503, "no_leader");
const ready =
  (term?: number, leadsAs?: number): Respond =>
  () =>
    Response.json({ ready: true, term, leadsAs });
const electedAt =
  (ms: number): Respond =>
  () =>
    (performance.now() < ms ? ready(1) : ready(2, 2))();

/** `one` and `two` respond to the probes. Node one takes 3 s for a write, and `second` responds to a write at node two. */
function twoNodes(
  [one, two]: readonly [Respond, Respond],
  options: ConnectOptions = {},
  second: Respond = () => written(2),
) {
  const probed: string[] = [];
  const { kv, asked: writes } = fakeClient(
    ({ origin }) =>
      origin.includes("one")
        ? new Promise((resolve) => setTimeout(() => resolve(written(1)), 3_000))
        : second(),
    { discover: false, timeout: 10_000, ...options },
    (origin) => {
      probed.push(origin);
      return origin.includes("one") ? one() : two();
    },
  );
  return { kv, probed, writes };
}

const sickNodes = {
  "is frozen": frozen,
  "is not ready": unready,
  "says that it is sick": () => Response.json({ ready: true, sick: true, term: 2 }),
  "leads an older term": ready(1, 1),
  "follows in an older term": ready(1),
};
for (const [name, sick] of Object.entries(sickNodes)) {
  test(`a write leaves a node that ${name} just after the election, with its idempotency key`, async () => {
    const { kv, writes } = twoNodes([sick, electedAt(1_500)]);
    assert.is((await kv.put("k", "v")).revision, 2);
    assert.is(performance.now(), 1_600);
    const [first, ...later] = writes.map(({ headers }) => headers.get("idempotency-key"));
    assert.equal(later, [first]);
  });
}

const slowClusters = {
  "its node leads": [ready(1, 1), ready(1)],
  "its node is a ready follower": [ready(1), ready(1, 2)],
  "the leader is too busy for probes": [frozen, ready(1)],
  "both addresses lead to the leader": [ready(1, 1), ready(1, 1)],
  "the other node leads an older term": [ready(2, 1), ready(1, 2)],
  "no node is ready": [unready, unready],
  "its node names no term": [ready(), ready(2, 2)],
} as const;
for (const [name, nodes] of Object.entries(slowClusters)) {
  test(`a slow write is sent once if ${name}, and all writes share few probes`, async () => {
    const { kv, probed, writes } = twoNodes(nodes);
    await Promise.all(Array.from({ length: 50 }, (_, number) => kv.put(`k${number}`, "v")));
    await new Promise((resolve) => setTimeout(resolve, 5_000));
    assert.is(writes.length, 50);
    assert.ok(probed.length <= 2 * 9, `${probed.length} probes`);
  });
}

test("a write without an idempotency key stays at a sick node, and later writes go to the leader", async () => {
  const { kv, writes } = twoNodes([unready, ready(2, 2)], { idempotencyKeys: false });
  const first = kv.put("a", "v");
  await new Promise((resolve) => setTimeout(resolve, 300));
  const second = await kv.put("b", "v");
  assert.equal([(await first).revision, second.revision, writes.length], [1, 2, 2]);
});

test("the call of a method stays at a frozen node, because it may freeze the next one too", async () => {
  const { kv, writes } = twoNodes([frozen, ready(2, 2)]);
  await kv.request({ method: "POST", path: "/v1/objects/a/b/c", needsMethod: true });
  assert.is(writes.length, 1);
});

test("the outcome is unknown if the leader rejects a write that has left a sick node", async () => {
  const forbid: Respond = () => problem(403, "forbidden", { outcome: "not_applied" });
  const { kv } = twoNodes([unready, ready(2, 2)], {}, forbid);
  assert.is((await rejection(kv.put("k", "v"))).outcome, "unknown");
});

/** Five nodes, of which the map names the first three for each shard. Node 1 takes 3 s for a write. */
async function shardedNodes(probeAt: (id: number) => Respond) {
  const probed = new Set<number>();
  const members = [1, 2, 3, 4, 5].map((id) => ({ id, http: `node:${id}` }));
  const placed = { nodes: [1, 2, 3], leader: 1 };
  const headers = { "X-KV-Keyspace": "1", "X-KV-Shards": "2; depth=2" };
  const respond = async ({ port, pathname }: URL): Promise<Response> => {
    const nodeId = Number(port);
    if (pathname === "/v1/status") {
      const view = { term: 1, appliedIndex: 1, leaderId: 1, members };
      return Response.json({ nodeId, clusterId: "c", ...view });
    }
    if (pathname.endsWith("/v1/shards"))
      return Response.json({ shards: [placed, placed] }, { headers });
    if (pathname.endsWith("/readyz")) {
      probed.add(nodeId);
      return probeAt(nodeId)();
    }
    if (nodeId === 1) await new Promise((resolve) => setTimeout(resolve, 3_000));
    const answer = written(nodeId);
    for (const [name, value] of Object.entries(headers)) answer.headers.set(name, value);
    return answer;
  };
  const kv = connect(
    members.map(({ http }) => http),
    {
      keyspace: "shop",
      timeout: 30_000,
      fetch: (url, { signal }) => Promise.race([respond(new URL(url)), aborted(signal)]),
    },
  );
  await kv.shards();
  await new Promise((resolve) => setTimeout(resolve, 600));
  await kv.shards();
  return { kv, probed };
}

test("a slow shard causes no probes at nodes that would have to relay them", async () => {
  const { kv, probed } = await shardedNodes((id) => ready(1, id === 1 ? 1 : undefined));
  assert.is((await kv.put("k", "v")).revision, 1);
  assert.equal(probed, new Set([1, 2, 3]));
});

test("a write leaves a frozen node for a leader that the map does not name", async () => {
  const { kv } = await shardedNodes((id) =>
    id === 1 ? frozen : ready(2, id === 5 ? 5 : undefined),
  );
  const startMs = performance.now();
  assert.is((await kv.put("k", "v")).revision, 5);
  assert.ok(performance.now() - startMs <= 1_600);
});

test.run();
