/** `job.children`: adds jobs once, in transactions that each have a record, and reads their ends from the records of the parent. */

import { operationOfJob, type Transaction } from "../keys/transaction.ts";
import {
  newJobJson,
  type AddOptions,
  type GroupOptions,
  type NewJobJson,
} from "../requests/new-job.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { badArgument, KvError } from "../values/error.ts";
import { childrenMax, stepValueBytesMax, type StepRecord } from "../wire/step-records.ts";
import type { JobCodecs } from "./job-codecs.ts";
import { queueOfPath, type HeldJob } from "./job-port.ts";
import type { Call, JobSteps } from "./job-steps.ts";
import { endWait, obstacleOfWait } from "./step-waits.ts";

const ownOptions = ["id", "idUntil", "keysIfFailed"] as const;

export type ChildOptions = Omit<AddOptions, (typeof ownOptions)[number]> & GroupOptions;

export interface ChildQueue {
  readonly name: string;
  readonly codecs: JobCodecs;
  readonly txn: () => Transaction<[], [], false>;
}

/** The private parts of each queue. They are no member of it, because programs map over the names of its type. */
export const childQueues: WeakMap<object, ChildQueue> = new WeakMap();

export interface ChildrenCall {
  readonly name: string;
  readonly queue: ChildQueue;
  readonly values: readonly unknown[];
  readonly options: ChildOptions;
}

/** Each job counts as two operations of a transaction, and a log entry has at most 4 MiB. */
const partJobsMax = 60;
const partUnitsMax = 1 << 20;

/** Throws `bad_request` if a value or an option is invalid. */
export function newChildren(
  { queue, values, options }: ChildrenCall,
  parent: HeldJob,
): NewJobJson[] {
  const own = ownOptions.find((name) => (options as AddOptions | null)?.[name] !== undefined);
  if (own !== undefined) {
    const detail = `a child takes no \`${own}\`, because only its parent adds it and gets its end; leave it out`;
    throw badArgument(detail, own, { outcome: "not_applied" });
  }
  checkOptions("job.children", options);
  const jobs = Array.from(values, (value) => newJobJson(...queue.codecs.encoded(value, options)));
  const group = jobs[0]?.["group"];
  if (group === undefined || group !== parent.group || queue.name !== queueOfPath(parent.path))
    return jobs;
  const detail =
    "the children would wait for their parent, which keeps its place in the group; use another `group` or another queue";
  throw badArgument(detail, "group", { outcome: "not_applied" });
}

/** The jobs of the transaction that begins at the position `at`. */
function partOf(jobs: readonly NewJobJson[], at: number): NewJobJson[] {
  let units = 0;
  return jobs
    .slice(at, at + partJobsMax)
    .filter((job, nth) => (units += JSON.stringify(job).length) <= partUnitsMax || nth === 0);
}

interface NewChildren {
  readonly queue: ChildQueue;
  readonly jobs: readonly NewJobJson[];
}

/** Resolves to the number of children. An earlier run may have added all of them, or the first ones. */
async function addChildren(
  steps: JobSteps,
  call: Call,
  { queue, jobs }: NewChildren,
): Promise<number> {
  const [{ history }, { name }] = [steps, call];
  const total = history.get({ kind: "children", name, at: 0 })?.total ?? jobs.length;
  const others = history.all().filter((each) => each.kind === "children" && each.name !== name);
  if (
    others.reduce((sum, each) => sum + (each.at === 0 ? (each.total ?? 0) : 0), total) > childrenMax
  )
    return steps.fail(tooManyChildren());
  const add = (at: number): Promise<StepRecord> => {
    if (total !== jobs.length) {
      const detail = `the children ${JSON.stringify(name)} were ${total} in an earlier run, and are ${jobs.length} now; compute their values in a step`;
      return steps.fail(new KvError("conflict", detail));
    }
    const part = partOf(jobs, at);
    const txn = steps.custody.port.txn();
    txn.and(queue.txn().do(...part.map((job) => operationOfJob(queue.name, job))));
    const record = { ...steps.fieldsOf(call, false), at, count: part.length, total };
    return obstacleOfWait(steps, call) ?? steps.write({ kind: "children", ...record }, txn);
  };
  for (let at = 0; at < total;)
    at += (history.get({ kind: "children", name, at }) ?? (await add(at))).count ?? total;
  return total;
}

const tooManyChildren = (): KvError =>
  new KvError(
    "too_large",
    `a job has at most ${childrenMax} children; give each child several values, or children of its own`,
  );

/** Resolves when the end of the call is stored. */
export async function awaitChildren(
  steps: JobSteps,
  call: Call,
  children: NewChildren,
): Promise<void> {
  const [{ history }, { name }] = [steps, call];
  const total = await addChildren(steps, call, children);
  const missing = (): number => total - history.endedChildren(name).count;
  const endedMs = () => (missing() > 0 ? undefined : history.endedChildren(name).ms);
  const isOld = history.get({ kind: "children", name, at: 0 })?.holdMs === undefined;
  await steps.wait(call, { untilMs: Infinity, missing, endedMs, isOld });
  await endWait(steps, call);
}

export function resultsOfChildren(
  { history }: JobSteps,
  { name, queue }: ChildrenCall,
): PromiseSettledResult<unknown>[] {
  return Array.from({ length: history.endedChildren(name).count }, (_, at) => {
    const end = history.get({ kind: "child", name, at }) as StepRecord;
    try {
      return { status: "fulfilled", value: resultOf(end, queue.codecs) };
    } catch (reason) {
      return { status: "rejected", reason };
    }
  });
}

/** Throws the errors that `result` of a queue has. */
function resultOf(end: StepRecord, codecs: JobCodecs): unknown {
  const child = `the child ${end.at} of ${JSON.stringify(end.name)}`;
  if (end.problem === "cancelled") throw new KvError("not_found", `${child} was cancelled`);
  if (end.problem === "unstored")
    throw new KvError(
      "not_found",
      `${child} has finished, but its worker has not stored its result`,
    );
  if (end.problem === "too_large") {
    const detail = `the result of ${child} has more than ${stepValueBytesMax} bytes, or does not fit beside the other steps; store it in a key`;
    throw new KvError("too_large", detail);
  }
  if (end.problem !== undefined) {
    const why =
      end.problem === "lost" ? "its worker has died, hung or lost its connection" : end.error;
    throw new KvError("refused", `${child} has failed: ${why ?? "no reason is known"}`);
  }
  if ((end.value ?? end.valueBase64) !== undefined) return codecs.resultOf(end as never, child);
  if (codecs.allowsNoResult) return undefined;
  throw new KvError("undecodable", `${child} has finished without a result`);
}
