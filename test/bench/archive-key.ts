/**
 * `npm run bench -- archive-key`: archives and restores one base on an S3 server, without a key and with one, in turns.
 * A base is the worst case, because the entries of segments are compressed before they are encrypted.
 * Fails above the goals: twice the time, and 350 MB.
 *
 *   --megabytes N   the values, of 1 KB each. Default: 1000
 *   --rounds N      default: 2
 */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { startS3 } from "../e2e/archive/s3-server.ts";
import { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { measureRestore } from "./archive-restore.ts";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable, memoryMb } from "./cluster.ts";

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: "string", default: "1000" },
    rounds: { type: "string", default: "2" },
  },
});

interface Cost {
  readonly seconds: number;
  readonly memoryMb: number;
}

async function measureArchiver(location: string): Promise<Cost> {
  const startMs = performance.now();
  const archiver = spawn(kvExecutable, ["archive", "run", location]);
  let log = "";
  archiver.stderr.on("data", (text) => (log += text));
  try {
    await until("the base is stored", 600_000, () => log.includes("has a new base"));
    const seconds = (performance.now() - startMs) / 1_000;
    return { seconds, memoryMb: (memoryMb(archiver.pid ?? 0).most * 2 ** 20) / 1e6 };
  } finally {
    if (archiver.kill()) await once(archiver, "exit");
  }
}

const mean = (costs: readonly Cost[]): number =>
  costs.reduce((sum, { seconds }) => sum + seconds, 0) / costs.length;
const most = (costs: readonly Cost[]): number =>
  Math.round(Math.max(...costs.map((each) => each.memoryMb)));

const scope = new Scope();
try {
  Object.assign(process.env, await startS3(scope), { AWS_EC2_METADATA_DISABLED: "true" });
  const keyFile = join(scope.temporaryDirectory(), "key");
  execFileSync(kvExecutable, ["secret", "--archive-key", "--out", keyFile]);
  const cluster = await BenchCluster.start(1);
  scope.onEnd(() => cluster.end());
  const node = await cluster.leader();
  process.env["KV_ENDPOINTS"] = `127.0.0.1:${node.httpPort}`;
  await bulkFill(node, { first: 0, end: Number(flags.megabytes) * 1_000, valueBytes: 1_000 });
  const costs = {
    archive: { plain: [] as Cost[], key: [] as Cost[] },
    restore: { plain: [] as Cost[], key: [] as Cost[] },
  };
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const kind of round % 2 === 0
      ? (["key", "plain"] as const)
      : (["plain", "key"] as const)) {
      if (kind === "key") process.env["KV_KEY_FILE"] = keyFile;
      else delete process.env["KV_KEY_FILE"];
      const location = `s3://bucket/${kind}-${round}`;
      costs.archive[kind].push(await measureArchiver(location));
      costs.restore[kind].push(await measureRestore(kvExecutable, location, 1));
    }
  }
  for (const [work, { plain, key }] of Object.entries(costs)) {
    const ratio = mean(key) / mean(plain);
    const [without, withKey] = [plain, key].map(
      (each) => `${mean(each).toFixed(1)} s and ${most(each)} MB`,
    );
    const isMissed = ratio > 2 || most(key) > 350;
    console.log(
      `${work}: ${withKey} with a key, ${without} without; ${ratio.toFixed(2)} times${isMissed ? "; above the goal" : ""}`,
    );
    if (isMissed) process.exitCode = 1;
  }
} finally {
  await scope.end();
}
