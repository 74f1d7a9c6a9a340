/**
 * `npm run bench -- job-backlog`: the cost of a take, of a get of a job by its id, and of a scrape, with a short queue and
 * with a long one. Each queue is on a node of its own, and both nodes get their requests in turns. A job that was taken is
 * finished and replaced, so the queues keep their lengths. It fails if a request takes over twice as long with the long queue.
 * With `--groups one`, all jobs are in one group. With `--groups each`, each job has a group of its own.
 */

import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import "../../../server/app/domains.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { BenchCluster } from "../cluster.ts";
import { printColumns } from "../program/columns.ts";
import { summarize } from "../table.ts";

const { values: flags } = parseArgs({
  options: {
    short: { type: "string", default: "1000" },
    long: { type: "string", default: "1000000" },
    groups: { type: "string", default: "none" },
    rounds: { type: "string", default: "5" },
    /** The takes and the gets in a round. */
    requests: { type: "string", default: "300" },
  },
});
const requests = Number(flags.requests);
const ratioMax = 2;
const queuePath = "/v1/jobs/bench";
const newJob = { value: "x".repeat(100) };
const groupOf = { none: () => undefined, one: () => "one", each: () => randomUUID() }[flags.groups];
if (groupOf === undefined) throw new Error('--groups is "none", "one" or "each"');
const addersAtOnce = 4;
/** A scrape that follows another one at once waits for the next check of the cluster. */
const scrapes = { count: 10, pauseMs: 150 };
const kinds = ["take", "get", "scrape"] as const;

type Kind = (typeof kinds)[number];

/** The cost of one request, in microseconds: the time until its response, and the processor time of the node's main thread. */
interface Cost {
  readonly us: number;
  readonly nodeUs: number;
}

class Backlog {
  readonly rounds: Record<Kind, Cost>[] = [];
  readonly #port: number;
  readonly #processId: number;
  /** The ids of the waiting jobs. */
  readonly #ids = new Set<string>();

  private constructor(port: number, processId: number) {
    this.#port = port;
    this.#processId = processId;
  }

  static async of(length: number): Promise<Backlog> {
    const cluster = await BenchCluster.start(1);
    process.once("exit", () => cluster.end());
    const { httpPort, process: child } = await cluster.leader();
    const backlog = new Backlog(httpPort, child.pid ?? 0);
    // A job with an id is accepted once the node keeps the index of ids.
    const first = { ...newJob, id: "first" };
    await cluster.until(() => backlog.#send(queuePath, first), 15_000);
    backlog.#ids.add(first.id);
    await backlog.#add(length - 1);
    return backlog;
  }

  /** The peak of the node's resident memory. */
  get peakMegabytes(): number {
    const status = readFileSync(`/proc/${this.#processId}/status`, "latin1");
    return (1_024 * Number(/VmHWM:\s*(\d+)/.exec(status)?.[1])) / 1e6;
  }

  async measure(): Promise<Record<Kind, Cost>> {
    const ids = [...this.#ids];
    const get = await this.#costOf(async () => {
      const id = ids[Math.floor(Math.random() * ids.length)];
      const { job } = JSON.parse(await this.#send(`${queuePath}/job?id=${id}`)) as { job: unknown };
      if (job === null) throw new Error(`the job ${id} was not found`);
    });
    const scrape = await this.#costOf(() => this.#send("/metrics"), scrapes);
    const taken: string[] = [];
    const take = await this.#costOf(async () => {
      const response = await this.#send(`${queuePath}/take`, {});
      taken.push((JSON.parse(response) as { job: { token: string } }).job.token);
    });
    for (const token of taken) this.#ids.delete(idOf(token));
    while (taken.length > 0)
      await this.#send(`${queuePath}/next`, { finish: taken.splice(0, defaultLimits.jobBatchMax) });
    await this.#add(requests);
    return { take, get, scrape };
  }

  async #costOf(request: () => Promise<unknown>, { count = requests, pauseMs = 0 } = {}) {
    let [us, nodeUs] = [0, 0];
    for (let made = 0; made < count; made++) {
      if (pauseMs > 0) await pause(pauseMs);
      const [usedUs, beganMs] = [mainThreadUs(this.#processId), performance.now()];
      await request();
      us += 1_000 * (performance.now() - beganMs);
      nodeUs += mainThreadUs(this.#processId) - usedUs;
    }
    return { us: us / count, nodeUs: nodeUs / count };
  }

  async #add(count: number): Promise<void> {
    let left = count;
    const keepAdding = async (): Promise<void> => {
      while (left > 0) {
        const length = Math.min(left, defaultLimits.jobBatchMax);
        left -= length;
        const jobs = Array.from({ length }, () => ({ ...newJob, group: groupOf?.() }));
        const response = await this.#send(`${queuePath}/add`, { jobs });
        for (const token of (JSON.parse(response) as { tokens: string[] }).tokens)
          this.#ids.add(idOf(token));
      }
    };
    await Promise.all(Array.from({ length: addersAtOnce }, keepAdding));
  }

  /** A POST with `body`, or else a GET. Resolves to the body of the response. */
  async #send(path: string, body?: object): Promise<string> {
    const headers = { "Content-Type": "application/json" };
    const init = body && { method: "POST", headers, body: JSON.stringify(body) };
    const response = await fetch(`http://127.0.0.1:${this.#port}${path}`, init);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path} has failed: ${text}`);
    return text;
  }
}

const mainThreadUs = (processId: number): number =>
  Number.parseInt(readFileSync(`/proc/${processId}/schedstat`, "latin1")) / 1_000;

const idOf = (token: string): string => token.slice(token.indexOf("-") + 1);

const short = await Backlog.of(Number(flags.short));
const long = await Backlog.of(Number(flags.long));
const both = [short, long];
// The runtime compiles the code of the requests, and both nodes write their jobs to SQLite.
const flushedMs = performance.now() + defaultLimits.flushMs;
for (let round = 0; round < 3; round++) for (const each of both) await each.measure();
await pause(Math.max(0, flushedMs - performance.now()));
for (let round = 0; round < Number(flags.rounds); round++) {
  for (const each of round % 2 === 0 ? both : both.toReversed())
    each.rounds.push(await each.measure());
}

const rows = [["request", "µs", `${flags.short} jobs`, `${flags.long} jobs`, "ratio"]];
let isMet = true;
for (const kind of kinds) {
  for (const figure of ["us", "nodeUs"] as const) {
    const [few = 0, many = 0] = both.map(
      ({ rounds }) => summarize(rounds.map((costs) => costs[kind][figure])).median,
    );
    const title = figure === "us" ? "until the response" : "processor time of the node";
    rows.push([kind, title, few.toFixed(0), many.toFixed(0), (many / few).toFixed(2)]);
    if (figure === "us") isMet &&= many <= ratioMax * few;
  }
}
rows.push(["peak memory", "MB", ...both.map(({ peakMegabytes }) => peakMegabytes.toFixed(0)), ""]);
console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}`);
console.log(
  `${flags.rounds} rounds of ${requests} takes and gets and ${scrapes.count} scrapes, medians\n`,
);
printColumns(rows);
process.exit(isMet ? 0 : 1);
