/**
 * What a standby needs, and what it costs its source. Each part prints a line with its goal:
 *
 *   promote   time from the promotion to the first write, with many keys
 *   away      a standby returns after as many writes as ten minutes of load have: entries or a copy?
 *   hang      size of the source's log, while a standby that is connected has stopped reading
 *   rate      bytes on the line in each second with `--follow-rate 1MB`, while the source gets more
 *   latency   latency of puts to the source, with a standby that follows at 1 MB a second and without one. The standby is
 *             only a reader of the entries, because a real one on this machine would share its disk and processors
 *
 * Each part takes less than two minutes. `npm run bench -- standby rate latency` runs only these.
 */

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { parseArgs } from "node:util";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, type Running } from "./cluster.ts";
import { percentile } from "./disk-sync.ts";
import { AwaitedConnection } from "./http-connection.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    keys: { type: "string", default: "1000000" },
    /** Of `rate` and `latency`. */
    seconds: { type: "string", default: "20" },
    /** Of `away`. The writes of this time are sent as fast as the source accepts them. */
    minutes: { type: "string", default: "10" },
    "puts-per-second": { type: "string", default: "500" },
  },
});
const seconds = Number(flags.seconds);
const putsPerSecond = Number(flags["puts-per-second"]);
const waitMs = 600_000;

const urlOf = ({ httpPort }: Running): string => `http://127.0.0.1:${httpPort}`;
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function follow(address: string, more: readonly string[] = []): Promise<BenchCluster> {
  return BenchCluster.start(1, ["--follow", address, ...more]);
}

interface Standby {
  readonly state: string;
  readonly revision: number;
  readonly copies: number;
}

async function askStandby(standby: BenchCluster, path = "", method = "GET"): Promise<Standby> {
  const [node] = standby.nodes;
  if (!node) throw new Error("a standby has one node");
  const answer = await fetch(`${urlOf(node)}/v1/standby${path}`, { method });
  if (!answer.ok) throw new Error(await answer.text());
  return (await answer.json()) as Standby;
}

/** Resolves when the standby has the newest entry that the source has now. */
async function caughtUp(standby: BenchCluster, source: BenchCluster): Promise<void> {
  const { appliedIndex } = await source.status(await source.leader());
  await standby.until(async () => {
    return (await askStandby(standby)).revision >= appliedIndex ? true : null;
  }, waitMs);
}

interface Load {
  readonly puts: number;
  /** Null: as many as the node accepts. */
  readonly perSecond: number | null;
  readonly valueBytes: number;
}

/** Returns the latencies in milliseconds, sorted. */
async function load(node: Running, { puts, perSecond, valueBytes }: Load): Promise<number[]> {
  const value = "x".repeat(valueBytes);
  const latencies: number[] = [];
  const startMs = performance.now();
  let next = 0;
  const worker = async (): Promise<void> => {
    const connection = await AwaitedConnection.open(node.httpPort);
    while (next < puts) {
      const number = next++;
      let dueMs = performance.now();
      if (perSecond !== null) {
        dueMs = startMs + (1_000 * number) / perSecond;
        await pause(Math.max(0, dueMs - performance.now()));
      }
      const status = await connection.put(`load-${number % 10_000}`, value);
      if (status > 201) throw new Error(`a PUT was answered with ${status}`);
      latencies.push(performance.now() - dueMs);
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: perSecond === null ? 64 : 16 }, worker));
  return latencies.sort((a, b) => a - b);
}

const evenly = (forSeconds: number, valueBytes: number): Load => ({
  ...{ puts: forSeconds * putsPerSecond, perSecond: putsPerSecond, valueBytes },
});

async function promote(): Promise<void> {
  const source = await BenchCluster.start(1);
  const leader = await source.leader();
  await bulkFill(leader, { first: 0, end: Number(flags.keys), valueBytes: 100 });
  const standby = await follow(urlOf(leader));
  await caughtUp(standby, source);
  await source.kill(leader);
  const [node] = standby.nodes;
  if (!node) throw new Error("a standby has one node");
  const startMs = performance.now();
  await askStandby(standby, "/promote", "POST");
  await standby.until(async () => {
    const answer = await fetch(`${urlOf(node)}/v1/kv/first`, { method: "PUT", body: "x" });
    return answer.ok ? true : null;
  }, waitMs);
  const tookSeconds = (performance.now() - startMs) / 1000;
  console.log(
    `promote: ${flags.keys} keys, first write after ${tookSeconds.toFixed(2)} s (goal: 2)`,
  );
  source.end();
  standby.end();
}

/** Passes connections on to `port`, and counts the bytes that come back in each second. */
async function countingLine(port: number): Promise<{ address: string; perSecond: number[] }> {
  const startMs = performance.now();
  const perSecond: number[] = [];
  const server = createServer((near) => {
    const far = connect(port, "127.0.0.1");
    near.pipe(far).pipe(near);
    far.on("data", (bytes) => {
      const second = Math.floor((performance.now() - startMs) / 1000);
      perSecond[second] = (perSecond[second] ?? 0) + bytes.length;
    });
    for (const socket of [near, far]) socket.on("error", () => socket.destroy());
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  server.unref();
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port was given");
  return { address: `http://127.0.0.1:${address.port}`, perSecond };
}

async function rate(): Promise<void> {
  const source = await BenchCluster.start(1);
  const leader = await source.leader();
  const line = await countingLine(leader.httpPort);
  const standby = await follow(line.address, ["--follow-rate", "1MB"]);
  await load(leader, evenly(seconds, 4_000));
  const bytes = Array.from(line.perSecond, (count) => count ?? 0).slice(1, -1);
  const [most, mean] = [Math.max(...bytes), bytes.reduce((a, b) => a + b, 0) / bytes.length];
  console.log(`rate: at most ${shown(most)} in a second, ${shown(mean)} on average (goal: 1.1 MB)`);
  source.end();
  standby.end();
}

/** Reads the entries as a standby does, from now on, and drops them. */
async function readEntries(node: Running, signal: AbortSignal): Promise<void> {
  const { appliedIndex, term } = (await (await fetch(`${urlOf(node)}/v1/status`)).json()) as {
    readonly appliedIndex: number;
    readonly term: number;
  };
  const query = `after=${appliedIndex}&term=${term}&rate=1000000&name=bench`;
  const answer = await fetch(`${urlOf(node)}/v1/log?${query}`, { signal });
  if (!answer.ok || answer.body === null) throw new Error(await answer.text());
  const reader = answer.body.getReader();
  const drop = async (): Promise<void> => {
    while (!(await reader.read()).done);
  };
  // The reader ends with an error, because `signal` aborts it.
  void drop().catch(() => null);
}

async function latency(): Promise<void> {
  const source = await BenchCluster.start(3);
  const leader = await source.leader();
  await load(leader, evenly(10, 1_000));
  const found: Record<"with" | "without", number[]> = { with: [], without: [] };
  // Both in short cycles, because other programs on the machine disturb for a while.
  const cycles = 20;
  for (let cycle = 0; cycle < 2 * cycles; cycle++) {
    const how = cycle % 2 === 0 ? "without" : "with";
    const ended = new AbortController();
    if (how === "with") await readEntries(leader, ended.signal);
    found[how].push(...(await load(leader, evenly(seconds / cycles, 1_000))));
    ended.abort();
  }
  const at = (how: keyof typeof found, share: number): number =>
    percentile(
      found[how].sort((a, b) => a - b),
      share,
    );
  for (const share of [0.5, 0.9]) {
    const [without, withOne] = [at("without", share), at("with", share)];
    const rise = (100 * (withOne / without - 1)).toFixed(1);
    console.log(
      `latency: p${100 * share} ${without.toFixed(2)} ms without a standby, ${withOne.toFixed(2)} ms with one, ` +
        `${rise} % more (goal: less than 10 %)`,
    );
  }
  source.end();
}

async function away(): Promise<void> {
  const puts = 60 * Number(flags.minutes) * putsPerSecond;
  const logBytes = String(1_000 * puts);
  const source = await BenchCluster.start(1, [
    ...["--snapshot-entries", String(2 * puts), "--snapshot-tail-bytes", logBytes],
    ...["--snapshot-bytes", logBytes],
  ]);
  const leader = await source.leader();
  const standby = await follow(urlOf(leader));
  await load(leader, evenly(1, 100));
  await caughtUp(standby, source);
  await askStandby(standby, "/suspend", "POST");
  await load(leader, { puts, perSecond: null, valueBytes: 100 });
  await askStandby(standby, "/resume", "POST");
  const startMs = performance.now();
  await caughtUp(standby, source);
  const tookSeconds = ((performance.now() - startMs) / 1000).toFixed(1);
  const { copies } = await askStandby(standby);
  console.log(
    `away: after ${puts} writes (${flags.minutes} minutes with ${putsPerSecond} a second), ` +
      `${copies} copies (goal: 0), caught up in ${tookSeconds} s`,
  );
  source.end();
  standby.end();
}

async function hang(): Promise<void> {
  const limitBytes = 16 << 20;
  const source = await BenchCluster.start(1, ["--snapshot-bytes", String(limitBytes)]);
  const leader = await source.leader();
  const standby = await follow(urlOf(leader));
  await load(leader, evenly(1, 100));
  await caughtUp(standby, source);
  standby.nodes[0]?.process.kill("SIGSTOP");
  let most = 0;
  const [cycles, puts, valueBytes] = [20, 1_000, 10_000];
  for (let cycle = 0; cycle < cycles; cycle++) {
    await load(leader, { puts, perSecond: null, valueBytes });
    const metrics = await (await fetch(`${urlOf(leader)}/metrics`)).text();
    most = Math.max(most, Number(/^kv_log_bytes (\d+)/m.exec(metrics)?.[1] ?? Infinity));
  }
  const { followers } = (await (await fetch(`${urlOf(leader)}/v1/followers`)).json()) as {
    readonly followers: readonly { readonly lagEntries: number }[];
  };
  console.log(
    `hang: ${shown(cycles * puts * valueBytes)} written, ${followers[0]?.lagEntries ?? 0} entries not sent, ` +
      `log at most ${shown(most)} (goal: ${shown((9 / 8) * limitBytes)}, the limit for members and one segment)`,
  );
  source.end();
  standby.end();
}

const shown = (bytes: number): string => `${(bytes / 1e6).toFixed(2)} MB`;

const parts = { promote, away, hang, rate, latency };
const asked = positionals.length === 0 ? Object.keys(parts) : positionals;
for (const name of asked) {
  if (!Object.hasOwn(parts, name)) throw new Error(`use some of ${Object.keys(parts).join(", ")}`);
  await parts[name as keyof typeof parts]();
}
process.exit(0);
