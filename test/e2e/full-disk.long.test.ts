/** Disks that are full: writes are refused unless a majority has room, the rest goes on, and so does all of it with new space. */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, type ClusterNode, electionMs, formationMs, kvPath } from "./cluster.ts";
import { kvOutput } from "./members-scene.ts";
import { type Scope, scenario } from "./scope.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

const diskBytes = 48 << 20;
/** Within which a cluster notices that a disk is full, or is not any more. */
const noticeMs = 5_000;

async function prepared(
  scope: Scope,
  bytes = diskBytes,
): Promise<{ cluster: Cluster; disks: Map<ClusterNode, SmallDisk> } | null> {
  const why = whyNoSmallDisks(scope);
  if (why !== null) {
    skipped(why);
    return null;
  }
  const cluster = await Cluster.prepare(scope);
  const disks = new Map(
    cluster.nodes.map((node) => [node, new SmallDisk(scope, node, bytes)] as const),
  );
  cluster.startAll();
  await cluster.whole();
  return { cluster, disks };
}

const diskState = async (node: ClusterNode): Promise<unknown> =>
  ((await node.status()) as unknown as { disk: { state: unknown } }).disk.state;

/** Retries a 503, as the client library does. A checkpoint may fill one small disk for a moment, which ends the writes in flight there. */
const decided = (ask: () => ReturnType<ClusterNode["ask"]>) =>
  until("the write is accepted or refused", 2 * noticeMs, async () => {
    const answer = await ask();
    return answer.status === 503 || answer.status === 504 ? null : answer;
  });

async function refuses(node: ClusterNode): Promise<void> {
  await until(`node ${node.id} refuses writes`, noticeMs, async () => {
    const answer = await node.put("more", "x");
    if (answer.status !== 507) return false;
    assert.equal(answer.json()["code"], "no_space");
    assert.equal(answer.json()["outcome"], "not_applied");
    return true;
  });
}

scenario(
  "the leader's disk is full: every node takes writes, and the node catches up",
  async (scope) => {
    const setup = await prepared(scope);
    if (!setup) return;
    const { cluster, disks } = setup;
    const poor = await cluster.leader();
    disks.get(poor)?.fill();
    for (let i = 0; i < 20; i++) await poor.mustPut(`k${i}`, new Uint8Array(200_000), noticeMs);
    await until("the node is left behind", noticeMs, async () =>
      (await poor.ask("GET", "/readyz")).text.includes("its disk had no room"),
    );
    for (const node of cluster.nodes) {
      await node.mustPut("more", `${node.id}`, noticeMs);
      assert.is((await poor.get("more")).text, `${node.id}`);
      assert.is((await node.ask("GET", "/safez")).status, 503);
    }
    disks.get(poor)?.empty();
    await cluster.assertSameState();
  },
);

scenario(
  "two disks full: 507 on every node, deletes and reads go on, and it ends by itself",
  async (scope) => {
    const setup = await prepared(scope);
    if (!setup) return;
    const { cluster, disks } = setup;
    const [poor, second] = await cluster.followers();
    assert.ok(poor && second);
    for (let i = 0; i < 20; i++) await poor.mustPut(`k${i}`, `v${i}`);
    for (const node of [poor, second]) disks.get(node)?.fill();
    for (const node of cluster.nodes) await refuses(node);
    assert.is(await diskState(poor), "low");
    for (const node of cluster.nodes) {
      const found = await node.get("k1");
      assert.equal([found.status, found.text], [200, "v1"]);
    }
    for (let i = 2; i < 20; i++) {
      const answer = await poor.ask("DELETE", kvPath(`k${i}`));
      assert.equal([answer.status, answer.json()["deleted"]], [200, 1], answer.text);
    }
    disks.get(poor)?.empty();
    for (const node of cluster.nodes) await node.mustPut("after", "x", noticeMs);
    assert.is(await diskState(poor), "ok");
    disks.get(second)?.empty();
    await cluster.assertSameState();
  },
);

scenario(
  "all disks full, and killed again and again: nothing is lost and all resumes",
  async (scope) => {
    const setup = await prepared(scope);
    if (!setup) return;
    const { cluster, disks } = setup;
    const leader = await cluster.leader();
    const large = new Uint8Array(300_000).fill(7);
    for (let i = 0; i < 10; i++) await leader.mustPut(`large${i}`, large);
    for (const node of cluster.nodes) disks.get(node)?.fill();
    for (const node of cluster.nodes) await refuses(node);
    for (let cycle = 0; cycle < 3; cycle++) {
      await cluster.killAll();
      for (const node of cluster.nodes) disks.get(node)?.fill();
      cluster.startAll();
      await cluster.whole(formationMs);
      for (const node of cluster.nodes) {
        const found = await node.get("large9");
        assert.equal([found.status, found.body.byteLength], [200, large.byteLength]);
        await refuses(node);
      }
    }
    for (const node of cluster.nodes) disks.get(node)?.empty();
    for (const node of cluster.nodes) await node.mustPut("after", large, noticeMs);
    await cluster.assertSameState();
    for (const node of cluster.nodes) await node.stop();
  },
);

for (const mebibytes of [48, 512]) {
  scenario(
    `deletes free a disk of ${mebibytes} MiB that was filled while a checkpoint was pending`,
    async (scope) => {
      const why = whyNoSmallDisks(scope);
      if (why !== null) return skipped(why);
      const cluster = await Cluster.prepare(scope, { size: 1, flags: ["--history", "off"] });
      const node = cluster.node(1);
      const disk = new SmallDisk(scope, node, mebibytes << 20);
      node.start();
      await cluster.whole();
      const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
      for (const key of keys) await node.mustPut(key, randomBytes(100_000));
      await node.kill();
      disk.fill();
      node.start();
      await cluster.whole(formationMs);
      for (const key of keys) {
        const answer = await decided(() => node.ask("DELETE", kvPath(key)));
        assert.is(answer.status, 200, answer.text);
      }
      await until("the space is free", formationMs, () => disk.freeBytes > 5 << 20);
    },
  );
}

scenario(
  "writes that fill the disks themselves are refused in time, and deletes make room",
  async (scope) => {
    const setup = await prepared(scope);
    if (!setup) return;
    const { cluster, disks } = setup;
    const leader = await cluster.leader();
    const large = new Uint8Array(1 << 20).fill(7);
    let count = 0;
    for (; ; count++) {
      const answer = await decided(() => leader.put(`large${count}`, large));
      if (answer.status === 507) break;
      assert.ok(answer.status < 300, answer.text);
      assert.ok(count < diskBytes >> 20, "the disk is not endless");
    }
    assert.ok(count > 10, `${count} large values had room`);
    await until("every disk keeps some space", noticeMs, () =>
      [...disks.values()].every(({ freeBytes }) => freeBytes > 1 << 20),
    );
    for (let i = 0; i < count; i++) {
      const answer = await decided(() => leader.ask("DELETE", kvPath(`large${i}`)));
      assert.is(answer.status, 200, answer.text);
    }
    await leader.mustPut("again", large, 2 * electionMs);
    await cluster.assertSameState();
  },
);

scenario(
  "a node that is left behind is emptied by deletes of keys and of a keyspace",
  async (scope) => {
    const why = whyNoSmallDisks(scope);
    if (why !== null) return skipped(why);
    const cluster = await Cluster.prepare(scope);
    const [rich, poor] = [cluster.node(1), cluster.node(3)];
    const disk = new SmallDisk(scope, poor, 96 << 20);
    poor.flags = ["--zone", "z3"];
    cluster.startAll();
    await cluster.whole();
    const done = (method: string, path: string, json?: object) =>
      until(`${method} ${path}`, 2 * formationMs, async () => {
        const headers = { "content-type": "application/json" };
        const answer = await rich.ask(
          method,
          path,
          json && { headers, body: JSON.stringify(json) },
        );
        return answer.status < 300 && answer;
      });
    await done("POST", "/v1/keyspaces", { name: "cache", replicas: 1, zones: ["z3"] });
    await done("POST", "/v1/keyspaces", { name: "mail" });
    const body = new Uint8Array(900_000).fill(7);
    const put = (path: string) => decided(() => rich.ask("PUT", path, { body }));
    for (let i = 0; i < 40; i++) await put(`/keyspaces/mail/v1/kv/${i}`);
    let count = 0;
    while ((await put(`/keyspaces/cache/v1/kv/${count}`)).status < 300) count++;
    assert.ok(count > 0);
    let written = 0;
    await until("the node is left behind", 2 * formationMs, async () => {
      await put(`/v1/kv/${written++}`);
      return written >= 20 && (await poor.ask("GET", "/readyz")).text.includes("had no room");
    });
    const made = await done("POST", "/v1/tokens", { name: "admin", rights: { admin: true } });
    cluster.token = made.json()["token"] as string;
    assert.is((await done("GET", "/keyspaces/cache/v1/kv/0")).body.byteLength, body.byteLength);
    for (let i = 0; i < count; i++) await done("DELETE", `/keyspaces/cache/v1/kv/${i}`);
    await done("POST", "/keyspaces/cache/v1/compact");
    await done("DELETE", "/v1/keyspaces/mail?confirm=mail");
    await until("the node has room, and has caught up", 2 * formationMs, async () => {
      return disk.freeBytes > 30 << 20 && (await poor.ask("GET", "/readyz")).status === 200;
    });
  },
);

scenario(
  "a drain moves the only replica of a shard from a disk without a free byte",
  async (scope) => {
    const setup = await prepared(scope, 128 << 20);
    if (!setup) return;
    const { cluster, disks } = setup;
    await until("the keyspace serves", 4 * formationMs, async () => {
      await cluster.node(1).ask("POST", "/v1/keyspaces", {
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ name: "cache", replicas: 1 }),
      });
      const put = await cluster.node(1).ask("PUT", "/keyspaces/cache/v1/kv/0", { body: "x" });
      return put.status < 300;
    });
    const poor = cluster.nodes.find(({ directory }) => existsSync(`${directory}/group-1`));
    const rich = cluster.nodes.find((node) => node !== poor);
    assert.ok(poor && rich);
    const body = new Uint8Array(900_000).fill(7);
    const paths = Array.from({ length: 10 }, (_, at) => `/keyspaces/cache/v1/kv/${at}`);
    for (const path of paths) await decided(() => rich.ask("PUT", path, { body }));
    await rich.ask("POST", "/keyspaces/cache/v1/compact");
    // The node deletes its history first.
    await until("the disk stays full", 2 * noticeMs, async () => {
      disks.get(poor)?.fill();
      return (await rich.ask("PUT", "/keyspaces/cache/v1/kv/more", { body: "x" })).status === 507;
    });
    disks.get(poor)?.fill();
    assert.ok(await kvOutput(scope, [rich], "export", "9", "--keyspace", "cache"));
    assert.match(await kvOutput(scope, [rich], "member", "drain", `${poor.id}`), "has no replicas");
    for (const path of paths)
      assert.is((await rich.ask("GET", path)).body.byteLength, body.byteLength);
    await until("the files are deleted", noticeMs, () => !existsSync(`${poor.directory}/group-1`));
  },
);

scenario(
  "a lack of inodes is named in the log, in health, in /safez and at the start",
  async (scope) => {
    const setup = await prepared(scope);
    if (!setup) return;
    const { cluster, disks } = setup;
    const [rich, poor] = [cluster.node(1), cluster.node(3)];
    disks.get(poor)?.limitInodes(0);
    await until("the log names inodes", noticeMs, () =>
      poor.process.stderr.includes("full (free inodes: "),
    );
    for (const node of [rich, poor]) {
      await until("health and /safez name inodes", noticeMs, async () => {
        const [health, safe] = [
          await node.ask("GET", "/v1/health"),
          await node.ask("GET", "/safez"),
        ];
        return (
          health.text.includes("inodes on node 3") &&
          safe.status === 503 &&
          safe.text.includes("inodes")
        );
      });
    }
    await until("the question about the host names inodes", noticeMs, async () =>
      (await rich.ask("GET", "/safez/host/127.0.0.1")).text.includes("inodes"),
    );
    await rich.mustPut("meanwhile", "x", noticeMs);
    await poor.stop();
    disks.get(poor)?.limitInodes(0);
    poor.start();
    await until("the start names inodes", formationMs, () =>
      /cannot be used .* too few free inodes/.test(poor.process.stderr),
    );
    await poor.kill();
    disks.get(poor)?.limitInodes(1_000);
    poor.start();
    await cluster.whole();
    await until(
      "/safez",
      formationMs,
      async () => (await poor.ask("GET", "/safez")).status === 200,
    );
  },
);

test.run();
