/**
 * `npm run bench -- job-costs CASE`: what a queue costs one node as it grows. `KV_EXECUTABLE` names another build.
 *
 * | case | measures |
 * |---|---|
 * | `idle` | a job beside `--count` workers that wait with `GET due` |
 * | `delayed` | a status, a count, a list of taken jobs and a new concurrency beside `--count` delayed jobs |
 * | `groups` | a job of a backlog of 40,000 jobs in `--count` groups |
 * | `memory` | the peak memory while `--count` jobs of `--bytes` are added, and while they are drained after a restart |
 */

import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { BenchCluster, memoryMb } from "../cluster.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    count: { type: "string", default: "200" },
    bytes: { type: "string", default: "100" },
  },
});
const [count, value] = [Number(flags.count), "x".repeat(Number(flags.bytes))];
const batchJobs = Math.min(100, Math.ceil(500_000 / value.length));
const groupedJobs = 40_000;

const cluster = await BenchCluster.start(1);
process.once("exit", () => cluster.end());
const node = await cluster.leader();

interface Reply {
  readonly isDue?: boolean;
  readonly jobs?: readonly { readonly token: string }[];
}

async function send(path: string, body?: object, method = "POST"): Promise<Reply> {
  const headers = { "Content-Type": "application/json" };
  const init = body && { method, headers, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${node.httpPort}/v1/jobs/bench${path}`, init);
  if (!response.ok) throw new Error(`${path} has failed: ${await response.text()}`);
  return (await response.json()) as Reply;
}

const inParallel = (run: () => Promise<void>, length = 4) =>
  Promise.all(Array.from({ length }, run));

async function add(total: number, optionsOf: (nth: number) => object = () => ({})): Promise<void> {
  let added = 0;
  await inParallel(async () => {
    for (let length; (length = Math.min(batchJobs, total - added)) > 0;) {
      const jobs = Array.from({ length }, () => ({ value, ...optionsOf(added++) }));
      await send("/add", { jobs });
    }
  });
}

/** Resolves to the number of jobs. */
async function drain(take: number): Promise<number> {
  let done = 0;
  await inParallel(async () => {
    let finish: string[] = [];
    do {
      const { jobs = [] } = await send("/next", { finish, take });
      finish = jobs.map(({ token }) => token);
      done += finish.length;
    } while (finish.length > 0);
  });
  return done;
}

const mainThreadUs = (): number =>
  Number.parseInt(readFileSync(`/proc/${node.process.pid}/schedstat`, "latin1")) / 1_000;

/** `work` does `times` things. */
async function measure(name: string, times: number, work: () => Promise<unknown>): Promise<void> {
  const [usedUs, beganMs] = [mainThreadUs(), performance.now()];
  await work();
  const [nodeUs, us] = [mainThreadUs() - usedUs, 1_000 * (performance.now() - beganMs)];
  console.log(`${name}: ${(us / times).toFixed(0)} µs, node ${(nodeUs / times).toFixed(0)} µs`);
}

const repeated = (times: number, work: () => Promise<unknown>) => async (): Promise<void> => {
  for (let nth = 0; nth < times; nth++) await work();
};

const printPeak = (name: string): void =>
  console.log(`${name}: at most ${memoryMb(node.process.pid ?? 0).most.toFixed(0)} MB`);

const cases: Record<string, () => Promise<void>> = {
  async idle() {
    let [finished, wakes] = [Promise.withResolvers<void>(), 0];
    void inParallel(async () => {
      for (;;) {
        if ((await send("/due?wait=1m")).isDue !== true) continue;
        wakes++;
        const [job] = (await send("/next", { take: 1 })).jobs ?? [];
        if (job === undefined) continue;
        await send("/next", { finish: [job.token], take: 0 });
        finished.resolve();
      }
    }, count);
    const oneJob = async (): Promise<void> => {
      finished = Promise.withResolvers();
      await Promise.all([send("", { value }), finished.promise]);
    };
    await repeated(20, oneJob)();
    wakes = 0;
    await measure("job", 50, repeated(50, oneJob));
    console.log(`woken workers for a job: ${wakes / 50}`);
  },
  async delayed() {
    await add(count, () => ({ delay: "1d" }));
    for (const path of ["/status", "", "/list?state=taken"])
      await measure(
        `GET QUEUE${path}`,
        3,
        repeated(3, () => send(path)),
      );
    await measure("PUT QUEUE/concurrency", 1, () => send("/concurrency", { max: 5 }, "PUT"));
  },
  async groups() {
    await measure("add", groupedJobs, () =>
      add(groupedJobs, (nth) => ({ group: `g${nth % count}` })),
    );
    await measure("take and finish", groupedJobs, () => drain(16));
  },
  async memory() {
    await add(count);
    printPeak("adds");
    await cluster.restart(node);
    await cluster.until(() => send(""), 60_000);
    printPeak(`drain of ${await drain(Math.min(64, batchJobs))} jobs`);
  },
};

const run = cases[positionals[0] ?? ""];
if (run === undefined) throw new Error(`the cases are ${Object.keys(cases).join(", ")}`);
await cluster.until(() => send("/next", { take: 1 }), 15_000);
await run();
process.exit(0);
