/**
 * `npm run bench -- interfaces`: the same work through the library, HTTP, the prompt and the commands, with small and large values.
 * Each interface has three new nodes. It does all work once on the fresh nodes, and once more after they have served a load.
 * Calls go one at a time, as those of a script do. `--only prompt,commands` selects interfaces.
 * `--short` does little of each work, to check the benchmark itself.
 */

import { execFileSync } from "node:child_process";
import { parseArgs } from "node:util";
import { connect, json, text, type Client } from "../../client/client.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";
import { printColumns } from "./program/columns.ts";

const { values: flags } = parseArgs({
  options: { only: { type: "string" }, short: { type: "boolean" } },
});

/** `name` is a prefix of keys, and the name of a queue and of a stream. */
interface Task {
  readonly name: string;
  readonly value: string;
  readonly count: number;
}

interface Target {
  readonly kv: Client;
  readonly origin: string;
  /** Runs the executable, and returns its output. */
  readonly run: (words: readonly string[], input?: string) => string;
}

/** The work in its order. A bulk has more items than a series of calls. */
const works = {
  put: "calls",
  get: "calls",
  "add a job": "calls",
  "do a job": "calls",
  transaction: "calls",
  "append to a stream": "calls",
  "put, unique index": "calls",
  "load keys": "bulk",
  "load jobs": "bulk",
  "load a stream": "bulk",
  "list keys": "bulk",
  "list jobs": "bulk",
  "read a stream": "bulk",
} as const;
type Work = keyof typeof works;
type Interface = Partial<Record<Work, (target: Target, task: Task) => unknown>>;

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

async function inTurn({ count }: Task, call: (at: number) => unknown): Promise<void> {
  for (let at = 0; at < count; at++) await call(at);
}

/** Calls with 64 in flight. */
async function atOnce({ count }: Task, call: (at: number) => unknown): Promise<void> {
  let next = 0;
  await Promise.all(
    numbers(64).map(async () => {
      while (next < count) await call(next++);
    }),
  );
}

async function ask(url: string, method = "GET", body?: string | object): Promise<string> {
  const asJson = typeof body === "object" && {
    body: JSON.stringify(body),
    headers: { "Content-Type": "application/json" },
  };
  const response = await fetch(url, { method, ...(typeof body === "string" ? { body } : asJson) });
  if (!response.ok) throw new Error(`${method} ${url} has failed: ${await response.text()}`);
  return response.text();
}

/** `next` is the field of a page that continues the list, and `parameter` takes it. */
async function readPages(url: string, next: string, parameter: string): Promise<void> {
  for (let more = ""; ;) {
    const cursor = (JSON.parse(await ask(url + more)) as Record<string, unknown>)[next];
    if (typeof cursor !== "string") return;
    more = `&${parameter}=${encodeURIComponent(cursor)}`;
  }
}

async function readStream(url: string): Promise<void> {
  for (let offset = "-1"; ;) {
    const response = await fetch(`${url}?offset=${offset}`);
    const page = await response.text();
    if (!response.ok) throw new Error(`GET ${url} has failed: ${page}`);
    if (response.headers.has("Stream-Up-To-Date")) return;
    offset = response.headers.get("Stream-Next-Offset") ?? "";
  }
}

/** Replaces a key if it exists. `transact` does the same with a read before its commit. */
const transactionOf = ({ name, value }: Task, at: number): object => ({
  if: [{ key: `${name}/${at}`, exists: true }],
  then: [{ op: "put", key: `${name}/${at}`, value }],
});

/** The keys with this prefix have a unique index on `id`. */
const uniquePrefix = ({ name }: Task): string => `unique${name}/`;
const uniqueKey = (task: Task, at: number): string => uniquePrefix(task) + at;
const uniqueValue = ({ value }: Task, id: number): string => JSON.stringify({ id, value });

const linesOf = ({ count }: Task, line: (at: number) => string): string =>
  numbers(count)
    .map((at) => `${line(at)}\n`)
    .join("");

const script =
  (line: (task: Task, at: number) => string) =>
  ({ run }: Target, task: Task) =>
    run(
      ["shell"],
      linesOf(task, (at) => line(task, at)),
    );

const library = {
  put: ({ kv }, task) => inTurn(task, (at) => kv.put(`${task.name}/${at}`, task.value)),
  get: ({ kv }, task) => inTurn(task, (at) => kv.get(`${task.name}/${at}`)),
  "add a job": ({ kv }, task) => inTurn(task, () => kv.jobs(`q${task.name}`).add(task.value)),
  "do a job": ({ kv }, task) =>
    inTurn(task, async () => (await kv.jobs(`q${task.name}`).take())?.finish()),
  "list keys": ({ kv }, { name }) => Array.fromAsync(kv.list({ prefix: `${name}/` })),
  "list jobs": ({ kv }, { name }) => Array.fromAsync(kv.jobs(`q${name}`).list("due")),
  "load keys": ({ kv }, task) => atOnce(task, (at) => kv.put(`${task.name}/${at}`, task.value)),
  "load jobs": ({ kv }, task) => atOnce(task, () => kv.jobs(`q${task.name}`).add(task.value)),
  transaction: ({ kv }, task) => {
    const keys = kv.typed(text, `${task.name}/`);
    return inTurn(task, (at) =>
      kv.transact(async (tx) => {
        if (await tx.get(keys, String(at))) tx.put(keys, String(at), task.value);
      }),
    );
  },
  "put, unique index": ({ kv }, task) =>
    inTurn(task, (at) => kv.put(uniqueKey(task, at), uniqueValue(task, at))),
  "append to a stream": ({ kv }, task) => {
    const stream = kv.stream(`s${task.name}`, text);
    return inTurn(task, () => stream.append(task.value));
  },
  "load a stream": ({ kv }, task) => {
    const stream = kv.stream(`s${task.name}`, json<string>());
    return atOnce(task, () => stream.append(task.value));
  },
  "read a stream": ({ kv }, { name }) =>
    Array.fromAsync(kv.stream(`s${name}`).read({ live: false })),
} satisfies Interface;

const interfaces: Record<string, Interface> = {
  library,
  HTTP: {
    put: ({ origin }, task) =>
      inTurn(task, (at) => ask(`${origin}/v1/kv/${task.name}/${at}`, "PUT", task.value)),
    get: ({ origin }, task) => inTurn(task, (at) => ask(`${origin}/v1/kv/${task.name}/${at}`)),
    "add a job": ({ origin }, { value, ...task }) =>
      inTurn({ value, ...task }, () => ask(`${origin}/v1/jobs/q${task.name}`, "POST", { value })),
    "do a job": ({ origin }, task) =>
      inTurn(task, async () => {
        const queue = `${origin}/v1/jobs/q${task.name}`;
        const taken = JSON.parse(await ask(`${queue}/take`, "POST", {})) as {
          job: { token: string };
        };
        await ask(`${queue}/${taken.job.token}`, "DELETE");
      }),
    "list keys": ({ origin }, { name }) =>
      readPages(`${origin}/v1/kv?prefix=${name}/&limit=1000`, "cursor", "cursor"),
    "list jobs": ({ origin }, { name }) =>
      readPages(`${origin}/v1/jobs/q${name}/list?state=due&limit=1000`, "next", "after"),
    "load keys": ({ origin }, task) =>
      atOnce(task, (at) => ask(`${origin}/v1/kv/${task.name}/${at}`, "PUT", task.value)),
    "load jobs": ({ origin }, task) =>
      atOnce(task, () => ask(`${origin}/v1/jobs/q${task.name}`, "POST", { value: task.value })),
    transaction: ({ origin }, task) =>
      inTurn(task, (at) => ask(`${origin}/v1/txn`, "POST", transactionOf(task, at))),
    "put, unique index": ({ origin }, task) =>
      inTurn(task, (at) =>
        ask(`${origin}/v1/kv/${uniqueKey(task, at)}`, "PUT", uniqueValue(task, at)),
      ),
    "append to a stream": async ({ origin }, task) => {
      await ask(`${origin}/v1/stream/s${task.name}`, "PUT", "");
      await inTurn(task, () => ask(`${origin}/v1/stream/s${task.name}`, "POST", task.value));
    },
    "read a stream": ({ origin }, { name }) => readStream(`${origin}/v1/stream/s${name}`),
  },
  prompt: {
    put: script(({ name, value }, at) => `put ${name}/${at} ${value}`),
    get: script(({ name }, at) => `get ${name}/${at}`),
    "add a job": script(({ name, value }) => `job add q${name} ${value}`),
    "list keys": ({ run }, { name }) => run(["shell"], `list ${name}/\n`),
    "list jobs": ({ run }, { name }) => run(["shell"], `job list q${name}\n`),
    transaction: script((task, at) => `txn ${JSON.stringify(transactionOf(task, at))}`),
    "put, unique index": script(
      (task, at) => `put ${uniqueKey(task, at)} '${uniqueValue(task, at)}'`,
    ),
    "append to a stream": script(({ name, value }) => `stream append s${name} ${value}`),
    "read a stream": ({ run }, { name }) => run(["shell"], `stream read s${name}\n`),
  },
  commands: {
    put: ({ run }, task) => inTurn(task, (at) => run(["put", `${task.name}/${at}`, task.value])),
    get: ({ run }, task) => inTurn(task, (at) => run(["get", `${task.name}/${at}`])),
    "add a job": ({ run }, task) =>
      inTurn(task, () => run(["job", "add", `q${task.name}`, task.value])),
    "do a job": ({ run }, task) =>
      inTurn(task, () => run(["job", "take", `q${task.name}`, "--", "true"])),
    "list keys": ({ run }, { name }) => run(["list", `${name}/`]),
    "list jobs": ({ run }, { name }) => run(["job", "list", `q${name}`]),
    "load keys": ({ run }, { name, value, count }) =>
      run(
        ["import", "-"],
        linesOf({ name, value, count }, (at) => JSON.stringify({ key: `${name}/${at}`, value })),
      ),
    transaction: ({ run }, task) =>
      inTurn(task, (at) => run(["txn", JSON.stringify(transactionOf(task, at))])),
    "put, unique index": ({ run }, task) =>
      inTurn(task, (at) => run(["put", uniqueKey(task, at), uniqueValue(task, at)])),
    "append to a stream": ({ run }, task) =>
      inTurn(task, () => run(["stream", "append", `s${task.name}`, task.value])),
    "read a stream": ({ run }, { name }) => run(["stream", "read", `s${name}`]),
  },
};

const scaled = (count: number): number => (flags.short ? 1 : count);

const sizes = [
  { size: "100 B", value: "x".repeat(100), callCount: 200, bulkCount: 5_000 },
  { size: "100 KB", value: "x".repeat(100_000), callCount: 25, bulkCount: 100 },
];

/** For each work and size: the microseconds of one item in each column. */
const rows = new Map<string, Map<string, number>>();

async function measureAll(column: string, ways: Interface, target: Target): Promise<void> {
  for (const { size, value, callCount, bulkCount } of sizes) {
    const name = `${column}${size}`.replaceAll(/\W/g, "");
    // A command starts a process for each call.
    const single = { name, value, count: scaled(ways === interfaces["commands"] ? 5 : callCount) };
    const bulk = { name: `${name}bulk`, value, count: scaled(bulkCount) };
    for (const work of Object.keys(works) as Work[]) {
      const task = works[work] === "bulk" ? bulk : single;
      const way = ways[work];
      if (way === undefined && task === bulk) await library[work](target, task);
      if (way === undefined) continue;
      if (work === "put, unique index") {
        const keys = target.kv.typed(json<{ id: number }>(), uniquePrefix(task));
        await keys.index(["id"], { unique: true }).create();
      }
      const beganMs = performance.now();
      await way(target, task);
      const us = (1_000 * (performance.now() - beganMs)) / task.count;
      console.error(`${column}: ${work}, ${size}: ${us.toFixed(0)} µs`);
      const row = `${work}\t${size}`;
      rows.set(row, (rows.get(row) ?? new Map<string, number>()).set(column, us));
    }
  }
}

const columns: string[] = [];
for (const name of flags.only?.split(",") ?? Object.keys(interfaces)) {
  const ways = interfaces[name];
  if (ways === undefined) throw new Error(`the interfaces are ${Object.keys(interfaces).join()}`);
  const cluster = await BenchCluster.start(3);
  const origin = `http://127.0.0.1:${(await cluster.leader()).httpPort}`;
  const kv = connect(origin);
  const run: Target["run"] = (words, input = "") =>
    execFileSync(kvExecutable, words, {
      input,
      env: { ...process.env, KV_ENDPOINTS: origin, KV_EXECUTABLE: undefined },
      stdio: "pipe",
      encoding: "utf8",
      maxBuffer: 1 << 30,
    });
  await measureAll(`${name}, fresh`, ways, { kv, origin, run });
  const load = { name: "load", value: "x", count: scaled(15_000) };
  await library["load keys"]({ kv, origin, run }, load);
  await library["load jobs"]({ kv, origin, run }, load);
  await measureAll(`${name}, warm`, ways, { kv, origin, run });
  columns.push(`${name}, fresh`, `${name}, warm`);
  await kv.close();
  cluster.end();
}
console.log("Microseconds for each key, job or message\n");
printColumns([
  ["work", "value", ...columns],
  ...Array.from(rows, ([row, cells]) => [
    ...row.split("\t"),
    ...columns.map((column) => cells.get(column)?.toFixed(0) ?? ""),
  ]),
]);
