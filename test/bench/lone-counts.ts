/**
 * `npm run bench -- lone-counts`: the wake-ups, system calls and messages of a put that is alone, beside the bare nodes
 * (`bare-node.ts`). `--beside FILE` also counts another build, and can be repeated. It needs `perf`, and Linux with root.
 *
 * A *wake-up* is a voluntary context switch of any thread, and a *message* is a write to a socket. The clusters take turns.
 * Work that a timer begins counts for more if the machine is busy, because fewer puts share it.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { connect } from "../../client/client.ts";
import { BareCluster } from "./bare.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";
import { AwaitedConnection } from "./http-connection.ts";
import { printColumns } from "./program/columns.ts";
import { directoryOfOthers } from "./program/processes.ts";
import { keyOf } from "./subject.ts";
import { summarize } from "./table.ts";

const { values: flags } = parseArgs({
  options: {
    beside: { type: "string", multiple: true, default: [] },
    /** Sends the puts of kv with the client library, which adds idempotency keys. */
    library: { type: "boolean", default: false },
    rounds: { type: "string", default: "5" },
    /** The puts of one round. A round before the first one is not counted. */
    puts: { type: "string", default: "1000" },
  },
});

const putCount = Number(flags.puts);
const keyCount = 10_000;
const value = "x".repeat(100);
const events = new Map([
  ["raw_syscalls:sys_enter", "system calls"],
  ["syscalls:sys_enter_sendto", "messages"],
  ...["recvfrom", "epoll_pwait2", "fdatasync", "pwrite64", "pread64", "futex", "openat"].map(
    (name) => [`syscalls:sys_enter_${name}`, name] as const,
  ),
]);

type Counts = Record<string, number>;

interface Side {
  readonly name: string;
  readonly processIds: readonly number[];
  readonly put: (key: string) => Promise<unknown>;
}

async function overHttp(port: number): Promise<Side["put"]> {
  const connection = await AwaitedConnection.open(port);
  return async (key) => {
    const status = await connection.put(key, value);
    if (status >= 300) throw new Error(`a put has failed with the status ${status}`);
  };
}

async function startKv(executable: string): Promise<Side> {
  const cluster = await BenchCluster.start(3, [], resolve(executable));
  process.once("exit", () => cluster.end());
  const { httpPort } = await cluster.leader();
  const kv = flags.library ? connect(`127.0.0.1:${httpPort}`) : null;
  return {
    name: basename(executable),
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
    put: kv === null ? await overHttp(httpPort) : (key) => kv.put(key, value),
  };
}

async function startBare(): Promise<Side> {
  const { port, processIds } = await BareCluster.start(directoryOfOthers());
  return { name: "bare", processIds, put: await overHttp(port) };
}

/** The counters of each thread, by its path. */
function threadCounts(processIds: readonly number[]): Map<string, Counts> {
  const threads = new Map<string, Counts>();
  for (const id of processIds) {
    for (const thread of readdirSync(`/proc/${id}/task`)) {
      const path = `/proc/${id}/task/${thread}`;
      const kind = Number(thread) === id ? "main threads" : "other threads";
      try {
        const status = readFileSync(`${path}/status`, "latin1");
        threads.set(path, {
          [`wake-ups, ${kind}`]: Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]),
          [`CPU µs, ${kind}`]: parseInt(readFileSync(`${path}/schedstat`, "latin1"), 10) / 1_000,
        });
      } catch {
        // The thread has ended.
      }
    }
  }
  return threads;
}

/** Counts system calls until the returned function is called. */
async function startPerf(processIds: readonly number[]): Promise<() => Promise<Counts>> {
  const words = ["stat", "-x", ",", "-e", [...events.keys()].join(), "-p", processIds.join()];
  // perf counts while its command runs.
  const perf = spawn("perf", [...words, "sh", "-c", "echo; cat"]);
  const output = text(perf.stderr);
  await Promise.race([once(perf.stdout, "data"), once(perf, "exit")]);
  if (perf.exitCode !== null) throw new Error(`perf cannot count system calls: ${await output}`);
  return async () => {
    perf.stdin.end();
    const lines = (await output).split("\n").map((line) => line.split(","));
    const countOf = (event: string): number => Number(lines.find((line) => line[2] === event)?.[0]);
    return Object.fromEntries([...events].map(([event, name]) => [name, countOf(event)]));
  };
}

async function putAll({ put }: Side): Promise<void> {
  for (let at = 0; at < putCount; at++) await put(keyOf(Math.floor(Math.random() * keyCount)));
}

async function countRound(side: Side): Promise<Counts> {
  const stopPerf = await startPerf(side.processIds);
  const [before, startMs] = [threadCounts(side.processIds), performance.now()];
  await putAll(side);
  const counts: Counts = { "elapsed µs": 1_000 * (performance.now() - startMs) };
  for (const [path, after] of threadCounts(side.processIds)) {
    for (const [name, count] of Object.entries(after))
      counts[name] = (counts[name] ?? 0) + count - (before.get(path)?.[name] ?? 0);
  }
  return { ...counts, ...(await stopPerf()) };
}

const sides = await Promise.all([...[kvExecutable, ...flags.beside].map(startKv), startBare()]);
const results = sides.map((side) => ({ side, rounds: [] as Counts[] }));
for (const side of sides) await putAll(side);
for (let round = 0; round < Number(flags.rounds); round++) {
  for (const { side, rounds } of round % 2 === 0 ? results : results.toReversed())
    rounds.push(await countRound(side));
}
console.log(`For one put, on all three nodes. Medians of ${flags.rounds} × ${putCount} puts\n`);
printColumns([
  ["", "", ...sides.map(({ name }) => name)],
  ...Object.keys(results[0]?.rounds[0] ?? {}).map((name) => [
    name,
    "",
    ...results.map(({ rounds }) =>
      (summarize(rounds.map((counts) => counts[name] ?? 0)).median / putCount).toFixed(2),
    ),
  ]),
]);
process.exit(0);
