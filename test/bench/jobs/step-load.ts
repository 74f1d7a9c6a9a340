/** One measurement of steps, in a process of its own. Loops each start a job or a workflow, and wait for its end. Prints a `StepFigures` as JSON. */

import { connectKv, type Target } from "../deployed/library.ts";
import { dbosWorkflows, kvWorkflows } from "./workflows.ts";

export interface StepLoad extends Target {
  readonly store: "kv" | "DBOS";
  readonly concurrency: number;
  /** The steps of each job. */
  readonly steps: number;
  /** The time for which jobs are started. With 0, each loop runs one job. */
  readonly seconds: number;
}

export interface StepFigures {
  readonly perSecond: number;
}

const given = JSON.parse(process.argv[2] ?? "") as StepLoad;
const { concurrency } = given;
const warmUp = { seconds: 1, steps: 10 };

const { run } =
  given.store === "kv"
    ? kvWorkflows(await connectKv(given), concurrency)
    : await dbosWorkflows(given);

async function rateOf({ seconds, steps }: typeof warmUp): Promise<number> {
  const beganMs = performance.now();
  let count = 0;
  const keepRunning = async (): Promise<void> => {
    do {
      await run({ steps });
      count += steps;
    } while (performance.now() < beganMs + 1_000 * seconds);
  };
  await Promise.all(Array.from({ length: concurrency }, keepRunning));
  return (1_000 * count) / (performance.now() - beganMs);
}

await rateOf(warmUp);
const figures: StepFigures = { perSecond: await rateOf(given) };
process.stdout.write(JSON.stringify(figures), () => process.exit(0));
