/** `kv lock acquire NAME -- COMMAND`: holds a lock or a leadership while a command runs. `kv job take` holds a job. */

import { connect, KvError, type Lock } from "../../client/client.ts";
import { partlyApplied, type Failure } from "../../server/store/failure.ts";
import { holdMsDefault, withFlag, type EnterValues } from "../../server/domains/leases/entering.ts";
import type { QueueKind } from "../../server/store/sessions.ts";
import { outerVariables, type DataTarget } from "../../node/config/endpoints.ts";
import { tokenOption } from "../../node/outbound/access-token.ts";
import { failureOf, answered } from "../../node/outbound/answers.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";
import { exitCodes } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import { runCommand, untilSignalled, type CommandWords } from "./child-command.ts";
import type { jobTakeCommand } from "../../server/domains/jobs/routes/operations.ts";
import type { ValuesOf } from "../../server/store/field.ts";
import { directClient } from "../remote/direct-client.ts";

type HoldQuestion = EnterValues & { readonly kind: QueueKind };

/**
 * Returns the exit code of the command, or that of kv if the command was not started or the lock was lost.
 * Signals are passed on to the command. The lock is released after the command has ended.
 */
export async function runHolding(
  question: HoldQuestion,
  command: CommandWords,
  { endpoints, keyspace }: DataTarget,
): Promise<number | Failure> {
  const heard = untilSignalled();
  const kv = connect(endpoints, {
    ...tokenOption(),
    keyspace,
    warn: printStderr,
    fetch: new HttpTransport().fetch,
  });
  let lock: Lock;
  try {
    lock = await enter(kv, question, heard);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    return heard.aborted ? (heard.reason as number) : withFlag(failureOf(error));
  }
  try {
    if (heard.aborted) return heard.reason as number;
    const variables = {
      ...variablesOf(question, lock),
      ...outerVariables({ endpoints, keyspace }),
    };
    const lost = lock.signal;
    const { code } = await runCommand(command, { variables, lost, why: () => lossOf(lock) });
    return lost.aborted ? exitCodes.unreachable : code;
  } finally {
    // If no node can be reached, the lock expires with its lease.
    await lock[Symbol.asyncDispose]();
  }
}

function enter(
  kv: ReturnType<typeof connect>,
  { kind, name, value = new Uint8Array(), ttl = holdMsDefault, wait = 0 }: HoldQuestion,
  signal: AbortSignal,
): Promise<Lock> {
  const options = { ttl, wait, signal };
  return kind === "lock" ? kv.lock(name, options) : kv.campaign(name, value, options);
}

/** The command can use the token for fencing, and the lease for keys that expire with the lock. */
function variablesOf({ kind }: HoldQuestion, { token, lease }: Lock): NodeJS.ProcessEnv {
  const prefix = kind === "lock" ? "KV_LOCK" : "KV_ELECTION";
  return { [`${prefix}_TOKEN`]: `${token}`, [`${prefix}_LEASE`]: `${lease}` };
}

function lossOf({ name, signal }: Lock): string {
  const why = signal.reason instanceof Error ? signal.reason.message : "the lock is lost";
  return `${why}; the command is stopped, because another client may now hold "${name}"`;
}

export type TakeValues = ValuesOf<typeof jobTakeCommand.fields>;

/**
 * `kv job take QUEUE -- COMMAND`: does one job with a command, which reads the value from standard input.
 * Returns the exit code of the command, or that of kv if there is no job.
 */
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
  const { code, how } = await runCommand(command, {
    variables: {
      KV_JOB_ID: job.id,
      KV_JOB_ATTEMPT: String(job.attempt),
      KV_JOB_GROUP: job.group ?? "",
      ...outerVariables({ endpoints, keyspace }),
    },
    input: job.value,
    lost: job.signal,
    why: () =>
      "the job is lost, and another client may do it unless it was cancelled; the command is stopped",
  });
  const ended = await answered(async () => {
    await (code === 0 ? job.finish() : job.giveBack({ error: `the command ${how}` }));
    return {};
  });
  return ended.ok ? code : partlyApplied(ended, "the job was taken, and the command has run");
}
