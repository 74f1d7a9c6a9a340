/**
 * `npm run soak -- growth [--keyspaces N] [--losses N]`: a cluster grows from 3 to 9 nodes in three zones and shrinks again, by
 * the commands of the manual, while a program uses the client library. Each zone has one voter of group 0. With nine nodes, a
 * zone is lost in each of three ways, `--losses` times. It fails if
 *
 * - the client library reports an error, or a write is lost or repeated,
 * - the numbers of replicas on two nodes differ by more than one after a step, or
 * - a remaining node needs over 3 s after the loss of a zone until it acknowledges a put to every keyspace.
 */

import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, memberSpecOf, stopMs } from "../../e2e/cluster.ts";
import {
  assertReplicasAgree,
  groupsOnDisk,
  leadersSpread,
  movesEnded,
  putBallast,
} from "../../e2e/keyspaces.ts";
import { joinMs, kvOutput } from "../../e2e/members-scene.ts";
import { until } from "../../e2e/wait.ts";
import { ProxyNetwork } from "../../faults/network.ts";
import { numbers, run, secondsSince } from "../run.ts";
import { LibraryLoad } from "./library-load.ts";
import { allServe, zoneLosses } from "./zone-loss.ts";

const flags = numbers({ keyspaces: 7, losses: 1 });
const names = Array.from({ length: flags.keyspaces }, (_, at) => `space-${at + 1}`);
const withDefault = ["default", ...names];
const outageMsMax = 3_000;
const zoneOf = ({ id }: ClusterNode): string => "abc".charAt((id - 1) % 3);

await run(async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 9, founders: 3, behindProxies: true });
  const network = await ProxyNetwork.start(scope, cluster);
  const machines = cluster.nodes;
  for (const node of machines) node.flags = ["--zone", zoneOf(node)];
  const founders = machines.slice(0, 3);
  const kv = (...words: string[]) => kvOutput(scope, founders, ...words);
  cluster.nodes = founders;
  cluster.startAll();
  await cluster.whole();
  for (const name of names) {
    await kv("keyspace", "create", name);
    await putBallast(cluster.node(1), name);
  }
  const load = new LibraryLoad(founders, withDefault);
  scope.onEnd(() => load.close());

  async function resize(size: number): Promise<void> {
    const [startMs, before] = [performance.now(), cluster.nodes.length];
    for (const node of machines.slice(before, size)) {
      await kv("member", "add", memberSpecOf(node));
      node.start();
      // Its arrival changes the members, so the next command could find them changed.
      await until(`node ${node.id} is ready`, joinMs, () => node.isReady());
    }
    for (const node of machines.slice(size, before)) {
      await kv("member", "drain", String(node.id));
      await kv("member", "remove", String(node.id));
      assert.is((await node.process.endsWithin(stopMs)).code, 0);
    }
    cluster.nodes = machines.slice(0, size);
    await cluster.whole();
    if (size > before) await kv("rebalance");
    const took = secondsSince(startMs);
    await movesEnded(cluster);
    const counts = cluster.nodes.map((node) => groupsOnDisk(node).length);
    console.log(
      `${before} to ${size} nodes in ${took}: replicas ${counts.join(" ")}; ${load.check()}`,
    );
    assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, "the counts differ by at most one");
  }

  /** The zone with the leader of group 0 is the worst one to lose. Returns the longest outage. */
  async function loseZones(): Promise<number> {
    let longestMs = 0;
    for (const loss of zoneLosses.flatMap((each) => Array<typeof each>(flags.losses).fill(each))) {
      await leadersSpread(cluster);
      const lost = zoneOf(await cluster.leader());
      const zone = machines.filter((node) => zoneOf(node) === lost);
      const others = machines.filter((node) => !zone.includes(node));
      const startMs = performance.now();
      await loss.start(zone, network);
      await allServe(others, withDefault);
      longestMs = Math.max(longestMs, performance.now() - startMs);
      const took = secondsSince(startMs);
      loss.heal(zone, network);
      await cluster.whole();
      console.log(`zone ${lost} ${loss.name}: all shards serve after ${took}; ${load.check()}`);
    }
    return longestMs;
  }

  await resize(6);
  await resize(9);
  const outageMs = await loseZones();
  await resize(6);
  await resize(3);
  await load.finish();
  await assertReplicasAgree(cluster);
  console.log("every write was applied once and watched once, and the replicas are equal");
  assert.ok(outageMs <= outageMsMax, `an outage took ${outageMs.toFixed(0)} ms`);
});
