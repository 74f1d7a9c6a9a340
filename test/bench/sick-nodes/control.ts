/**
 * The control: full load on equally slow disks must move no leader and start no repair. Three nodes have `default` and three
 * shards. A fourth is a spare, and self-repair has its shortest delay.
 */

import { setTimeout as pause } from "node:timers/promises";
import { connect } from "../../../client/client.ts";
import type { KeyspaceHealth, RepairState } from "../../../server/store/keyspaces.ts";
import { BenchCluster, kvExecutable, type Running } from "../cluster.ts";
import { SlowDisk } from "../disks/slow-disk.ts";
import {
  benchKeyspace,
  createShards,
  endpointOf,
  jsonAt,
  runCommand,
  shardPrefixes,
  untilAllReady,
} from "./setup.ts";
import { slowWrites } from "./sicknesses.ts";

const callersPerKeyspace = 256;
const keysPerCaller = 100;
const reportMs = 30_000;

/** Every move of a leader raises the term of its group, also if the leader moves back. */
async function termSum(node: Running): Promise<number> {
  const all = await Promise.all(
    ["", ...shardPrefixes].map((prefix) => jsonAt<{ term: number }>(node, `${prefix}/v1/status`)),
  );
  return all.reduce((sum, { term }) => sum + term, 0);
}

/** Puts without a pause until `signal` aborts. Returns counts that keep growing. */
function beginLoad({ nodes }: BenchCluster, signal: AbortSignal) {
  const counts = { puts: 0, failed: 0, unanswered: 0 };
  const value = "x".repeat(100);
  for (const keyspace of ["default", benchKeyspace]) {
    const kv = connect(nodes.map(endpointOf), {
      keyspace,
      signal,
      onRequest: ({ method, status }) =>
        void (method !== "GET" && status === null && counts.unanswered++),
    });
    const call = async (caller: number): Promise<void> => {
      for (let number = 0; !signal.aborted; number++) {
        await kv.put(`c/${caller}-${number % keysPerCaller}`, value).then(
          () => counts.puts++,
          () => counts.failed++,
        );
      }
    };
    for (let caller = 0; caller < callersPerKeyspace; caller++) void call(caller);
  }
  return counts;
}

/** Resolves to whether puts have succeeded, no leader has moved, and no repair has begun. */
export async function runControl(minutes: number, writeMs: number): Promise<boolean> {
  const disks = await Promise.all(Array.from({ length: 4 }, () => SlowDisk.mount()));
  // The log tells why a leader has moved.
  const cluster = await BenchCluster.start(3, ["--log-level", "info"], kvExecutable, () =>
    disks.map(({ directory }) => directory),
  );
  process.prependOnceListener("exit", () => cluster.end());
  await untilAllReady(cluster);
  await createShards(cluster);
  runCommand(cluster, `member add ${await cluster.startNewcomer()}`);
  await untilAllReady(cluster);
  runCommand(cluster, "repair --after 5s");
  const node = await cluster.leader();
  const termsBefore = await termSum(node);
  await Promise.all(disks.map((disk) => disk.setSpeed(slowWrites(writeMs))));

  const stop = new AbortController();
  const counts = beginLoad(cluster, stop.signal);
  const startMs = performance.now();
  const leftMs = (): number => startMs + 60_000 * minutes - performance.now();
  const patiently = <T>(ask: () => Promise<T>): Promise<T> => cluster.until(ask, 60_000);
  let isCalm = true;
  while (leftMs() > 0) {
    await pause(Math.min(reportMs, leftMs()));
    const moves = (await patiently(() => termSum(node))) - termsBefore;
    const { decisions } = await patiently(() => jsonAt<RepairState>(node, "/v1/repair"));
    const { problems, warnings } = await patiently(() =>
      jsonAt<KeyspaceHealth>(node, "/v1/health"),
    );
    const seconds = (performance.now() - startMs) / 1_000;
    console.log(
      `${seconds.toFixed(0)} s: ${moves} leader moves, ${decisions.length} repairs; ${Math.round(counts.puts / seconds)} puts/s, ` +
        `${counts.failed} failed, ${counts.unanswered} requests abandoned`,
    );
    for (const text of [...problems, ...warnings]) console.log(`  ${text}`);
    isCalm = moves === 0 && decisions.length === 0 && counts.puts > 0;
  }
  stop.abort();
  cluster.end();
  await Promise.all(disks.map((disk) => disk.unmount()));
  return isCalm;
}
