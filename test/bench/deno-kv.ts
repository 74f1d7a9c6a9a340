/**
 * `npm run bench -- deno`: gets and sets a second of Deno's own client, with 64 calls at a time, against a cluster of three
 * nodes, and against `denokv` if that program is installed.
 */

import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { freePorts } from "../e2e/ports.ts";
import { BenchCluster } from "./cluster.ts";
import { cpuUs } from "./processor-time.ts";

const { values: flags } = parseArgs({
  options: {
    seconds: { type: "string", default: "4" },
    calls: { type: "string", default: "64" },
  },
});
const root = fileURLToPath(new URL("../..", import.meta.url));
/** `denokv` wants at least twelve characters. */
const token = "benchmark-token";

interface Rates {
  readonly sets: number;
  readonly gets: number;
}

/** Runs the load in a Deno process. */
async function measure(url: string): Promise<Rates> {
  const program = join(root, "test/bench/program/deno-kv-load.ts");
  const words = ["run", "-A", "--unstable-kv", program, url, flags.seconds, flags.calls];
  const child = spawn(join(root, "node_modules/.bin/deno"), words, {
    env: { ...process.env, DENO_KV_ACCESS_TOKEN: token },
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  for await (const text of child.stdout.setEncoding("utf8")) output += String(text);
  return JSON.parse(output) as Rates;
}

const show = (name: string, { sets, gets }: Rates): void =>
  console.log(`${name.padEnd(28)} ${Math.round(sets)} sets/s, ${Math.round(gets)} gets/s`);

const cluster = await BenchCluster.start(3);
const leader = await cluster.leader();
const pid = leader.process.pid ?? 0;
const before = cpuUs([pid]);
const own = await measure(`http://localhost:${leader.httpPort}`);
const share = (cpuUs([pid]) - before) / 1e6 / (2 * Number(flags.seconds));
show("kv, three nodes", own);
console.log(`the asked node used ${Math.round(100 * share)} % of a processor`);
for (const node of cluster.nodes) await cluster.kill(node);

if (spawnSync("denokv", ["--help"]).status === 0) {
  const directory = mkdtempSync(join(tmpdir(), "denokv-"));
  const [port = 0] = await freePorts(1);
  const words = ["--sqlite-path", join(directory, "db"), "serve", "--addr", `127.0.0.1:${port}`];
  const server = spawn("denokv", [...words, "--access-token", token], { stdio: "ignore" });
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  show("denokv, one process", await measure(`http://127.0.0.1:${port}`));
  server.kill();
  rmSync(directory, { recursive: true, force: true });
} else {
  console.log(
    "denokv is not installed, so there is nothing to compare with (cargo install denokv)",
  );
}
process.exit(0);
