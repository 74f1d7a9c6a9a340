/**
 * `npm run bench -- split`: the pause of a move from `default` to three shards on three nodes, which is a backup and its split.
 * Fails above the goals: 350 MB for the command and for each node, and linear growth with a margin of a half.
 *
 *   --megabytes 100,1000   the sizes of all values
 *   --value-bytes N        the size of one value
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import * as assert from "uvu/assert";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable, memoryMb } from "./cluster.ts";

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: "string", default: "100,1000" },
    "value-bytes": { type: "string", default: "1000" },
  },
});
const valueBytes = Number(flags["value-bytes"]);
const peakMb = (pid = 0): number => Math.round((memoryMb(pid).most * 2 ** 20) / 1e6);

async function measured({ directory, nodes }: BenchCluster, line: string) {
  const KV_ENDPOINTS = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join();
  const env = { ...process.env, KV_ENDPOINTS, TMPDIR: directory };
  const startMs = performance.now();
  const child = spawn(kvExecutable, line.split(" "), { cwd: directory, env, stdio: "inherit" });
  let mb = 0;
  const sampling = setInterval(() => (mb = Math.max(mb, peakMb(child.pid))), 100);
  const [code] = await once(child, "exit");
  clearInterval(sampling);
  assert.is(code, 0);
  return { seconds: (performance.now() - startMs) / 1_000, mb };
}

let firstPerGb: number | undefined;
for (const size of flags.megabytes.split(",").map(Number)) {
  const cluster = await BenchCluster.start(3);
  try {
    await bulkFill(await cluster.leader(), {
      first: 0,
      end: (size * 1e6) / valueBytes,
      valueBytes,
    });
    const pids = cluster.nodes.map((node) => node.process.pid);
    // This resets the peak, so that the fill does not count.
    for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
    const backup = await measured(cluster, "backup move");
    const split = await measured(
      cluster,
      "keyspace restore shop --file move --from-keyspace default --shards 3",
    );
    const perGb = (1_000 * (backup.seconds + split.seconds)) / size;
    const growth = perGb / (firstPerGb ??= perGb);
    const nodeMb = Math.max(...pids.map(peakMb));
    console.log(
      `${size} MB: backup ${backup.seconds.toFixed(1)} s, split ${split.seconds.toFixed(1)} s; ${perGb.toFixed(0)} s for each GB, ` +
        `${growth.toFixed(2)} of the first size; the split needs ${split.mb} MB, and a node ${nodeMb} MB`,
    );
    if (growth > 1.5 || Math.max(split.mb, nodeMb) > 350) process.exitCode = 1;
  } finally {
    cluster.end();
  }
}
