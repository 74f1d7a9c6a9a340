/** Requests about the schedules of a queue (`schedules.ts`). */

import * as v from "valibot";
import { jsonKind, writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { booleanField, durationField } from "../../api/operations/common-fields.ts";
import { jobContentFields, jobNameField, newJobOf } from "../../api/operations/job-fields.ts";
import type { HttpOperation } from "../../api/operations/operation.ts";
import { badRequest, type Failure } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
  type ValuesOf,
} from "../../store/field.ts";
import { checkCron, type Timing } from "./calendar.ts";
import { cursorField, nextCursor, ofQueue } from "./fields.ts";
import { contentJson, contentProperties } from "./job-info.ts";
import { accessTo } from "./queue-access.ts";
import { changeSchedule, listSchedules } from "./schedules.ts";

/** The id of an occurrence has the name and a date. */
const scheduleName = jobNameField(200, "NAME");
const everyMsMin = 100;

const shortText = (label: string) =>
  withTraits(v.message(v.pipe(v.string(), v.maxLength(255)), "a text of at most 255 characters"), {
    label,
  });

const timingFields = {
  cron: optionalField(
    shortText("CRON"),
    "Five fields, such as `30 2 * * *`, or six with the seconds first.",
  ),
  timeZone: optionalField(
    shortText("ZONE"),
    "The time zone of `cron`, such as `Europe/Berlin`. Default: `UTC`.",
  ),
  every: optionalField(
    durationField,
    "In place of `cron`: the occurrences are the multiples of this time since 1970.",
  ),
};

function timingOf(
  { cron, timeZone, every }: ValuesOf<typeof timingFields>,
  nowMs: number,
): Timing | Failure {
  if (cron !== undefined && every === undefined) {
    const timing = { cron, timeZone: timeZone ?? "UTC" };
    return checkCron(cron, timing.timeZone, nowMs) ?? timing;
  }
  if (cron !== undefined || every === undefined)
    return badRequest("give either `cron` or `every`", "cron");
  if (timeZone !== undefined)
    return badRequest(
      "`timeZone` does not apply to `every`; leave it out, or use `cron`",
      "timeZone",
    );
  if (every < everyMsMin)
    return badRequest(`\`every\` is ${every}ms; use at least ${everyMsMin}ms`, "every");
  return { everyMs: every };
}

const nextAtMs = documented(
  natural,
  "The wall time of the next occurrence. It has passed if no worker has asked since.",
);

export const putSchedule = operation({
  id: "putSchedule",
  summary: "Declares a schedule, which adds a job for each of its occurrences",
  description:
    "A declaration with the stored times keeps the next occurrence, and replaces the value and the options.",
  route: "PUT /v1/jobs/{queue}/schedule",
  path: ofQueue,
  query: { name: scheduleName },
  body: {
    component: "NewSchedule",
    fields: {
      ...timingFields,
      catchUp: optionalField(
        booleanField,
        "If true, each missed occurrence becomes a job. Default: one job stands for all.",
      ),
      ...jobContentFields,
    },
  },
  answer: writtenKind(
    "The schedule is stored.",
    namedObject("DeclaredSchedule", { nextAtMs, revision: natural }),
  ),
  errors: { 413: "The value is too large." },
  async run(_, { queue, name, catchUp = false, ...fields }, call) {
    const timing = timingOf(fields, call.node.wallMs());
    if ("ok" in timing) return timing;
    const job = newJobOf(queue, fields);
    if ("ok" in job) return job;
    const wanted = { name, timing, catchUp, job };
    const done = await changeSchedule(accessTo(queue, call), { name, wanted }, call.once);
    return done.ok ? { ...done, nextAtMs: done.nextMs } : done;
  },
});

export const deleteSchedule = operation({
  id: "deleteSchedule",
  summary: "Deletes a schedule. The jobs that it has added stay",
  route: "DELETE /v1/jobs/{queue}/schedule",
  path: ofQueue,
  query: { name: scheduleName },
  answer: writtenKind(
    "Whether the schedule existed.",
    namedObject("DeletedSchedule", { deleted: v.boolean(), revision: natural }),
  ),
  async run(_, { queue, name }, call) {
    const done = await changeSchedule(accessTo(queue, call), { name, wanted: null }, call.once);
    return done.ok ? { ...done, deleted: done.existed } : done;
  },
});

const scheduleInfo = namedObject("ScheduleInfo", {
  name: v.string(),
  cron: v.optional(v.string()),
  timeZone: v.optional(v.string()),
  everyMs: v.optional(natural),
  catchUp: v.boolean(),
  nextAtMs,
  priority: v.number(),
  ...contentProperties,
});

export const listSchedulesOperation = operation({
  id: "listSchedules",
  summary: "Lists the schedules of a queue, by their next occurrence",
  route: "GET /v1/jobs/{queue}/schedules",
  path: ofQueue,
  query: { after: cursorField },
  answer: jsonKind(
    "One page.",
    namedObject("ListedSchedules", { schedules: v.array(scheduleInfo), next: nextCursor }),
  ),
  async run(_, { queue, after }, call) {
    const listed = await listSchedules(accessTo(queue, call), after);
    if (!listed.ok) return listed;
    const schedules = listed.schedules.map(({ name, timing, catchUp, nextMs, job }) => ({
      name,
      ...timing,
      catchUp,
      nextAtMs: nextMs,
      priority: job.options?.priority ?? 0,
      ...contentJson(job),
    }));
    return { ...listed, schedules };
  },
});

export const scheduleOperations: readonly HttpOperation[] = [
  putSchedule,
  deleteSchedule,
  listSchedulesOperation,
];
