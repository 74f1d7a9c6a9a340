/** Requests that add, finish, take or give back many jobs of one queue, and the offer of a job. */

import * as v from "valibot";
import { stepsVersion } from "../../../../client/wire/step-records.ts";
import { problemAnswer } from "../../../api/http/problem.ts";
import { jsonKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import { listField, timeField } from "../../../api/operations/common-fields.ts";
import { objectValues } from "../../../api/operations/input.ts";
import { newJobFields, newJobOf } from "../store/job-fields.ts";
import type { CheckedCall, HttpOperation } from "../../../api/operations/operation.ts";
import { defaultLimits } from "../../../limits.ts";
import { isJobToken } from "../state/job-rows.ts";
import { badRequest, type Result } from "../../../store/failure.ts";
import {
  countField,
  documented,
  namedObject,
  natural,
  refusedIf,
  withTraits,
  optionalField,
  valueOfText,
} from "../../../store/field.ts";
import { parseDuration } from "../../../store/format/duration.ts";
import type { AddedAnswer, AddedJob, NewJob } from "../store/job-port.ts";
import { jobLease, ofQueue, takenJob, takenJobJson } from "../store/fields.ts";
import { acceptMs } from "../store/job-offers.ts";
import { jobsOf } from "../store/job-queues.ts";

const { jobBatchMax, jobBatchBytesMax } = defaultLimits;

/** A frozen worker may get a job until its request ends, and the job then waits for its lease. */
const takeWaitMsMax = 250;
const offerWaitMsMax = 60_000;

const tooMany = { 413: `There are more than ${jobBatchMax} jobs.` };

const addJobs = operation({
  id: "addJobs",
  summary: "Adds many jobs, in one log entry",
  description:
    "All jobs are added, or none. Jobs with equal delays are due in the order of the list.",
  route: "POST /v1/jobs/{queue}/add",
  path: ofQueue,
  query: {
    revisions: optionalField(
      v.picklist(["shared", "own"]),
      "With `own`, each job has its own log entry and result, and `jobs` may be empty. Default: `shared`.",
    ),
  },
  body: {
    component: "NewJobs",
    fields: {
      jobs: listField(
        withTraits(v.unknown(), { jsonSchema: { $ref: "#/components/schemas/NewJob" } }),
        jobBatchMax,
      ),
    },
  },
  answer: writtenKind(
    "The jobs are added. Each has a token, in the order of the request. It is `null` if the id was taken.",
    namedObject("AddedJobs", {
      tokens: v.array(v.nullable(v.string())),
      revision: natural,
      uniqueIds: optionalField(
        v.array(v.nullable(v.string())),
        "If a job has `idUntil`: the `uniqueId` of each job, as in `AddedJob`.",
      ),
      results: optionalField(
        v.array(v.unknown()),
        "With `revisions=own`: the revision of each job, or a problem document if it has failed.",
      ),
    }),
    201,
  ),
  errors: { 413: `There are more than ${jobBatchMax} jobs, or their values are too large.` },
  async run(_, { queue, jobs: given, revisions }, call) {
    if (given.length === 0 && revisions !== "own")
      return badRequest("`jobs` is empty; give at least one job", "jobs");
    const jobs: NewJob[] = [];
    for (const [at, json] of given.entries()) {
      const read = objectValues(newJobFields, json, `jobs[${at}]`);
      const job = read.ok ? newJobOf(queue, read.values, `jobs[${at}].`) : read;
      if ("ok" in job) return job;
      jobs.push(job);
    }
    if (revisions === "own") {
      const each = await jobsOf(call).addEach(queue, jobs, call.once);
      return each.ok ? { ok: true, ...chainFields(each.answers) } : each;
    }
    const added = await jobsOf(call).add(queue, jobs, call.once);
    return added.ok ? { ...added, ...tokenFields(added.jobs) } : added;
  },
});

/** A job that has failed is undefined. */
function tokenFields(jobs: readonly (AddedJob | undefined)[]) {
  const uniqueIds = jobs.map((job) => job?.uniqueId ?? null);
  return {
    tokens: jobs.map((job) => job?.token ?? null),
    ...(uniqueIds.some(Boolean) && { uniqueIds }),
  };
}

function chainFields(answers: readonly AddedAnswer[]) {
  return {
    ...tokenFields(answers.map((each) => (each.ok ? each.jobs[0] : undefined))),
    revision: Math.max(0, ...answers.map((each) => (each.ok ? each.revision : 0))),
    results: answers.map((each): unknown =>
      each.ok ? each.revision : JSON.parse(problemAnswer(each, { write: true }).body as string),
    ),
  };
}

const tokenForm = "a JSON array with the `token` of each job, from the last answer about it";

const token = v.message(v.pipe(v.string(), v.check(isJobToken)), tokenForm);

const tokens = withTraits(
  v.pipe(
    listField(token, jobBatchMax),
    refusedIf(
      (list) => new Set(list).size < list.length,
      (field) => badRequest(`\`${field}\` has a token twice; name each job once`, field),
    ),
  ),
  { jsonSchema: { type: "array", items: { type: "string" }, uniqueItems: true } },
);

const perToken = (done: string) =>
  documented(
    v.array(v.boolean()),
    `For each token: whether its job was ${done}. False if the job has another token now, or had ended before.`,
  );

const waitHeader = (msMax: number) =>
  timeField((text) => {
    const ms = parseDuration(text);
    return ms !== null && ms <= msMax ? ms : null;
  }, `a time with its unit, above 0 and at most ${msMax}ms`);

/** These are headers, because a header is no part of the fingerprint. So a retry with other values gets the stored result. */
const exchangeHeaders = {
  "KV-Steps": documented(
    countField(1, 1_000),
    `The version of steps that the worker follows. Below ${stepsVersion}, it gets no job that has a patch or a rejected signal.`,
  ),
  "KV-Take": documented(
    countField(1, jobBatchMax),
    "In place of `take`, as far as the limit allows.",
  ),
  "KV-Wait": documented(
    waitHeader(takeWaitMsMax),
    `Maximum time to wait for a job, at most ${takeWaitMsMax}ms. Not with \`finish\`.`,
  ),
};

function headerValue<Name extends string>(
  { head }: CheckedCall,
  name: Name,
  fields: Record<Name, (typeof exchangeHeaders)[keyof typeof exchangeHeaders]>,
): Result<{ readonly value: number | null }> {
  const text = head.headers.get(name);
  if (text === null) return { ok: true, value: null };
  return valueOfText(fields[name], name.toLowerCase(), text);
}

const failedIds = documented(
  v.optional(v.array(v.string())),
  "The ids of jobs that this request has taken, and that have failed since because their lease has ended.",
);

const exchanged = jsonKind(
  "The result of each job to finish, and the jobs that were taken, in their order.",
  namedObject("ExchangedJobs", {
    finished: perToken("finished"),
    jobs: v.array(takenJob),
    failed: failedIds,
    waited: optionalField(v.boolean(), "With `KV-Wait`: true if no job was due at first."),
  }),
);

const exchangeJobs = operation({
  id: "exchangeJobs",
  summary: "Finishes many jobs and takes the next ones, in one log entry",
  description:
    `It waits only with \`KV-Wait\`. It takes fewer jobs than are due if their values have more than ${jobBatchBytesMax} bytes, or ` +
    "if other takers are faster. With an idempotency key, a repeated request gets the same jobs.",
  route: "POST /v1/jobs/{queue}/next",
  path: ofQueue,
  body: {
    component: "NextJobs",
    fields: {
      finish: v.optional(tokens),
      take: documented(v.optional(countField(0, jobBatchMax), 0), "Maximum number of jobs."),
      ttl: jobLease,
    },
  },
  headers: exchangeHeaders,
  answer: exchanged,
  errors: tooMany,
  async run(_, { queue, finish = [], take, ttl }, call) {
    const count = finish.length + take;
    if (count === 0) return badRequest("there is nothing to do; give `finish` or `take`", "take");
    if (count > jobBatchMax) {
      const detail = `\`finish\` and \`take\` together are ${count} jobs; use at most ${jobBatchMax}`;
      return { ok: false, code: "too_large", detail, field: "take" };
    }
    const wanted = headerValue(call, "KV-Take", exchangeHeaders);
    const wait = headerValue(call, "KV-Wait", exchangeHeaders);
    const steps = headerValue(call, "KV-Steps", exchangeHeaders);
    if (!steps.ok) return steps;
    if (!wanted.ok) return wanted;
    if (!wait.ok) return wait;
    if (wait.value !== null && finish.length > 0)
      return badRequest("a request with `finish` cannot wait; remove `kv-wait`", "kv-wait");
    const asked = {
      ...{ queue, finish, leaseMs: ttl, gone: call.requester.disconnectSignal() },
      count: Math.min(wanted.value ?? take, jobBatchMax - finish.length),
      isOldWorker: (steps.value ?? stepsVersion) < stepsVersion,
    };
    const queues = jobsOf(call);
    const done = await (wait.value !== null
      ? queues.takeWaiting(asked, wait.value, call.once)
      : queues.exchange.run(asked, call.once));
    if (!done.ok) return done;
    return exchanged.make({ ...done, jobs: done.jobs.map(takenJobJson) });
  },
});

const offerHeaders = {
  "KV-Wait": documented(
    waitHeader(offerWaitMsMax),
    `Maximum time to wait for a job, at most ${offerWaitMsMax}ms. Without it, the request accepts an offer.`,
  ),
  "KV-Take": documented(
    countField(1, 1),
    `With a \`KV-Wait\` of at most ${takeWaitMsMax}ms: the response has a job that comes at once, and any later job is offered.`,
  ),
};

const missingKey = badRequest(
  "an offer needs an idempotency key, with which the next request accepts it",
  "idempotency-key",
);

const offered = jsonKind(
  "The end of the wait, or the accepted job.",
  namedObject("OfferedJob", {
    isDue: optionalField(v.boolean(), "With `KV-Wait`: whether a job is due or offered."),
    offered: optionalField(v.boolean(), "With `KV-Wait`: whether the node is taking a job."),
    jobs: optionalField(
      v.array(takenJob),
      "Without `KV-Wait`, or with `KV-Take`: at most one job.",
    ),
    waited: optionalField(v.boolean(), "With `KV-Take`: true if no job was due at first."),
    ageMs: optionalField(natural, "The part of the job's lease that has passed."),
    failed: failedIds,
  }),
);

const offerJob = operation({
  id: "offerJob",
  summary: "Waits for the offer of a new job, or accepts it",
  description:
    "With `KV-Wait` and an idempotency key, it waits as `due` does, but the node may take a new job together with its add. " +
    "If `offered` is true, or the response is lost, repeat the request at once without `KV-Wait`, and with the same key. " +
    `A job that is not accepted within ${acceptMs}ms returns to the queue, and keeps its attempt.`,
  route: "POST /v1/jobs/{queue}/offer",
  path: ofQueue,
  body: { component: "JobOffer", fields: { ttl: jobLease } },
  headers: offerHeaders,
  answer: offered,
  async run(_, { queue, ttl }, call) {
    const take = headerValue(call, "KV-Take", offerHeaders);
    if (!take.ok) return take;
    const wait = headerValue(call, "KV-Wait", take.value === null ? offerHeaders : exchangeHeaders);
    if (!wait.ok) return wait;
    const terms = { queue, leaseMs: ttl, gone: call.requester.disconnectSignal() };
    const [queues, waitMs] = [jobsOf(call), wait.value];
    if (waitMs !== null && call.once.idempotencyKey === undefined) return missingKey;
    if (waitMs !== null && take.value === null) {
      const found = await queues.offers.wait(terms, waitMs, call.once);
      return found.ok ? offered.make(found) : found;
    }
    const done = await (waitMs === null
      ? queues.offers.accept(terms, call.once)
      : queues.offers.claim(terms, () => queues.hold(terms, waitMs), call.once));
    return done.ok ? offered.make({ ...done, jobs: done.jobs.map(takenJobJson) }) : done;
  },
});

const giveJobsBack = operation({
  id: "giveJobsBack",
  summary: "Gives back many jobs that their taker has not begun",
  description: "These tries do not count. The jobs are due first, in the order of the list.",
  route: "POST /v1/jobs/{queue}/back",
  path: ofQueue,
  body: { component: "UntriedJobs", fields: { tokens } },
  answer: jsonKind(
    "The result of each job.",
    namedObject("ReturnedJobs", { givenBack: perToken("given back") }),
  ),
  errors: tooMany,
  run: (_, { queue, tokens: held }, call) => jobsOf(call).giveAllBack(queue, held, call.once),
});

export const jobBatchOperations: readonly HttpOperation[] = [
  addJobs,
  exchangeJobs,
  offerJob,
  giveJobsBack,
];
