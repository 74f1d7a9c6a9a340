/**
 * `npm run bench -- streams`: three nodes of kv beside one `@durable-streams/server` on its file store. Both sync before they
 * respond. Messages have 100 bytes. For deliveries, a writer appends the next message when all readers have the last one.
 * A second table has the time of single calls of kv on a stream of `--length` appends, and on one that is ten times as long.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients @durable-streams/server@0.3.7
 *     npm run bench -- streams --packages /tmp/clients
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { freePort, kvExecutable, memoryMb } from "../cluster.ts";
import { startThreeNodes } from "../deployed/deployment.ts";
import { cpuUs } from "../processor-time.ts";
import { printColumns } from "../program/columns.ts";
import { directoryOfOthers } from "../program/processes.ts";
import { summarize } from "../table.ts";
import { Audience, StreamWriter } from "./connections.ts";

const { values: flags } = parseArgs({
  options: {
    /** The directory whose `node_modules` has `@durable-streams/server`. */
    packages: { type: "string", default: process.cwd() },
    readers: { type: "string", default: "1000" },
    "idle-readers": { type: "string", default: "5000" },
    length: { type: "string", default: "20000" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "1.5" },
    /** The seconds of appends that do not count, in which the runtime of kv compiles its code. The reference gets a third. */
    "warm-up": { type: "string", default: "12" },
  },
});
const writerCount = 32;
const message = "x".repeat(100);

/** The leader has the first port and the first process id. */
interface Subject {
  readonly ports: readonly [number, ...number[]];
  readonly processIds: readonly number[];
}

async function startKv(): Promise<Subject> {
  const cluster = await startThreeNodes({ executable: kvExecutable });
  const leader = await cluster.leader();
  const others = cluster.nodes.filter((node) => node !== leader);
  return {
    ports: [leader.httpPort, ...others.map(({ httpPort }) => httpPort)],
    processIds: [leader, ...others].map((node) => node.process.pid ?? 0),
  };
}

async function startReference(): Promise<Subject> {
  const settings = { host: "127.0.0.1", port: await freePort(), dataDir: directoryOfOthers() };
  const program = `import { DurableStreamTestServer } from "@durable-streams/server";
    await new DurableStreamTestServer(${JSON.stringify(settings)}).start();
    process.send("ready");`;
  // It logs each slow append.
  const server = spawn(process.execPath, ["--input-type=module", "-e", program], {
    cwd: flags.packages,
    stdio: ["ignore", "ignore", "ignore", "ipc"],
  });
  process.once("exit", () => server.kill("SIGKILL"));
  server.once("exit", () => {
    throw new Error(`@durable-streams/server has ended; is it installed in ${flags.packages}?`);
  });
  await once(server, "message");
  return { ports: [settings.port], processIds: [server.pid ?? 0] };
}

async function ask({ ports }: Subject, request: string, json?: object): Promise<Response> {
  const [method = "", path = ""] = request.split(" ");
  const headers = { "content-type": json === undefined ? "text/plain" : "application/json" };
  const body = json === undefined ? null : JSON.stringify(json);
  const response = await fetch(`http://127.0.0.1:${ports[0]}${path}`, { method, headers, body });
  if (!response.ok) throw new Error(`${request}: ${await response.text()}`);
  return response;
}

// ------------------------------------------------------------------ loads

/** Each call runs in a loop of its own, and counts as `weight` units. */
interface Load {
  readonly subject: Subject;
  readonly calls: readonly (() => Promise<unknown>)[];
  readonly weight: number;
  close(): void;
}

async function appending(subject: Subject, paths: readonly string[]): Promise<Load> {
  for (const path of new Set(paths)) await ask(subject, `PUT ${path}`);
  const writers = paths.map((path) => new StreamWriter(subject.ports[0], path));
  const calls = writers.map((writer) => () => writer.append(message));
  const close = (): void => {
    for (const writer of writers) writer.close();
  };
  return { subject, calls, weight: 1, close };
}

async function delivering(subject: Subject, path: string, readerCount: number): Promise<Load> {
  await ask(subject, `PUT ${path}`);
  const audience = await Audience.open(subject.ports, path, readerCount);
  const writer = new StreamWriter(subject.ports[0], path);
  let count = 0;
  const deliver = (): Promise<unknown> => {
    const text = `${count++}`.padStart(message.length, "x");
    return Promise.all([audience.hear(text), writer.append(text)]);
  };
  const close = (): void => {
    writer.close();
    audience.close();
  };
  return { subject, calls: [deliver], weight: readerCount, close };
}

async function runRound({ subject, calls, weight }: Load, seconds: number) {
  let units = 0;
  const [beganMs, beganUs] = [performance.now(), cpuUs(subject.processIds)];
  const loop = async (call: () => Promise<unknown>): Promise<void> => {
    for (; performance.now() - beganMs < 1_000 * seconds; units += weight) await call();
  };
  await Promise.all(calls.map(loop));
  const rate = (1_000 * units) / (performance.now() - beganMs);
  return { rate, us: (cpuUs(subject.processIds) - beganUs) / units };
}

/** The two loads take turns. Returns the medians of each. */
async function compare(loads: readonly [Load, Load], seconds = Number(flags.seconds)) {
  const rounds: Awaited<ReturnType<typeof runRound>>[][] = [[], []];
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const at of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const))
      rounds[at]?.push(await runRound(loads[at], seconds));
  }
  for (const load of loads) load.close();
  const medianOf = (at: number, figure: "rate" | "us"): number =>
    summarize((rounds[at] ?? []).map((round) => round[figure])).median;
  const mediansOf = (at: number) => ({ rate: medianOf(at, "rate"), us: medianOf(at, "us") });
  return [mediansOf(0), mediansOf(1)] as const;
}

// ------------------------------------------------------------------ the tables

const whole = (value: number): string => Math.round(value).toLocaleString("en-US");
const pathsOf = (name: string, streamCount: number): string[] =>
  Array.from({ length: writerCount }, (_, at) => `/v1/stream/${name}-${at % streamCount}`);

const [kv, reference] = [await startKv(), await startReference()];
for (const subject of [kv, reference]) {
  const load = await appending(subject, pathsOf("warm", 4));
  await runRound(load, Number(flags["warm-up"]) / (subject === kv ? 1 : 3));
  load.close();
}

const cases: Record<string, (subject: Subject) => Promise<Load>> = {
  "appends, 32 writers, one stream": (subject) => appending(subject, pathsOf("shared", 1)),
  "appends, 32 writers, 32 streams": (subject) => appending(subject, pathsOf("own", writerCount)),
  [`deliveries, ${flags.readers} SSE readers`]: (subject) =>
    delivering(subject, "/v1/stream/live", Number(flags.readers)),
};
const rates = [["case", "kv /s", "reference /s", "ratio", "kv CPU µs", "reference CPU µs"]];
for (const [name, loadOf] of Object.entries(cases)) {
  const [own, other] = await compare([await loadOf(kv), await loadOf(reference)]);
  const ratio = (own.rate / other.rate).toFixed(2);
  rates.push([name, whole(own.rate), whole(other.rate), ratio, whole(own.us), whole(other.us)]);
}
console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}\n`);
printColumns(rates);

/** The resident memory of one process, while it has all readers and has sent each a message. */
async function memoryWithReaders({ ports, processIds }: Subject): Promise<string> {
  const alone = { ports: [ports[0]], processIds } as const;
  const load = await delivering(alone, "/v1/stream/idle", Number(flags["idle-readers"]));
  await load.calls[0]?.();
  const { now } = memoryMb(processIds[0] ?? 0);
  load.close();
  return `${whole(now)} MB`;
}

const memory = `kv ${await memoryWithReaders(kv)}, reference ${await memoryWithReaders(reference)}`;
console.log(`\none process with ${flags["idle-readers"]} SSE readers: ${memory}\n`);

/** Returns the loads of one append, and of one page from the middle of the stream. */
async function loadsOfLength(length: number): Promise<{ append: Load; page: Load }> {
  const stream = `long-${length}`;
  const path = `/v1/stream/${stream}`;
  const operation = { op: "appendStream", stream, contentType: "text/plain", value: message };
  const then = Array.from({ length: 100 }, () => operation);
  const fillHalf = async (): Promise<string | null> => {
    for (let count = 0; count < length / 2; count += then.length)
      await (await ask(kv, "POST /v1/txn", { then })).arrayBuffer();
    return (await ask(kv, `HEAD ${path}`)).headers.get("stream-next-offset");
  };
  const middle = await fillHalf();
  await fillHalf();
  const read = async () => (await ask(kv, `GET ${path}?offset=${middle}`)).arrayBuffer();
  const page = { subject: kv, calls: [read], weight: 1, close: () => {} };
  return { append: await appending(kv, [path]), page };
}

const length = Number(flags.length);
const [short, long] = [await loadsOfLength(length), await loadsOfLength(10 * length)];
const times = [["µs of a call of kv", `${length} appends`, `${10 * length} appends`, "ratio"]];
for (const name of ["page", "append"] as const) {
  const [a, b] = await compare([short[name], long[name]], Number(flags.seconds) / 2);
  times.push([name, whole(1e6 / a.rate), whole(1e6 / b.rate), (a.rate / b.rate).toFixed(2)]);
}
printColumns(times);
process.exit(0);
