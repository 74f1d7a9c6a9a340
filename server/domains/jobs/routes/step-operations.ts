/** Requests and commands that read the steps of a job, or send it a signal (`../state/step-records.ts`). */

import * as v from "valibot";
import {
  stepsVersion,
  stepValueBytesMax,
  summariesOf,
  type StepRecord,
} from "../../../../client/wire/step-records.ts";
import { parseExactJson, stringifyJson } from "../../../../client/wire/users-json.ts";
import { jsonKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { jsonOfBody } from "../../../api/operations/input.ts";
import { jobIdField } from "../store/job-fields.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { stepNameField, valueProblem } from "../store/step-fields.ts";
import { dueKey, jobToken, originOfFailed, partsOfToken } from "../state/job-rows.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { nextPlace } from "../state/job-signals.ts";
import { jobStateIn, restoresAttempts } from "../state/job-state.ts";
import { hasNewKind, lineOf, linesIn, pagesMax, rangeOfPages } from "../state/step-pages.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import {
  badRequest,
  conflict,
  notApplied,
  type Failure,
  type Result,
} from "../../../store/failure.ts";
import {
  countField,
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
} from "../../../store/field.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import { clocksOf } from "../store/job-surroundings.ts";
import { lostJob, unknownJob } from "../store/job-port.ts";
import { hashedId, idInKeys } from "../state/reused-ids.ts";
import { ofQueue } from "../store/fields.ts";
import { contentText, dateText } from "./job-text.ts";
import { findNewestJob, hasSeveralJobs } from "../store/named-jobs.ts";
import { accessTo, type QueueAccess } from "../store/queue-access.ts";
import { valueJsonIn } from "./signal-value.ts";
import { readPages, recordsIn, stepRecord } from "../store/stored-steps.ts";
import { tokenOfJob } from "./token-operations.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import type { JobRecord } from "../store/recap-info.ts";
import { newestRecord } from "./record-commands.ts";

/** The id in the keys of the job. Null unless the job waits, runs or has failed. */
async function unfinishedId(access: QueueAccess, id: string): Promise<string | null | Failure> {
  const found = await findNewestJob(access, id);
  if (!found.ok) return found;
  if (found.job === null || found.job.place === "done") return null;
  return partsOfToken(found.job.token)?.id ?? null;
}

interface StepsQuery {
  readonly id?: string | undefined;
  readonly token?: string | undefined;
  readonly after?: number | undefined;
  readonly version?: number | undefined;
}

async function readSteps(
  access: QueueAccess,
  { id, token, after = 0, version = 1 }: StepsQuery,
): Promise<Result<v.InferOutput<typeof jobSteps>>> {
  if ((id === undefined) === (token === undefined))
    return badRequest("name the job; give either `id` or `token`", "id");
  const { store, node, queue } = access;
  const own = id === undefined ? partsOfToken(token ?? "")?.id : await unfinishedId(access, id);
  if (typeof own !== "string") return own ?? unknownJob;
  const then = [
    { op: "range", range: rangeOfPages(queue, own), limit: pagesMax },
    { op: "get", key: dueKey(queue, token ?? "") },
  ] as const;
  const read = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
  if (!read.ok) return failedOperationIn(read)?.cause ?? read;
  const [pages, held] = read.results;
  const state = held?.op === "get" && held.row !== null ? jobStateIn(held.row.value) : null;
  if (token !== undefined && state === null) return lostJob;
  const lines = pages?.op === "range" ? pages.rows.flatMap((row) => [...linesIn(row.value)]) : [];
  if (state !== null && (version < 2 || (version < stepsVersion && lines.some(hasNewKind))))
    return badRequest(
      "an older worker would misread the steps of this job; upgrade it to 3.0 or later",
      "version",
    );
  const origin = state?.failure && after === 0 ? originOfFailed(queue) : null;
  const ofOrigin = origin === null ? [] : await readPages(store, origin, own);
  // The worker of a queue of failed jobs may have no right on the first queue.
  if ("ok" in ofOrigin && ofOrigin.code !== "forbidden") return ofOrigin;
  const inherited = recordsIn(
    "ok" in ofOrigin ? [] : ofOrigin.flatMap((page) => [...linesIn(page)]),
  );
  const isInherited = ({ kind, at }: StepRecord): boolean =>
    kind === "step" || (kind === "patch" && at === 0 && version >= stepsVersion);
  return {
    ok: true,
    records: recordsIn(lines.slice(after)),
    inherited: origin === null ? undefined : inherited.filter(isInherited),
    retryMs: state?.retryMs && [...state.retryMs],
    count: lines.length,
    wallMs: clocksOf(node).wallMs,
    restoresAttempts: state === null ? undefined : restoresAttempts(state),
  };
}

const jobSteps = namedObject("JobSteps", {
  records: documented(v.array(stepRecord), "In the order of storing."),
  inherited: optionalField(
    v.array(stepRecord),
    "With `token`, in a queue of failed jobs: the steps and patches that the job has stored before it failed.",
  ),
  retryMs: optionalField(
    v.array(natural),
    "With `token`: the pauses between the attempts of the job.",
  ),
  count: documented(natural, "The number of all records."),
  wallMs: documented(natural, "The time of day on which the nodes agree."),
  restoresAttempts: optionalField(
    v.boolean(),
    "With `token`: whether a stored step restores the attempts of the job.",
  ),
});

const noJob = { 404: "No job with this id waits, runs or has failed." };

export const getSteps = operation({
  id: "getJobSteps",
  summary: "Reads the records of the steps of a job",
  route: "GET /v1/jobs/{queue}/steps",
  path: ofQueue,
  query: {
    id: v.optional(jobIdField),
    token: v.optional(tokenOfJob),
    after: optionalField(countField(0, 1_000_000), "The number of records to leave out."),
    version: optionalField(
      countField(1, 1_000),
      `With \`token\`: ${stepsVersion} if the worker follows all records. With 2, it cannot read a job that has a \`patch\` or a \`reject\`. Without it, the request is rejected.`,
    ),
  },
  answer: jsonKind("The records.", jobSteps),
  errors: { ...noJob, 409: "No job has this token." },
  run: (_, { queue, ...query }, call) => readSteps(accessTo(queue, call), query),
});

/** The steps of a job, or of its record if the job has ended. */
async function stepsOfId(
  store: Pick<CommandStore, "send">,
  named: { readonly queue: string; readonly id: string },
  signal: AbortSignal | undefined,
): Promise<Result<{ answer: v.InferOutput<typeof jobSteps> & Pick<JobRecord, "stepsCut"> }>> {
  const found = await sendOperation(store, getSteps, named, { signal });
  if (found.ok || found.code !== unknownJob.code) return found;
  const kept = await newestRecord(store, named, signal);
  if (!kept.ok) return kept;
  if (kept.record === undefined) return found;
  const { steps: records, endedAtMs: wallMs, stepsCut } = kept.record;
  return { ok: true, answer: { records, count: records.length, wallMs, stepsCut } };
}

export const stepsCommand = ownCommand({
  name: "job steps",
  help: "Show the steps of a job, and what it waits for",
  example: "job steps orders order-41",
  fields: { ...ofQueue, id: jobIdField },
  words: ["queue", "id"],
  isWrite: false,
  async run(store, { queue, id }, signal) {
    const found = await stepsOfId(store, { queue, id }, signal);
    if (!found.ok) return found;
    const { records, wallMs } = found.answer;
    const rows = summariesOf(records, wallMs, dateText).map((step) => [
      step.storedMs === undefined ? "" : dateText(step.storedMs),
      step.kind,
      renderKey(step.name),
      step.state,
      [contentText(step), step.error && renderKey(step.error)].filter(Boolean).join("  "),
    ]);
    if (rows.length === 0) return nothing("no steps", found.answer);
    const table = () => ({ header: ["since", "kind", "name", "state", "value"], rows });
    const text = () => rows.map((row) => row.filter(Boolean).join("  ")).join("\n");
    const remark = found.answer.stepsCut
      ? "the record lacks the steps after the first 64 KiB"
      : null;
    return reply(text, found.answer, { table, remark });
  },
});

const signalled = namedObject("SignalledJob", {
  first: documented(
    v.boolean(),
    "False if the job has had a timeout of this name, or a signal that it has not rejected.",
  ),
  kept: optionalField(
    v.boolean(),
    "True if the signal is not first, but counts if the job rejects the earlier ones. Otherwise such a signal has changed nothing.",
  ),
  revision: natural,
});

/** An element of an array takes at least two bytes. The body, its `id` and its `name` are values too. */
const signalJson = { valuesMax: stepValueBytesMax / 2 + 3 };

const unfitValue = badRequest(
  "`value` is nested too deeply, or has a number above 1e308; send it as a string",
  "value",
);

const ambiguousId = conflict(
  "several jobs with this id wait or run, because of `idUntil`; give the `uniqueId` of one job as the id, which a list of the jobs shows",
  "id",
);

export const signalJob = operation({
  id: "signalJob",
  summary: "Sends a job a signal, which ends its wait of this name, now or later",
  route: "POST /v1/jobs/{queue}/signal",
  path: ofQueue,
  body: {
    component: "Signal",
    fields: {
      id: jobIdField,
      name: stepNameField,
      value: optionalField(withTraits(v.unknown(), { jsonSchema: {} }), "Any JSON."),
    },
    parse: (head, body) => jsonOfBody(head, body, signalJson),
  },
  answer: writtenKind("Whether the signal counts.", signalled),
  errors: {
    ...noJob,
    409: "Several jobs with this id wait or run.",
    413: "The value, or all records of the job, are too large.",
  },
  async run(_, { queue, id, name }, call) {
    const access = accessTo(queue, call);
    // This read checks the rights, so it comes before the work on the value.
    const own = await unfinishedId(access, id);
    if (own !== null && typeof own !== "string") return notApplied(own);
    const isAmbiguous = own !== null && (await hasSeveralJobs(access, id, own));
    if (typeof isAmbiguous !== "boolean") return notApplied(isAmbiguous);
    const value = valueJsonIn(new TextDecoder().decode(call.body));
    if (value === null) return unfitValue;
    const tooLarge = valueProblem(value, "value");
    if (tooLarge !== null) return notApplied(tooLarge);
    // Without a job, the request is still written, because its idempotency key may have a result.
    const token = jobToken(0, isAmbiguous ? hashedId("no job") : (own ?? idInKeys(id)));
    const storedMs = clocksOf(access.node).wallMs;
    const at = access.node.replica.hasFeature("release-3") ? nextPlace : 0;
    const line = lineOf({ kind: "signal", name, at, storedMs, value });
    const signal = transactionOf([], { op: "appendStep", queue, token, isSignal: true, line });
    const done = await access.store.transact(signal, call.once);
    if (!done.ok) {
      const failure = failedOperationIn(done)?.cause ?? done;
      return isAmbiguous && failure.code === unknownJob.code ? ambiguousId : failure;
    }
    const [result] = done.results;
    const first = result?.op === "put" && result.created;
    return {
      ok: true,
      first,
      ...(result?.op === "revision" && { kept: true }),
      revision: done.revision,
    };
  },
});

export const signalCommand = ownCommand({
  name: "job signal",
  help: "Send a job the signal that it waits for, with a value as JSON",
  example: `job signal orders order-41 approval '{"by":"sales"}'`,
  fields: {
    ...ofQueue,
    id: jobIdField,
    name: stepNameField,
    json: v.optional(withTraits(v.string(), { label: "JSON" })),
  },
  words: ["queue", "id", "name", "json"],
  isWrite: true,
  async run(store, { json, ...named }, signal) {
    let value: unknown;
    try {
      value = json === undefined ? undefined : parseExactJson(json);
      // The request could not be written if the value is nested too deeply.
      stringifyJson([value]);
    } catch (error) {
      if (error instanceof RangeError) return notApplied(unfitValue);
      const detail = `the value of a signal is JSON; write a text in double quotes, such as '"yes"'`;
      return notApplied(badRequest(detail, "value"));
    }
    const done = await sendOperation(store, signalJob, { ...named, value }, { signal });
    if (!done.ok) return done;
    const behind =
      "kept behind an earlier signal of this name; it counts only if the job rejects that signal";
    if (done.answer.kept === true) return nothing(behind, done.answer);
    return done.answer.first
      ? reply(`signalled, revision ${done.answer.revision}`, done.answer)
      : nothing("not signalled: the job has had a signal or a timeout of this name", done.answer);
  },
});
