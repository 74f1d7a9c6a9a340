/** Measures the processor time and memory of a node during `kv delrange` of 100,000 and of 1,000,000 keys. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";
import { cpuUs } from "./processor-time.ts";
import { keyPrefix } from "./subject.ts";

const { values: flags } = parseArgs({ options: { nodes: { type: "string", default: "1" } } });

for (const keys of [100_000, 1_000_000]) {
  const cluster = await BenchCluster.start(Number(flags.nodes));
  const node = await cluster.leader();
  const address = `127.0.0.1:${node.httpPort}`;
  const cpuMs = (): number => cpuUs([node.process.pid ?? 0]) / 1_000;
  /** Waits until all changes are in the database, so that none of their cost is left over. */
  const checkpointed = (): Promise<true> =>
    cluster.until(async () => {
      await sleep(500);
      const { appliedIndex, snapshotIndex } = await cluster.status(node);
      return snapshotIndex === appliedIndex || null;
    }, 120_000);
  await bulkFill(node, { first: 0, end: keys, valueBytes: 100 });
  await checkpointed();

  const startMs = cpuMs();
  const command = spawn(kvExecutable, ["delrange", keyPrefix, "--endpoints", address], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  const ended = once(command, "exit");
  let [longestMs, peakMb] = [0, 0];
  while (command.exitCode === null && command.signalCode === null) {
    const askedMs = cpuMs();
    await (await fetch(`http://${address}/livez`)).text();
    longestMs = Math.max(longestMs, cpuMs() - askedMs);
    peakMb = Math.max(peakMb, cluster.rssMb(node));
    await sleep(50);
  }
  if ((await ended)[0] !== 0) throw new Error("kv delrange has failed");
  await checkpointed();
  console.log(
    `${keys} keys: ${cpuMs() - startMs} ms of processor time, at most ${peakMb.toFixed(0)} MB; ` +
      `/livez waits through ${longestMs} ms of processor time at most`,
  );
  cluster.end();
}
