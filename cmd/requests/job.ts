/** `kv job take QUEUE -- COMMAND`: does one job with a command, which reads the value from standard input. */

import type { Job } from "../../client/client.ts";
import type { jobTakeCommand } from "../../server/features/jobs/operations.ts";
import type { Failure } from "../../server/store/failure.ts";
import { exitCodes } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import type { ValuesOf } from "../../server/store/field.ts";
import { shutdownSignals, type ShutdownSignal } from "../process/signals.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import {
  codeAfter,
  endOfCommand,
  passOn,
  startCommand,
  type CommandWords,
} from "./child-command.ts";

export type TakeValues = ValuesOf<typeof jobTakeCommand.fields>;

/** Returns the exit code of the command, or that of kv if there is no job. */
export async function runJob(
  { queue, ttl, wait }: TakeValues,
  command: CommandWords,
  endpoints: readonly string[],
): Promise<number | Failure> {
  const jobs = directClient(endpoints).jobs(queue);
  const heard = new AbortController();
  for (const signal of shutdownSignals()) process.on(signal, () => heard.abort(signal));
  // After a signal, a job that is on its way is given back.
  const { signal } = heard;
  const taken = await answered(async () => ({ job: await jobs.take({ ttl, wait, signal }) }));
  if (signal.aborted && !(taken.ok && taken.job)) return codeAfter(signal.reason as ShutdownSignal);
  if (!taken.ok) return taken;
  const { job } = taken;
  if (job === undefined) {
    printStderr("no job");
    return exitCodes.refused;
  }
  const code = await run(command, job);
  const ended = await answered(async () => {
    await (code === 0 ? job.finish() : job.giveBack());
    return {};
  });
  return ended.ok ? code : ended;
}

async function run(command: CommandWords, job: Job): Promise<number> {
  const child = startCommand(command, { KV_JOB_ATTEMPT: String(job.attempt) }, "pipe");
  for (const signal of shutdownSignals()) process.on(signal, () => passOn(signal, child));
  // A command may end without reading its input.
  child.stdin?.on("error", () => {});
  child.stdin?.end(job.value);
  const why = (): string => "the job is lost, and another client may do it; the command is stopped";
  return endOfCommand(child, command[0], { lost: job.signal, why });
}
