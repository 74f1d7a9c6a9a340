/** A promoted standby has a prefix of every shard's log: real processes under load, which are killed on both sides. */

import { cpSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey, shardOfRevision } from "../../client/wire/shard-key.ts";
import { Cluster, formationMs, memberSpecOf, type ClusterNode } from "./cluster.ts";
import { Injection, whyNoInjection } from "./injection.ts";
import { createKeyspaceAt, movesEnded, shardsAt } from "./keyspaces.ts";
import { scenario, type Scope } from "./scope.ts";
import {
  farNode,
  followFlags,
  kvAt,
  standbyCatchUpMs,
  standbyCommandMs,
  standbyInfoAt,
} from "./standby-scene.ts";
import { pauseFor, until } from "./wait.ts";

const layout = { shards: 3, depth: 2 };
const shardNumbers = [0, 1, 2];

/** Writers of new keys in all shards. */
class ShardLoad {
  /** The revision of each key whose write was acknowledged. */
  readonly acknowledged = new Map<string, number>();
  valueBytes = 10;
  #isStopped = false;
  readonly #writers: Promise<void>[];

  constructor({ nodes }: Cluster) {
    this.#writers = nodes.map((node) => this.#write(node));
  }

  async #write(node: ClusterNode): Promise<void> {
    for (let nth = 0; !this.#isStopped; nth++) {
      const key = `cart/${node.id}.${nth}`;
      const question = { body: "x".repeat(this.valueBytes) };
      const answer = await node
        .ask("PUT", `/keyspaces/shop/v1/kv/${key}`, question)
        .catch(() => null);
      if (answer?.status === 201) this.acknowledged.set(key, Number(answer.json()["revision"]));
      await pauseFor(5);
    }
  }

  newestOf = (shard: number): number =>
    Math.max(...[...this.acknowledged.values()].filter((at) => shardOfRevision(at) === shard));

  /** Waits until each shard has acknowledged that many further writes. */
  async progresses(writes: number): Promise<void> {
    const before = this.acknowledged.size;
    await until("all shards take writes", standbyCatchUpMs, () => {
      const keys = [...this.acknowledged.keys()].slice(before);
      const countOf = (shard: number) =>
        keys.filter((key) => shardOfKey(key, layout) === shard).length;
      return shardNumbers.every((shard) => countOf(shard) >= writes);
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }
}

/** The revision of each key of a shard. */
async function keysOf(node: ClusterNode, shard: number): Promise<Map<string, number>> {
  const path = `/keyspaces/shop/shards/${shard}/v1/kv?prefix=cart/&limit=10000`;
  const { rows } = await until(`shard ${shard} serves`, formationMs, async () => {
    const answer = await node.ask("GET", path);
    if (answer.status !== 200) throw new Error(answer.text);
    return answer.json() as { rows: { key: string; revision: number }[] };
  });
  return new Map(rows.map(({ key, revision }) => [key, revision]));
}

/** Each shard has exactly the acknowledged writes up to its last one, which is at least `known`. Returns the keys. */
async function assertPrefixes(node: ClusterNode, load: ShardLoad, known: readonly number[]) {
  const all = await Promise.all(shardNumbers.map((shard) => keysOf(node, shard)));
  for (const [shard, keys] of all.entries()) {
    const last = Math.max(known[shard] ?? Infinity, ...keys.values());
    for (const [key, revision] of load.acknowledged) {
      if (shardOfRevision(revision) !== shard) continue;
      assert.is(keys.get(key), revision <= last ? revision : undefined, `${key} in shard ${shard}`);
    }
  }
  return all;
}

/** Promotes a copy of the stopped standby, kills it at that call of `rename`, and starts it again. */
async function killedInPromotion(scope: Scope, standby: ClusterNode, call: number) {
  const copy = await farNode(scope);
  cpSync(standby.directory, copy.directory, { recursive: true });
  copy.start();
  await until("the copy has opened its shards", standbyCatchUpMs, async () => {
    const { shards, missingKeyspaces } = await standbyInfoAt(copy);
    return shards !== undefined && missingKeyspaces === undefined;
  });
  await Injection.attach(scope, copy, `/^rename:signal=SIGKILL:when=${call}`);
  const answer = await copy.ask("POST", "/v1/standby/promote").catch(() => null);
  assert.is(answer, null);
  await copy.kill();
  copy.start();
  return copy;
}

scenario("a promoted standby has a prefix of every shard's log", async (scope) => {
  const source = await Cluster.start(scope);
  await createKeyspaceAt(source.node(1), { name: "shop", shards: layout.shards });
  const load = new ShardLoad(source);
  scope.onEnd(() => load.stop());
  const far = await Cluster.prepare(scope, { size: 1 });
  const standby = far.node(1);
  standby.flags = followFlags(source.node(1));
  const untilKnown = async (): Promise<number[]> => {
    await load.progresses(20);
    const wanted = shardNumbers.map(load.newestOf);
    return until("the standby has these writes", standbyCatchUpMs, async () => {
      const known = (await standbyInfoAt(standby)).shards?.map(({ revision }) => revision) ?? [];
      return wanted.every((revision, shard) => (known[shard] ?? 0) >= revision) && known;
    });
  };
  standby.start();
  await untilKnown();
  await standby.kill();
  await source.node(1).kill();
  standby.start();
  await untilKnown();
  source.node(1).start();
  // From now on the source writes more than the standby may get, so the shards end at different places.
  assert.is((await kvAt(scope, standby, "standby", "rate", "70KB")).code, 0);
  const known = await untilKnown();
  load.valueBytes = 20_000;
  await load.progresses(25);
  await source.killAll();
  await load.stop();
  await standby.kill();

  const interrupted: Map<string, number>[][] = [];
  for (const call of whyNoInjection() === null ? [2, 6] : []) {
    const copy = await killedInPromotion(scope, standby, call);
    interrupted.push(await assertPrefixes(copy, load, known));
    assert.match(copy.process.stderr, "the interrupted promotion is completed");
    await copy.kill();
  }

  standby.start();
  await until("the standby answers", standbyCommandMs, () => standby.isReady());
  const promoted = await kvAt(scope, standby, "standby", "promote");
  assert.match(
    promoted.text,
    /^this node is now cluster .* kv member add, .* kv member promote\nwarning: the shards of .*\n$/,
  );
  const all = await assertPrefixes(standby, load, known);
  for (const each of interrupted) assert.equal(each, all);
  const count = all.reduce((sum, { size }) => sum + size, 0);
  assert.ok(count < load.acknowledged.size, "the standby was behind");

  // The new cluster grows, and the shards get their replicas back.
  for (const id of [2, 3]) {
    const machine = await far.newMachine(id);
    far.nodes = [...far.nodes, machine];
    assert.is((await kvAt(scope, standby, "member", "add", memberSpecOf(machine))).code, 0);
    machine.start();
    await until(`node ${id} is ready`, formationMs, () => machine.isReady());
  }
  assert.is((await kvAt(scope, standby, "rebalance")).code, 0);
  await movesEnded(far);
  for (const { replicas } of await shardsAt(standby, "shop")) assert.is(replicas.length, 3);
  assert.equal(await assertPrefixes(far.node(3), load, known), all);
});

test.run();
