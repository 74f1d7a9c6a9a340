/**
 * `npm run bench -- tokens`: what a token costs. The load of `kv bench` reads from one cluster, in turns without any token
 * and with one. So both sides have the same processes, data and machine. Prints the medians and their ratio.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import type { BenchReport } from "../../cmd/bench/report.ts";
import { BenchCluster, kvExecutable, type Running } from "./cluster.ts";
import { cpuUs } from "./processor-time.ts";

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "7" },
    seconds: { type: "string", default: "2" },
    clients: { type: "string", default: "64" },
  },
});
/** More than this is too much. */
const lossMax = 0.02;
const keys = "10000";

interface Figures {
  readonly perSecond: number;
  /** Processor time of the asked node for one get. */
  readonly cpuUs: number;
}

async function load(node: Running, seconds: string, token: string | null): Promise<Figures> {
  const endpoint = `127.0.0.1:${node.httpPort}`;
  const words = [
    "--reads",
    "100",
    "--clients",
    flags.clients,
    "--duration",
    seconds,
    "--keys",
    keys,
  ];
  const fill = token === null && seconds === "0.1" ? ["--fill"] : [];
  const environment = { ...process.env, ...(token === null ? {} : { KV_TOKEN: token }) };
  const before = cpuUs([node.process.pid ?? 0]);
  const command = ["bench", ...fill, ...words, "--endpoints", endpoint, "-o", "json"];
  const child = spawn(kvExecutable, command, {
    env: environment,
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  const [code] = (await once(child, "close")) as [number];
  if (code !== 0) throw new Error(`kv bench ended with ${code}`);
  const { count, perSecond, errorCount } = JSON.parse(output) as BenchReport;
  if (errorCount > 0 || count === 0) throw new Error(`${errorCount} of ${count} gets failed`);
  return { perSecond, cpuUs: (cpuUs([node.process.pid ?? 0]) - before) / count };
}

async function ask(node: Running, method: string, path: string, more: RequestInit = {}) {
  const response = await fetch(`http://127.0.0.1:${node.httpPort}${path}`, { method, ...more });
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  return (await response.json()) as { readonly id: string; readonly token: string };
}

const median = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? Number.NaN;

const cluster = await BenchCluster.start(3);
const leader = await cluster.leader();
await load(leader, "0.1", null);
const rounds: { readonly plain: Figures; readonly token: Figures }[] = [];
for (let round = 0; round < Number(flags.rounds); round++) {
  const plain = await load(leader, flags.seconds, null);
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify({ name: "bench", rights: { admin: true } });
  const made = await ask(leader, "POST", "/v1/tokens", { headers, body });
  const token = await load(leader, flags.seconds, made.token);
  const authorization = { Authorization: `Bearer ${made.token}` };
  await ask(leader, "DELETE", `/v1/tokens/${made.id}`, { headers: authorization });
  rounds.push({ plain, token });
}
cluster.end();

const rateOf = (kind: "plain" | "token") => median(rounds.map((round) => round[kind].perSecond));
const costOf = (kind: "plain" | "token") => median(rounds.map((round) => round[kind].cpuUs));
const ratio = median(rounds.map(({ plain, token }) => token.perSecond / plain.perSecond));
console.log(`gets a second     ${rateOf("plain")} without tokens, ${rateOf("token")} with one`);
console.log(
  `processor time    ${costOf("plain").toFixed(1)} µs and ${costOf("token").toFixed(1)} µs for each get`,
);
console.log(`ratio of the rates, median of ${rounds.length} pairs: ${ratio.toFixed(3)}`);
process.exit(ratio >= 1 - lossMax ? 0 : 1);
