/**
 * Measures `kv list` beside steady writers of random keys. With `--against EXECUTABLE`, it also measures that version with nodes of
 * its own, and fails if this version takes more than 1.5 times as long.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../../client/client.ts";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";
import { keyOf, keyPrefix } from "./subject.ts";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    "writes-per-second": { type: "string", default: "1000" },
    rounds: { type: "string", default: "3" },
    against: { type: "string" },
  },
});
const keys = Number(flags.keys);
const writers = 10;
const pauseMs = (1_000 * writers) / Number(flags["writes-per-second"]);
const value = "y".repeat(100);

/** The median time of the lists. */
async function listMs(executable: string): Promise<number> {
  const cluster = await BenchCluster.start(3, [], executable);
  const leader = await cluster.leader();
  await bulkFill(leader, { first: 0, end: keys, valueBytes: value.length });
  const address = `127.0.0.1:${leader.httpPort}`;
  const kv = connect(address);
  const ended = new AbortController();
  let writes = 0;
  const writing = Array.from({ length: writers }, async () => {
    for (; !ended.signal.aborted; writes++)
      await Promise.all([kv.put(keyOf(Math.floor(Math.random() * keys)), value), sleep(pauseMs)]);
  });
  const times: number[] = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    const [startMs, writesBefore] = [performance.now(), writes];
    const words = ["list", keyPrefix, "--endpoints", address];
    const command = spawn(executable, words, { stdio: ["ignore", "ignore", "inherit"] });
    if ((await once(command, "exit"))[0] !== 0) throw new Error("kv list has failed");
    const tookMs = performance.now() - startMs;
    times.push(tookMs);
    console.log(`${executable}: ${tookMs.toFixed(0)} ms beside ${writes - writesBefore} writes`);
  }
  ended.abort();
  await Promise.all(writing);
  kv.close();
  cluster.end();
  return times.toSorted((a, b) => a - b)[times.length >> 1] ?? NaN;
}

const ownMs = await listMs(kvExecutable);
if (flags.against !== undefined) {
  const ratio = ownMs / (await listMs(flags.against));
  console.log(`${ratio.toFixed(2)} times as long as ${flags.against}`);
  if (ratio > 1.5) process.exitCode = 1;
}
