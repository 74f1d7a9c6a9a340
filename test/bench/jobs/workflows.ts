/** The stores of steps that the benchmarks compare. Each step returns 100 bytes. */

import { once } from "node:events";
import { createServer, type Http2ServerRequest, type Http2ServerResponse } from "node:http2";
import type { AddressInfo } from "node:net";
import type { Client } from "../../../client/client.ts";
import { originAt, postgresUrl } from "../deployed/access.ts";
import type { Target } from "../deployed/library.ts";
import { load } from "../program/stores.ts";

export interface Workflow {
  readonly steps: number;
  readonly isParallel?: boolean;
}

export interface Workflows {
  /** Starts one job, and waits for its result. */
  readonly run: (workflow: Workflow) => Promise<void>;
  readonly stop?: () => Promise<void>;
}

type Step = (name: string) => Promise<string>;
type All = (steps: Promise<string>[]) => Promise<string[]>;

const result = "x".repeat(100);

/** Returns the number of right results. */
async function runSteps(
  { steps, isParallel }: Workflow,
  step: Step,
  all: All = (each) => Promise.all(each),
): Promise<number> {
  const names = Array.from({ length: steps }, (_, at) => `step ${at}`);
  const results = isParallel === true ? await all(names.map(step)) : [];
  if (isParallel !== true) for (const name of names) results.push(await step(name));
  return results.filter((each) => each === result).length;
}

const checked =
  (run: (workflow: Workflow) => Promise<unknown>) =>
  async (workflow: Workflow): Promise<void> => {
    if ((await run(workflow)) !== workflow.steps)
      throw new Error("a step has returned a wrong result");
  };

export function kvWorkflows(kv: Client, concurrency: number): Workflows {
  const jobs = kv.jobs("steps");
  const stop = new AbortController();
  const working = jobs.work(
    (job) => runSteps(job.json() as Workflow, (name) => job.step(name, () => result)),
    { concurrency, signal: stop.signal },
  );
  const add = (workflow: Workflow) => jobs.add(JSON.stringify(workflow), { keepResult: "1h" });
  return {
    run: checked(async (workflow) => (await add(workflow)).result()),
    stop() {
      stop.abort();
      return working;
    },
  };
}

/** The parts of DBOS that are used here. */
interface Dbos {
  setConfig(config: object): void;
  launch(): Promise<void>;
  registerWorkflow<Run>(run: Run, config: { name: string }): Run;
  runStep(run: () => Promise<string>, config: { name: string }): Promise<string>;
}

/** The workflow starts in the process of its caller, which is faster than a queue of DBOS. Call it once in a process. */
export async function dbosWorkflows({ packages, ports, access }: Target): Promise<Workflows> {
  const { DBOS } = load(packages, "@dbos-inc/dbos-sdk") as { DBOS: Dbos };
  const step: Step = (name) => DBOS.runStep(() => Promise.resolve(result), { name });
  const steps = (workflow: Workflow): Promise<number> => runSteps(workflow, step);
  const run = DBOS.registerWorkflow(steps, { name: "steps" });
  const systemDatabaseUrl = postgresUrl(ports[0] ?? 0, access);
  DBOS.setConfig({ name: "bench", systemDatabaseUrl, logLevel: "error" });
  await DBOS.launch();
  return { run: checked(run) };
}

/** The parts of `@restatedev/restate-sdk` that are used here. */
interface Restate {
  service(definition: { name: string; handlers: object }): object;
  createEndpointHandler(
    options: object,
  ): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
  RestatePromise: { all: All };
}

interface RestateContext {
  run(name: string, run: () => string): Promise<string>;
}

async function postJson(url: string, body: object): Promise<unknown> {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`POST ${url} has failed: ${await response.text()}`);
  return response.json();
}

/** This process serves the handler, and calls it through the ingress. `ports` has the ingress and the admin API of one node. */
export async function restateWorkflows({ packages, ports }: Target): Promise<Workflows> {
  const restate = load(packages, "@restatedev/restate-sdk") as Restate;
  const run = (context: RestateContext, workflow: Workflow): Promise<number> =>
    runSteps(
      workflow,
      (name) => context.run(name, () => result),
      (steps) => restate.RestatePromise.all(steps),
    );
  const services = [restate.service({ name: "steps", handlers: { run } })];
  const handler = restate.createEndpointHandler({ services, logger() {} });
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  const [ingress, admin] = ports.map((port) => originAt(port));
  const uri = originAt((server.address() as AddressInfo).port);
  await postJson(`${admin}/deployments`, { uri });
  return { run: checked((workflow) => postJson(`${ingress}/steps/run`, workflow)) };
}
