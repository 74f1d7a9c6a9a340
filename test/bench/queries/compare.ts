/**
 * `npm run bench -- queries`: queries of one program on Node.js, one call at a time, on three nodes of kv and on one PostgreSQL
 * with `jsonb` and equal indexes. It fails if a result is wrong, or if a figure is beyond its limit.
 *
 * | case | measures |
 * |---|---|
 * | `tracker` | six queries for each number of `--tasks`, and a page through `index.list`, plain HTTP and `kv find` |
 * | `sort` | one sort of `--keys` keys without an index, beside gets |
 * | `scans` | the rate of gets beside sixteen such sorts |
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients pg
 *     npm run bench -- queries --packages /tmp/clients --postgres /usr/lib/postgresql/15/bin
 */

import { deepEqual } from "node:assert/strict";
import { execFile } from "node:child_process";
import { Agent, request, type IncomingMessage } from "node:http";
import { cpus } from "node:os";
import { json as jsonIn } from "node:stream/consumers";
import { parseArgs, promisify } from "node:util";
import { connect } from "../../../client/client.ts";
import { kvExecutable } from "../cluster.ts";
import { startThreeNodes } from "../deployed/deployment.ts";
import { cpuUs } from "../processor-time.ts";
import { printColumns } from "../program/columns.ts";
import { startPostgres } from "../program/postgres.ts";
import { directoryOfOthers } from "../program/processes.ts";
import { load } from "../program/stores.ts";
import { summarize } from "../table.ts";
import { fillRanks, longSort, manyScans, type Figure } from "./long-scans.ts";
import { openTracker, org, pageSize, type Outcome, type PgClient, type Query } from "./tasks.ts";

const { values: flags } = parseArgs({
  options: {
    /** The directory whose `node_modules` has `pg`. */
    packages: { type: "string", default: process.cwd() },
    /** The directory with `initdb` and `pg_ctl`. Default: the PATH. */
    postgres: { type: "string", default: "" },
    cases: { type: "string", default: "tracker,sort,scans" },
    tasks: { type: "string", default: "5000,50000" },
    /** More than the default of `scanMax`. */
    keys: { type: "string", default: "1000000" },
    rounds: { type: "string", default: "3" },
    /** The length of a round of one query. A round of `scans` is eight times as long. */
    seconds: { type: "string", default: "0.4" },
    /** The seconds of calls that do not count, in which the runtimes compile the code of a page. */
    "warm-up": { type: "string", default: "8" },
  },
});
const [rounds, seconds] = [Number(flags.rounds), Number(flags.seconds)];
const cases = flags.cases.split(",");
const [rowUsMax, pageRatioMax] = [15, 1.2];
/** In a shorter scan, the cost of the request hides the cost of the rows. */
const longScanRows = 2_000;

const cluster = await startThreeNodes({ executable: kvExecutable });
const leader = await cluster.leader();
const endpoint = `127.0.0.1:${leader.httpPort}`;
const kv = connect(endpoint);
const nodeIds = cluster.nodes.map(({ process: { pid = 0 } }) => pid);

const shown = (value: number): string =>
  value.toLocaleString(
    "en-US",
    value < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 },
  );

function report(title: string, figures: readonly Figure[]): void {
  const rows = figures.map(({ name, value, most = Infinity, least = -Infinity }) => {
    const isMet = value <= most && value >= least;
    if (!isMet) process.exitCode = 1;
    const limit = [most, least].find(Number.isFinite);
    return [
      title,
      name,
      shown(value),
      limit === undefined ? "" : `${isMet ? "within" : "BEYOND"} ${limit}`,
    ];
  });
  console.log();
  printColumns(rows);
}

interface Call {
  readonly run: () => Promise<unknown>;
  /** The processes that serve the call. */
  readonly processIds: readonly number[];
}

async function roundOf({ run, processIds }: Call, lengthSeconds: number) {
  const [startMs, startUs] = [performance.now(), cpuUs(processIds)];
  let count = 0;
  for (; performance.now() - startMs < 1_000 * lengthSeconds; count++) await run();
  return { count, ms: (performance.now() - startMs) / count, usedUs: cpuUs(processIds) - startUs };
}

/** The calls take turns, `parts` times in each round. `ms` is the median of the rounds. `cpuMs` is the mean, because the kernel counts in steps of 10 ms. */
async function measure<const Calls extends readonly Call[]>(calls: Calls, parts = 1) {
  const results = calls.map((call) => ({ call, times: [] as number[], count: 0, usedUs: 0 }));
  for (const call of calls) await roundOf(call, seconds);
  for (let round = 0; round < rounds * parts; round++) {
    for (const result of round % 2 === 0 ? results : results.toReversed()) {
      const { count, ms, usedUs } = await roundOf(result.call, seconds / parts);
      result.times.push(ms);
      result.count += count;
      result.usedUs += usedUs;
    }
  }
  return results.map(({ times, count, usedUs }) => ({
    ms: summarize(times).median,
    cpuMs: usedUs / count / 1_000,
  })) as { [At in keyof Calls]: { ms: number; cpuMs: number } };
}

const ofKv = (run: Call["run"]): Call => ({ run, processIds: nodeIds });

async function compared(query: Query, backendId: number) {
  const { result, scanned = 0 } = await query.kv();
  deepEqual(result, (await query.postgres()).result);
  const [own, other] = await measure([
    ofKv(query.kv),
    { run: query.postgres, processIds: [backendId] },
  ]);
  const rowUs = (1_000 * own.cpuMs) / scanned;
  const times = [own.ms, other.ms, own.ms / other.ms];
  const costs = [own.cpuMs, other.cpuMs, own.cpuMs / other.cpuMs];
  const cells = [query.name, ...[scanned, ...times, ...costs, rowUs].map(shown)];
  return { cells, rowUs: scanned < longScanRows ? 0 : rowUs };
}

type Tracker = Awaited<ReturnType<typeof openTracker>>;

/** The page without a filter, through each interface. */
async function interfacesOf(tracker: Tracker): Promise<Figure[]> {
  const { prefix, plainPage } = tracker;
  const body = JSON.stringify({
    where: { org },
    orderBy: [{ field: "created", sort: "desc" }],
    limit: pageSize,
  });
  const url = `http://${endpoint}/v1/query?prefix=${prefix}`;
  const options = {
    method: "POST",
    agent: new Agent({ keepAlive: true }),
    headers: { "content-type": "application/json" },
  };
  const overHttp = async (): Promise<Outcome> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, options, resolve).on("error", reject).end(body);
    });
    const { rows } = (await jsonIn(response)) as { rows: { key: string; value: string }[] };
    return {
      result: rows.map(({ key, value }) => ({
        key: key.slice(prefix.length),
        value: JSON.parse(value) as unknown,
      })),
    };
  };
  const command = () =>
    promisify(execFile)(kvExecutable, [
      "find",
      prefix,
      body,
      "--keys-only",
      "--endpoints",
      endpoint,
    ]);

  const result = (await plainPage.kv()).result as { key: string }[];
  for (const other of [tracker.listPage, overHttp]) deepEqual((await other()).result, result);
  deepEqual(
    (await command()).stdout.trim().split("\n"),
    result.map(({ key }) => prefix + key),
  );
  const [found, listed, http] = await measure(
    [ofKv(plainPage.kv), ofKv(tracker.listPage), ofKv(overHttp)],
    10,
  );
  const find = await roundOf(ofKv(command), seconds);
  return [
    { name: "findMany, ms", value: found.ms },
    { name: "index.list, ms", value: listed.ms },
    { name: "findMany ÷ index.list", value: found.ms / listed.ms, most: pageRatioMax },
    {
      name: "findMany ÷ index.list, processor time of the nodes",
      value: found.cpuMs / listed.cpuMs,
    },
    { name: "plain HTTP, ms", value: http.ms },
    { name: "kv find, with its start, ms", value: find.ms },
  ];
}

async function runTracker(): Promise<void> {
  const postgres = await startPostgres(flags.postgres, directoryOfOthers());
  const pg = load(flags.packages, "pg") as { Client: new (options: object) => PgClient };
  const db = new pg.Client({ host: "127.0.0.1", port: postgres.port, user: "postgres" });
  await db.connect();
  // One process then does all the work of a query.
  await db.query("SET max_parallel_workers_per_gather = 0");
  const backendId = Number((await db.query("SELECT pg_backend_pid() id")).rows[0]?.["id"]);
  console.log(postgres.version);
  for (const [at, count] of flags.tasks.split(",").map(Number).entries()) {
    const tracker = await openTracker(kv, db, count);
    const { plainPage, listPage } = tracker;
    const pages = () => Promise.all([plainPage.kv(), plainPage.postgres(), listPage()]);
    if (at === 0) await roundOf(ofKv(pages), Number(flags["warm-up"]));
    const results = [];
    for (const query of tracker.queries) results.push(await compared(query, backendId));
    const figures = await interfacesOf(tracker);
    results.push(await compared(await tracker.indexAssignee(), backendId));
    const title = `${shown(count)} tasks`;
    const head = [
      title,
      "scanned",
      "kv, ms",
      "PostgreSQL",
      "ratio",
      "processor ms",
      "PostgreSQL",
      "ratio",
      "µs a row",
    ];
    console.log();
    printColumns([head, ...results.map(({ cells }) => cells)]);
    const value = Math.max(...results.map(({ rowUs }) => rowUs));
    report(title, [{ name: "µs for a row of a long scan", value, most: rowUsMax }, ...figures]);
  }
}

console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}`);
if (cases.includes("tracker")) await runTracker();
const scene = { cluster, leader, kv, keyCount: Number(flags.keys) };
if (cases.includes("sort") || cases.includes("scans")) await fillRanks(scene);
if (cases.includes("sort")) report("sort", await longSort(scene));
if (cases.includes("scans"))
  report("scans", await manyScans(scene, { rounds, seconds: 8 * seconds }));
process.exit();
