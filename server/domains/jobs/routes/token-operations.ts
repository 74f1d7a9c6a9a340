/** Requests and commands that name a job by its token: they finish it, renew its lease, suspend it, or give it back. */

import * as v from "valibot";
import { jobOptionTable } from "../../../../client/wire/job-options.ts";
import { waitNamesMax } from "../../../../client/wire/step-records.ts";
import { writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { booleanField, listField, pauseField } from "../../../api/operations/common-fields.ts";
import { wallTimeField } from "../store/job-fields.ts";
import { jsonContent, sendOperation } from "../../../api/operations/sending.ts";
import { holdField, stepNameField } from "../store/step-fields.ts";
import { isJobToken } from "../state/job-rows.ts";
import { badRequest } from "../../../store/failure.ts";
import {
  countField,
  documented,
  namedObject,
  natural,
  optionalField,
  refusedIf,
  withTraits,
} from "../../../store/field.ts";
import { reply } from "../../../store/format/reply-forms.ts";
import { jobLease, ofQueue, ttlHelp } from "../store/fields.ts";
import { jobsOf } from "../store/job-queues.ts";

export const tokenOfJob = withTraits(
  v.pipe(
    documented(v.string(), "The `token` of the job, from the last answer about it."),
    refusedIf(
      (text) => !isJobToken(text),
      (field) =>
        badRequest("the path does not name a job; use the `token` that POST has returned", field),
    ),
  ),
  {
    label: "TOKEN",
    badWord: ({ name }) => [`${name} needs the token of a job`, "job take prints it"],
  },
);

const ofJob = { ...ofQueue, token: tokenOfJob };

const errorBytesMax = 1_024;

/** `token` is null if the job has failed for good. */
const movedJob = namedObject("MovedJob", { token: v.nullable(v.string()), revision: natural });
const lost = { 409: "The job has another token now, or is finished." };

export const finishJob = operation({
  id: "finishJob",
  summary: "Finishes a job, or cancels one that no client has taken",
  route: "DELETE /v1/jobs/{queue}/{token}",
  path: ofJob,
  answer: writtenKind(
    "The job is gone.",
    namedObject("FinishedJob", { finished: v.boolean(), revision: natural }),
  ),
  errors: lost,
  run: async (_, { queue, token }, call) => ({
    ...(await jobsOf(call).finish(queue, token, call.once)),
    finished: true,
  }),
});

export const renewJob = operation({
  id: "renewJob",
  summary: "Renews the lease of a job, which gets another token",
  route: "POST /v1/jobs/{queue}/{token}/renew",
  path: ofJob,
  body: { component: "Renew", fields: { ttl: jobLease }, isOptional: true },
  answer: writtenKind("The new token.", movedJob),
  errors: lost,
  run: (_, { queue, token, ttl }, call) =>
    jobsOf(call).move(queue, token, { kind: "renew", ms: ttl }, call.once),
  command: {
    name: "job renew",
    help: "Keep a job for longer; it gets a new token",
    flags: { ttl: ttlHelp },
    reply: (moved) => reply(moved.token, moved),
  },
});

/** A longer error is cut, because a rejection would keep the job from being given back. */
const errorField = withTraits(
  v.pipe(
    v.string("a string"),
    v.transform((text) => {
      const { read } = new TextEncoder().encodeInto(text, new Uint8Array(errorBytesMax));
      return text.slice(0, read).toWellFormed();
    }),
  ),
  { label: "TEXT", jsonSchema: { type: "string" } },
);

export const suspendJob = operation({
  id: "suspendJob",
  summary:
    "Gives a job back with its attempt, until a date or until it has further records of steps",
  route: "POST /v1/jobs/{queue}/{token}/suspend",
  path: ofJob,
  body: {
    component: "Suspend",
    fields: {
      at: optionalField(wallTimeField, "The wall time at which the job is due. Default: never."),
      wakeAt: optionalField(
        countField(1, 1_000_000),
        "The job is due once it has this number of records, also if it has them already.",
      ),
      waitsFor: optionalField(
        listField(stepNameField, waitNamesMax),
        "The names that the job shows.",
      ),
      lateCall: optionalField(
        stepNameField,
        "Stores a `begin` with this name: the handler has made the call after the job was suspended.",
      ),
      holdMs: optionalField(holdField, "How long a replay waits for `lateCall`."),
    },
  },
  answer: writtenKind("The new token.", movedJob),
  errors: lost,
  async run(_, { queue, token, at, wakeAt, waitsFor, lateCall: name, holdMs }, call) {
    if ((at ?? wakeAt) === undefined)
      return badRequest("the job would never be due; give `at` or `wakeAt`", "at");
    const move = { kind: "suspend", ms: at, wakeAt, waitsFor } as const;
    if ((name ?? holdMs) === undefined) return jobsOf(call).move(queue, token, move, call.once);
    if (name === undefined || holdMs === undefined)
      return badRequest("`lateCall` and `holdMs` belong together; give both or none", "holdMs");
    return jobsOf(call).moveWithCall(queue, token, { name, holdMs, move }, call.once);
  },
});

export const giveJobBack = operation({
  id: "giveJobBack",
  summary: "Gives a job back, for another try after `delay`",
  route: "POST /v1/jobs/{queue}/{token}/back",
  path: ofJob,
  body: {
    component: "Back",
    fields: {
      delay: v.optional(pauseField),
      tried: documented(
        v.nullish(booleanField),
        "If false, this try does not count, and the job is due first.",
      ),
      suspect: documented(
        v.nullish(booleanField),
        "If true, the next taker gets the job as if its lease had run out, so a suspect stays one.",
      ),
      error: optionalField(
        errorField,
        `Why the try has failed. The first ${errorBytesMax} bytes are kept.`,
      ),
      retry: documented(v.nullish(booleanField), "If false, the job fails for good now."),
      errorDetail: optionalField(
        errorField,
        `The causes and the place of \`error\`. The first ${errorBytesMax} bytes are kept.`,
      ),
    },
    isOptional: true,
  },
  answer: writtenKind("The new token, or `null` if the job has failed.", movedJob),
  errors: lost,
  async run(_, { queue, token, delay, tried, suspect, error, errorDetail, retry }, call) {
    if (errorDetail !== undefined && error === undefined)
      return badRequest("`errorDetail` describes an error; give `error` too", "errorDetail");
    if (retry === false && (delay !== undefined || tried === false))
      return badRequest(
        "`retry` is false, so the job is not tried again; leave out `delay` and `tried`",
        "retry",
      );
    const kind = tried === false ? "untried" : retry === false ? "fail" : "back";
    const move = { kind, ms: delay, isSuspect: suspect === true, error, errorDetail } as const;
    return jobsOf(call).move(queue, token, move, call.once);
  },
});

/** Only a transaction stores a result. The feature of the keys serves this route, so only the command uses this description. */
const finishWithResult = operation({
  id: "transact",
  summary: "Finishes a job with its result",
  route: "POST /v1/txn",
  answer: writtenKind("The job has ended.", v.object({ revision: natural })),
});

export const finishCommand = ownCommand({
  name: "job finish",
  help: "End a job that was taken, or cancel another one",
  fields: { ...ofJob, result: v.optional(withTraits(v.string(), { label: "TEXT" })) },
  words: ["queue", "token"],
  flags: { result: "the result, which is stored if the job has --keep" },
  isWrite: true,
  async run(store, { queue, token, result }, signal) {
    const then = [{ op: "finishJob", queue, token, result }];
    const done = await (result === undefined
      ? sendOperation(store, finishJob, { queue, token }, { signal })
      : sendOperation(store, finishWithResult, {}, { signal, ...jsonContent({ then }) }));
    if (!done.ok) return done;
    const { revision } = done.answer;
    return reply(`finished, revision ${revision}`, { finished: true, revision });
  },
});

const errorHelp = "why the try has failed";

export const backCommand = ownCommand({
  name: "job back",
  help: "Give a job back, so that it is done later",
  fields: {
    ...ofJob,
    delay: v.optional(pauseField),
    error: v.optional(errorField),
    untried: v.optional(booleanField),
  },
  words: ["queue", "token"],
  flags: {
    delay: jobOptionTable.delay.help,
    error: errorHelp,
    untried: "postpone the job without using a try",
  },
  isWrite: true,
  async run(store, { untried, ...values }, signal) {
    const tried = untried === true ? false : undefined;
    const done = await sendOperation(store, giveJobBack, { ...values, tried }, { signal });
    if (!done.ok) return done;
    const moved = done.answer;
    return reply(moved.token === null ? "failed: it has no try left" : "given back", moved);
  },
});

export const failCommand = ownCommand({
  name: "job fail",
  help: "Let a job fail now, without its other tries",
  fields: { ...ofJob, error: v.optional(errorField) },
  words: ["queue", "token"],
  flags: { error: errorHelp },
  isWrite: true,
  async run(store, values, signal) {
    const done = await sendOperation(store, giveJobBack, { ...values, retry: false }, { signal });
    if (!done.ok) return done;
    return reply(`failed, revision ${done.answer.revision}`, done.answer);
  },
});
