/** Requests about the schedules of a queue (`schedules.ts`). */

import * as v from "valibot";
import { jsonKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { booleanField, durationField } from "../../../api/operations/common-fields.ts";
import {
  jobNameField,
  newJobOf,
  scheduledJobFields,
  scheduledJobFlags,
} from "../store/job-fields.ts";
import type { HttpOperation } from "../../../api/operations/operation.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
  type ValueOf,
  type ValuesOf,
} from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey, renderLine } from "../../../store/format/terminal-text.ts";
import { checkCron, type Timing } from "../store/calendar.ts";
import { cursorField, nextCursor, ofQueue } from "../store/fields.ts";
import { contentJson, contentProperties } from "../store/job-info.ts";
import { contentText, dateText, periodText } from "./job-text.ts";
import { accessTo } from "../store/queue-access.ts";
import { changeSchedule, listSchedules } from "../store/schedules.ts";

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
  "The wall time of the next occurrence. It has passed if no worker has asked since, or if the schedule waits for its last job.",
);

const aheadWarning = (nextMs: number): string =>
  `the occurrences before ${dateText(nextMs)} get no jobs, because the clocks have gone back; if they are right now, unschedule it and declare it again`;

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
      overlap: optionalField(
        booleanField,
        "If false, an occurrence waits until the last one has finished or failed. Default: true.",
      ),
      ...scheduledJobFields,
    },
  },
  answer: writtenKind(
    "The schedule is stored.",
    namedObject("DeclaredSchedule", {
      nextAtMs,
      revision: natural,
      warning: v.optional(v.string()),
    }),
  ),
  errors: {
    409: "The times are new, and with `catchUp` the missed occurrences of the old times cannot get their jobs at once.",
    413: "The value is too large.",
  },
  async run(_, { queue, name, catchUp = false, overlap = true, ...fields }, call) {
    const timing = timingOf(fields, call.node.wallMs());
    if ("ok" in timing) return timing;
    const job = newJobOf(queue, fields);
    if ("ok" in job) return job;
    const wanted = { name, timing, catchUp, overlap, job };
    const done = await changeSchedule(accessTo(queue, call), { name, wanted }, call.once);
    if (!done.ok) return done;
    const warning = done.isAhead ? aheadWarning(done.nextMs) : undefined;
    return { ...done, nextAtMs: done.nextMs, warning };
  },
  command: {
    name: "job schedule",
    help: "Add a job again and again, by --cron or --every",
    example: "job schedule mail digest 'to all' --cron '0 8 * * *'",
    fields: { noOverlap: v.optional(booleanField) },
    derived: ({ noOverlap }) => (noOverlap === true ? { overlap: false } : {}),
    words: ["queue", "name", "value"],
    flags: {
      cron: "the times of the jobs, such as '30 2 * * *'",
      timeZone: "the time zone of --cron, such as Europe/Berlin (default: UTC)",
      every: "the time between two jobs",
      catchUp: "add a job for each missed time (default: one for all)",
      noOverlap: "add no job until the last one has ended",
      ...scheduledJobFlags,
    },
    check({ cron, every, timeZone }) {
      if ((cron === undefined) === (every === undefined))
        return { problem: ["job schedule needs either --cron or --every", "give one of them"] };
      if (every === undefined || timeZone === undefined) return null;
      const problem = [
        "--time-zone does not apply to --every",
        "remove it, or use --cron",
      ] as const;
      return { at: "timeZone", problem };
    },
    reply: (answer) =>
      reply(
        `scheduled, next at ${dateText(answer.nextAtMs)}, revision ${answer.revision}`,
        answer,
        answer.warning === undefined ? {} : { remark: `warning: ${renderLine(answer.warning)}` },
      ),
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
  command: {
    name: "job unschedule",
    help: "Delete a schedule; its jobs stay",
    example: "job unschedule mail digest",
    words: ["queue", "name"],
    reply: (answer) =>
      answer.deleted
        ? reply(`unscheduled, revision ${answer.revision}`, answer)
        : nothing("no schedule has this name", answer),
  },
});

const scheduleInfo = namedObject("ScheduleInfo", {
  name: v.string(),
  cron: v.optional(v.string()),
  timeZone: v.optional(v.string()),
  everyMs: v.optional(natural),
  catchUp: v.boolean(),
  overlap: optionalField(v.boolean(), "Missing unless it is false."),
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
    const schedules = listed.schedules.map(({ name, timing, catchUp, overlap, nextMs, job }) => ({
      name,
      ...timing,
      catchUp,
      overlap: overlap ? undefined : false,
      nextAtMs: nextMs,
      priority: job.options?.priority ?? 0,
      ...contentJson(job),
    }));
    return { ...listed, schedules };
  },
});

type ScheduleInfo = ValueOf<typeof scheduleInfo>;

function cellsOf(schedule: ScheduleInfo): string[] {
  const { name, cron, timeZone, everyMs, catchUp, priority } = schedule;
  const times = [
    everyMs === undefined ? renderLine(`${cron} in ${timeZone}`) : `every ${periodText(everyMs)}`,
    ...(catchUp ? ["catches up"] : []),
    ...(schedule.overlap === false ? ["no overlap"] : []),
    ...(priority === 0 ? [] : [`priority ${priority}`]),
  ];
  return [renderKey(name), times.join(", "), dateText(schedule.nextAtMs), contentText(schedule)];
}

export const schedulesCommand = ownCommand({
  name: "job schedules",
  help: "List the schedules of a queue",
  fields: ofQueue,
  words: ["queue"],
  isWrite: false,
  async run(store, { queue }, signal) {
    // A schedule that moves on between two pages is in both.
    const byName = new Map<string, ScheduleInfo>();
    let after: string | undefined;
    do {
      const page = await sendOperation(store, listSchedulesOperation, { queue, after }, { signal });
      if (!page.ok) return page;
      for (const schedule of page.answer.schedules) byName.set(schedule.name, schedule);
      after = page.answer.next ?? undefined;
    } while (after !== undefined);
    const schedules = [...byName.values()];
    const remark = `(${counted(schedules.length, "schedule", "schedules")})`;
    if (schedules.length === 0) return reply(null, { schedules }, { remark });
    const rows = schedules.map(cellsOf);
    const lines = rows.map(
      ([name, times, next, value]) => `${name}  ${times}, next at ${next}  ${value}`,
    );
    const table = () => ({ header: ["name", "times", "next", "value"], rows });
    return reply(lines.join("\n"), { schedules }, { remark, table });
  },
});

export const scheduleOperations: readonly HttpOperation[] = [
  putSchedule,
  deleteSchedule,
  listSchedulesOperation,
];
