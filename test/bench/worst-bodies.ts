/**
 * Sends the leader of three nodes sixteen of the most expensive JSON bodies at once, for each shape. Fails if the term changes,
 * or if the leader needs 1 GiB. `--at-once` sets another number, and `--only` selects the shapes whose name has a text.
 */

import { Buffer } from "node:buffer";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { jsonDepthMax, jsonValuesMax } from "../../server/store/format/request-json.ts";
import { BenchCluster } from "./cluster.ts";
import { cpuUs } from "./processor-time.ts";

const { values: flags } = parseArgs({
  options: { "at-once": { type: "string", default: "16" }, only: { type: "string", default: "" } },
});

const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);
const many = (count: number, item: string): string => `[${Array(count).fill(item).join()}]`;
const names = (count: number, length = 0): string =>
  `{${Array.from({ length: count }, (_, at) => `"${`k${at}`.padEnd(length)}":0`).join()}}`;

const txn = (json: string) => ["/v1/txn", `{"then":${json}}`] as const;
const signal = (json: string) =>
  ["/v1/jobs/q/signal", `{"id":"a","name":"b","value":${json}}`] as const;
const call = (json: string) => ["/v1/objects/kind/a/method", `[${json}]`] as const;

const shapes: Record<string, () => readonly [path: string, body: string]> = {
  "txn, flat text": () => txn(`"${"x".repeat(7_800_000)}"`),
  "txn, open arrays": () => txn("[".repeat(7_800_000)),
  "txn, closed arrays": () => txn(nested(3_900_000)),
  "txn, nested objects": () => txn('{"a":'.repeat(1_500_000)),
  "txn, empty objects": () => txn(many(2_600_000, "{}")),
  "txn, names": () => txn(names(650_000)),
  "txn, long names within the limit": () => txn(names(jsonValuesMax - 2, 150)),
  "signal, nested arrays": () => signal(nested(100_000)),
  "signal, arrays within the limit": () => signal(many(130, nested(jsonDepthMax - 2))),
  "signal, exact numbers": () => signal(many(131_000, "1.0")),
  "signal, names": () => signal(names(90_000)),
  "method, empty objects": () => call(many(340_000, "{}")),
  "method, names": () => call(`"\\n",${names(90_000)},{"\\\\":0}`),
  "method, a long integer among numbers": () => call(`${"1".repeat(20)},${many(520_000, "0")}`),
  "method, one integer": () => call("1".repeat(1_000_000)),
};

const cluster = await BenchCluster.start(3);
for (const [name, make] of Object.entries(shapes)) {
  if (!name.includes(flags.only)) continue;
  const [path, text] = make();
  const body = Buffer.from(text);
  const leader = await cluster.leader();
  const cpuMs = (): number => cpuUs([leader.process.pid ?? 0]) / 1_000;
  const send = async (): Promise<number> => {
    const init = { method: "POST", headers: { "content-type": "application/json" }, body };
    const response = await fetch(`http://127.0.0.1:${leader.httpPort}${path}`, init);
    await response.arrayBuffer();
    return response.status;
  };
  const [before, startMs] = [await cluster.status(leader), cpuMs()];
  const sent = Promise.all(Array.from({ length: Number(flags["at-once"]) }, send));
  let longestMs = 0;
  do {
    const askedMs = cpuMs();
    await cluster.status(leader);
    longestMs = Math.max(longestMs, cpuMs() - askedMs);
  } while ((await Promise.race([sent, sleep(20, null)])) === null);
  const statuses = await sent;
  const eachMs = (cpuMs() - startMs) / statuses.length;
  const after = await Promise.all(cluster.nodes.map((node) => cluster.status(node)));
  const keptTerm = after.every(({ term }) => term === before.term);
  const peakMb = cluster.memoryMb(leader).most;
  console.log(
    `${name}: status ${[...new Set(statuses)].join()}, ${eachMs.toFixed(0)} ms of processor time each, ` +
      `another request waits through ${longestMs} ms of it, ` +
      `at most ${peakMb.toFixed(0)} MB so far, term ${keptTerm ? "kept" : "LOST"}`,
  );
  if (!keptTerm || peakMb >= 1_024) process.exitCode = 1;
}
cluster.end();
