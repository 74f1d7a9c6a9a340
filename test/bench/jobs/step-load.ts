/** One measurement of steps, in a process of its own. Loops each start a job or a workflow, and wait for its end. Prints a `StepFigures` as JSON. */

import { kvLogin, originAt, type Access } from "../deployed/access.ts";
import { loadLibrary } from "../deployed/library.ts";
import { load } from "../program/stores.ts";

export interface StepLoad {
  readonly store: "kv" | "DBOS";
  readonly ports: readonly number[];
  /** The directory whose `node_modules` has `@dbos-inc/dbos-sdk`. */
  readonly packages: string;
  /** The `client/client.ts` of another version. */
  readonly client?: string | undefined;
  readonly access?: Access | undefined;
  readonly concurrency: number;
  /** The steps of each job. */
  readonly steps: number;
  /** The time for which jobs are started. With 0, each loop runs one job. */
  readonly seconds: number;
}

export interface StepFigures {
  readonly perSecond: number;
}

/** Runs one job with this number of steps, and resolves to the number of results that it has got. */
type RunJob = (steps: number) => Promise<unknown>;

/** The parts of DBOS that are used here. */
interface Dbos {
  setConfig(config: object): void;
  launch(): Promise<void>;
  registerWorkflow(run: RunJob, config: { name: string }): RunJob;
  runStep(run: () => Promise<string>, config: { name: string }): Promise<string>;
}

const given = JSON.parse(process.argv[2] ?? "") as StepLoad;
const { concurrency, ports, access } = given;
const result = "x".repeat(100);
const warmUp = { seconds: 1, steps: 10 };

async function runSteps(count: number, step: (name: string) => Promise<string>): Promise<number> {
  let results = 0;
  for (let at = 0; at < count; at++) results += Number((await step(`step ${at}`)) === result);
  return results;
}

async function kvJobs(): Promise<RunJob> {
  const { connect } = await loadLibrary(given.client);
  const hosts = ports.map((port) => originAt(port, access));
  const jobs = connect(hosts, kvLogin(access)).jobs("steps");
  void jobs.work((job) => runSteps(Number(job.text()), (name) => job.step(name, () => result)), {
    concurrency,
  });
  return async (steps) => (await jobs.add(String(steps), { keepResult: "1h" })).result();
}

/** The workflow starts in the process of its caller, which is faster than a queue of DBOS. */
async function dbosWorkflows(): Promise<RunJob> {
  const { DBOS } = load(given.packages, "@dbos-inc/dbos-sdk") as { DBOS: Dbos };
  const step = (name: string) => DBOS.runStep(() => Promise.resolve(result), { name });
  const run = DBOS.registerWorkflow((steps) => runSteps(steps, step), { name: "steps" });
  const systemDatabaseUrl = `postgresql://postgres@127.0.0.1:${ports[0]}/postgres`;
  DBOS.setConfig({ name: "bench", systemDatabaseUrl, logLevel: "error" });
  await DBOS.launch();
  return run;
}

const runJob = given.store === "kv" ? await kvJobs() : await dbosWorkflows();

async function rateOf({ seconds, steps }: typeof warmUp): Promise<number> {
  const beganMs = performance.now();
  let count = 0;
  const keepRunning = async (): Promise<void> => {
    do {
      if ((await runJob(steps)) !== steps) throw new Error("a step has returned a wrong result");
      count += steps;
    } while (performance.now() < beganMs + 1_000 * seconds);
  };
  await Promise.all(Array.from({ length: concurrency }, keepRunning));
  return (1_000 * count) / (performance.now() - beganMs);
}

await rateOf(warmUp);
const figures: StepFigures = { perSecond: await rateOf(given) };
process.stdout.write(JSON.stringify(figures), () => process.exit(0));
