/** The findings of health about clocks and expiry. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyspaceCluster } from "../../lab/keyspace-cluster.ts";
import { must } from "../../server/base/assert.ts";
import { checkOn, serverOf, tell } from "./sick-nodes/scene.ts";

async function clockLines(cluster: KeyspaceCluster, id: number): Promise<string[]> {
  const { health } = await checkOn(cluster, id);
  assert.equal(health.problems, []);
  return health.warnings.flatMap((line) => /^.* its clock [^;]*/.exec(line) ?? []);
}

const lineOf = (id: number, side: string): string =>
  `node ${id}: its clock is more than 2 s ${side} the other nodes`;

test("every node names the node with a wrong clock, until its correction", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const wrong = must(lab.nodes[1], "node 2 exists");
    for (const [shiftMs, lines] of [
      [1_500, []],
      [1_500, [lineOf(2, "ahead of")]],
      [-6_000, [lineOf(2, "behind")]],
      [3_000, []],
    ] as const) {
      wrong.shiftClock(shiftMs);
      await lab.sleep("2s");
      for (const { id } of lab.nodes) assert.equal(await clockLines(cluster, id), lines);
    }
  }));

test("two nodes whose clocks disagree are both named", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    lab.nodes[1]?.shiftClock(60_000);
    lab.nodes[2]?.kill();
    await lab.sleep("5s");
    assert.equal(await clockLines(cluster, 1), [lineOf(1, "behind"), lineOf(2, "ahead of")]);
  }));

test("pulses that wait for a paused node make no clock look wrong", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    lab.nodes[1]?.pause("8s");
    await lab.sleep("8s");
    for (; lab.now < 10_000; await lab.sleep(200)) assert.equal(await clockLines(cluster, 1), []);
  }));

test("held dates are a warning, for default and for a shard, and no late sweep", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const server = serverOf(cluster, 1);
    const { shards, store } = server.process;
    const stores = [store, must(shards?.process.replicas.at(1), "it has the shard").store];
    const warningsAfter = async (op: "holdDates" | "resumeDates") => {
      for (const each of stores) {
        const change = { conditions: [], then: [{ op }], otherwise: [] };
        const date = { expiresAtMs: Date.now() + 1_000 };
        assert.ok((await server.run(() => each.transact({ op: "transaction", ...change }))).ok);
        assert.ok((await server.run(() => each.put("k", new Uint8Array(), date))).ok);
      }
      await lab.skip("1m");
      const { health } = await checkOn(cluster, 2);
      assert.equal(health.problems, []);
      return health.warnings.join("\n");
    };
    assert.match(
      await warningsAfter("holdDates"),
      /^keyspace default: .*; kv dates resume ends.*\nkeyspace sick: .* resume --keyspace sick .*$/,
    );
    assert.is(await warningsAfter("resumeDates"), "");
  }));

test("a note names the lead of a log over the corrected clocks", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    await lab.kv.put("formed", "1");
    assert.not.match(String((await checkOn(cluster, 1)).health.notes), "ahead");
    for (const node of lab.nodes) node.shiftClock(-3_600_000);
    await lab.sleep("3s");
    for (const { id } of lab.nodes) {
      const { notes, problems, warnings } = (await checkOn(cluster, id)).health;
      assert.match(String(notes), "1 h 0 min ahead of the clocks");
      assert.equal([problems, warnings], [[], []]);
    }
  }));

test.run();
