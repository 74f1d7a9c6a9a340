/** `kv job take QUEUE -- COMMAND`: does one job with a command, which reads the value from standard input. */

import type { jobTakeCommand } from "../../server/features/jobs/operations.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { DataTarget } from "../../node/config/endpoints.ts";
import { exitCodes } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import type { ValuesOf } from "../../server/store/field.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import { runCommand, untilSignalled, type CommandWords } from "./child-command.ts";

export type TakeValues = ValuesOf<typeof jobTakeCommand.fields>;

/** Returns the exit code of the command, or that of kv if there is no job. */
export async function runJob(
  { queue, ttl, wait }: TakeValues,
  command: CommandWords,
  { endpoints, keyspace }: DataTarget,
): Promise<number | Failure> {
  const jobs = directClient(endpoints, { keyspace }).jobs(queue);
  // After a signal, a job that is on its way is given back.
  const signal = untilSignalled();
  const taken = await answered(async () => ({ job: await jobs.take({ ttl, wait, signal }) }));
  if (signal.aborted && !(taken.ok && taken.job)) return signal.reason as number;
  if (!taken.ok) return taken;
  const { job } = taken;
  if (job === undefined) {
    printStderr("no job");
    return exitCodes.refused;
  }
  const code = await runCommand(command, {
    variables: { KV_JOB_ATTEMPT: String(job.attempt) },
    input: job.value,
    lost: job.signal,
    why: () => "the job is lost, and another client may do it; the command is stopped",
  });
  const ended = await answered(async () => {
    await (code === 0 ? job.finish() : job.giveBack());
    return {};
  });
  return ended.ok ? code : ended;
}
