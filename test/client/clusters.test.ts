/** A client sends nothing to another cluster, wherever the addresses that it learns lead. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { Endpoints } from "../../client/requests/endpoints.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { promised } from "../faults/form.ts";
import { kvErrorOf } from "./errors.ts";
import { FakeNetwork, type FakeNode } from "./fake-network.ts";

simulateTimeInEachTest();

const scene = (name: string, run: (network: FakeNetwork) => Promise<void>): void =>
  test(name, () => run(new FakeNetwork()));

const members = ["a:1", "a:2", "a:3"];
const nodeOf = (clusterId: string, nodeId: number, more: Partial<FakeNode> = {}): FakeNode => ({
  ...{ clusterId, nodeId, members },
  ...more,
});

/** Writes for so long that the client has asked for all that it asks for beside requests. */
async function use(kv: Client): Promise<void> {
  for (let nth = 0; nth < 4; nth++) {
    await kv.put("k", "v");
    await pauseFor(1_000);
  }
}

scene("behind a tunnel, another cluster on the learned addresses gets nothing", async (network) => {
  network.at.set("tunnel:9", nodeOf("ours", 2));
  for (const [at, address] of members.entries()) {
    network.at.set(address, nodeOf("theirs", at + 1));
  }
  const kv = network.connect(["tunnel:9"], { token: "secret" });
  await use(kv);
  assert.equal(new Set(network.served), new Set(["tunnel:9"]));
  const strangers = network.requests.filter(({ cluster }) => cluster === "theirs");
  assert.is(strangers.length, 3);
  assert.ok(strangers.every(({ headers }) => !headers.has("authorization")));
  assert.is(network.warnings.length, 3);
  // Our node is gone for a while: theirs are no substitute.
  network.at.delete("tunnel:9");
  const failed = kvErrorOf(kv.put("k", "v", { signal: AbortSignal.timeout(200) }));
  assert.is((await failed).outcome, "not_applied");
  network.at.set("tunnel:9", nodeOf("ours", 2));
  await kv.put("k", "v");
  assert.equal(new Set(network.served), new Set(["tunnel:9"]));
  assert.is(network.warnings.length, 3, "each is told once");
});

scene("the leader is asked itself when its address has proved the cluster", async (network) => {
  for (const [at, address] of members.entries()) {
    network.at.set(address, nodeOf("ours", at + 1));
  }
  const kv = network.connect(["a:2"]);
  await use(kv);
  assert.equal([network.served[0], network.served.at(-1)], ["a:2", "a:1"]);
  const before = network.requests.findIndex(({ to }) => to.startsWith("a:1"));
  assert.is(network.requests[before]?.isStatus, true);
});

scene("another cluster that takes over a learned address gets nothing", async (network) => {
  for (const [at, address] of members.entries()) {
    network.at.set(address, nodeOf("ours", at + 1));
  }
  const kv = network.connect(["a:2"]);
  await use(kv);
  // Its connection breaks, and then somebody else listens there.
  network.at.delete("a:1");
  await kv.put("k", "v");
  network.at.set("a:1", nodeOf("theirs", 1));
  await use(kv);
  const wrong = network.requests.filter((each) => !each.isStatus && each.cluster === "theirs");
  assert.equal(wrong, []);
});

scene(
  "a node refuses a write that is meant for another cluster, and the next one does it",
  async (network) => {
    for (const [at, address] of members.entries()) network.at.set(address, nodeOf("ours", at + 1));
    const kv = network.connect(["a:2"], { idempotencyKeys: false });
    await use(kv);
    // Between two requests, without a word.
    network.at.set("a:1", nodeOf("theirs", 1));
    await kv.put("k", "v");
    const [refused, done] = network.requests.filter(({ isStatus }) => !isStatus).slice(-2);
    assert.equal([refused?.to, refused?.cluster], ["a:1/v1/kv/k", null]);
    assert.equal([done?.cluster, done?.headers.get("x-kv-cluster")], ["ours", "ours"]);
  },
);

scene("learned addresses that lead nowhere cost no request any time", async (network) => {
  network.at.set("tunnel:9", nodeOf("ours", 2));
  for (const address of members) network.at.set(address, "silent");
  const kv = network.connect(["tunnel:9"]);
  await use(kv);
  assert.ok(network.requests.some(({ to }) => to === "a:1/v1/status"));
  assert.equal(new Set(network.served), new Set(["tunnel:9"]));
  kv.close();
});

scene(
  "of endpoints of two clusters, the first that answers decides, also when it is down",
  async (network) => {
    network.at.set("a:1", nodeOf("ours", 1, { members: ["a:1"] }));
    network.at.set("b:1", nodeOf("theirs", 1, { members: ["b:1"] }));
    const kv = network.connect(["a:1", "b:1"]);
    await use(kv);
    assert.is(network.warnings.length, 1);
    assert.match(network.warnings[0] ?? "", "http://b:1");
    network.at.delete("a:1");
    await kvErrorOf(kv.put("k", "v", { signal: AbortSignal.timeout(300) }));
    assert.equal(new Set(network.served), new Set(["a:1"]));
  },
);

scene("a cluster that was started anew without its data is followed", async (network) => {
  for (const [at, address] of members.entries()) {
    network.at.set(address, nodeOf("before", at + 1));
  }
  const kv = network.connect(["a:1", "a:2"]);
  await use(kv);
  for (const address of members) network.at.delete(address);
  await kvErrorOf(kv.put("k", "v", { signal: AbortSignal.timeout(50) }));
  // One of them stays away.
  for (const at of [1, 2]) {
    network.at.set(members[at] ?? "", nodeOf("after", at + 1, { leaderId: 3 }));
  }
  await until("the new cluster is used", promised(3_000), async () => {
    await kv.put("k", "v");
    await pauseFor(1_000);
    return network.served.at(-1) === "a:3";
  });
  assert.equal(network.warnings, []);
});

scene("without discovery the given endpoints are asked and no others", async (network) => {
  for (const [at, address] of members.entries()) network.at.set(address, nodeOf("ours", at + 1));
  const kv = network.connect(["a:3", "a:2"], { discover: false });
  await use(kv);
  network.at.delete("a:3");
  await use(kv);
  assert.equal(new Set(network.served), new Set(["a:3", "a:2"]));
  assert.ok(network.requests.every(({ isStatus }) => !isStatus));
});

test("as soon as one endpoint has HTTPS, members that the client learns are asked over HTTPS only", () => {
  const warn = (): void => {};
  const endpoints = new Endpoints(["http://a:1", "https://a:1"], { nowMs: () => 0, warn });
  const learned = [{ id: 2, http: "b:1" }];
  const view = { term: 1, appliedIndex: 1, leaderId: 2, members: learned };
  const status = { nodeId: 1, clusterId: "ours", usesHttps: false, view };
  endpoints.learn("http://a:1", status);
  assert.equal(endpoints.doubtful(true), ["https://b:1", "https://a:1"]);
});

scene(
  "a client of a node's plain port sends its token to no member in the clear",
  async (network) => {
    network.at.set("localhost:9", nodeOf("ours", 1, { https: true }));
    // It cannot show a certificate, but it can tell the id of the cluster.
    network.at.set("a:2", nodeOf("ours", 2, { leaderId: 2 }));
    const kv = network.connect(["localhost:9"], { token: "secret" });
    await use(kv);
    assert.equal(new Set(network.served), new Set(["localhost:9"]));
    const learned = network.requests.filter(({ to }) => !to.startsWith("localhost"));
    assert.ok(learned.length > 0);
    assert.ok(learned.every(({ scheme }) => scheme === "https:"));
  },
);

test.run();
