/** Queues with the numbers of their jobs, and the jobs and schedules of one queue. */

import { failedQueue, jobValueKey } from "../server/state/commands/job-rows.ts";
import { tabMayWrite, readableBelow } from "./access.ts";
import { codeOf, nodeTimeMs } from "./api.ts";
import { h, nameLink, searchField, setText, type LiveRow } from "./dom.ts";
import {
  amountText,
  countText,
  durationText,
  keyText,
  momentText,
  relativeText,
} from "./format.ts";
import { jobStepsView } from "./job-steps.ts";
import { keysAndJobsFrom } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import {
  choiceBar,
  choiceIn,
  countLink,
  pagedTable,
  pageLines,
  type TablePage,
} from "./paged-table.ts";
import {
  deleteJob,
  jobsPage,
  jobStages,
  queueStatus,
  retryJob,
  schedulesPage,
  stateOf,
  type JobStage,
  type JobValue,
  type ListedJob,
  type QueueStatus,
} from "./queue-jobs.ts";
import { searchQueues } from "./queue-search.ts";
import { valueStart } from "./value.ts";
import { confirmed, go, trail, viewAddress, type View } from "./view.ts";

const stages = Object.keys(jobStages) as JobStage[];

/** Such as `paused and limited to 5 jobs in 1 s`. Empty if nothing holds back the jobs. */
const gateText = ({ paused, limit, concurrency }: QueueStatus): string =>
  [
    ...(paused ? ["paused"] : []),
    ...(limit
      ? [`limited to ${amountText(limit.max, "job")} in ${durationText(limit.perMs)}`]
      : []),
    ...(concurrency ? [`limited to ${amountText(concurrency, "job")} at a time`] : []),
  ].join(" and ");

/** Empty if no job waits in a group. */
const jobGroupsText = ({ waitingInGroups }: QueueStatus): string =>
  waitingInGroups ? `${amountText(waitingInGroups, "job")} waiting in groups` : "";

export function queuesView(view: OpenView): View {
  const [name, id] = [view.query.get("name"), view.query.get("job")];
  if (name && id) return jobStepsView(view, name, id);
  return name ? oneQueue(view, name) : allQueues(view);
}

// ------------------------------------------------------------------ all queues

/** The errors for a name that no queue can have, or whose queue the token may not read. */
const noQueueCodes = new Set(["bad_request", "cross_shard", "not_found", "forbidden"]);

/** The search reports `NAME/failed` as `NAME`. If that is no queue for this tab, the line has the longer name. */
async function queueLines(found: string, signal: AbortSignal): Promise<LiveRow[]> {
  for (const name of [found, failedQueue(found)]) {
    try {
      const status = await queueStatus(name, signal);
      if (name !== found && stages.every((stage) => status[stateOf[stage]] === 0)) break;
      const numbers = stages.map((show) =>
        countLink(countText(status[stateOf[show]]), {
          href: viewAddress("queues", { name, show }),
          show,
          name,
        }),
      );
      const heldBack = [gateText(status), jobGroupsText(status)].filter(Boolean).join("; ");
      return [[found, nameLink(viewAddress("queues", { name }), name), ...numbers, heldBack]];
    } catch (error) {
      if (!noQueueCodes.has(codeOf(error))) throw error;
    }
  }
  return [];
}

function allQueues(view: OpenView): View {
  const { query } = view;
  const begin = query.get("begin") ?? "";
  const read = async (start: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const search = { prefixes: await readableBelow(begin), start, namesMax: pageLines };
    const found = await searchQueues((selection) => keysAndJobsFrom(selection, visible), search);
    const lines = await Promise.all(found.names.map((name) => queueLines(name, visible)));
    const skipped = found.skipped.map(keyText).join(", ");
    const remark = `Large folders were not searched to the end: ${skipped}. Enter one above to search it.`;
    return {
      lines: lines.flat(),
      cursor: found.start,
      remark: skipped === "" ? undefined : remark,
    };
  };
  const columns = ["Queue", ...Object.values(jobStages), "Held back"];
  const empty = "There are no queues here.";
  return {
    title: "Queues",
    body: [
      h(
        "div.tools",
        searchField("Go to a queue", "", (name) => go("queues", { name })),
        searchField("Only queues that begin with", begin, (text) => go("queues", { begin: text })),
      ),
      pagedTable(view, { label: "Queues", columns, empty, read }),
      h(
        "p.quiet",
        "A queue is listed while it has unfinished jobs, schedules, a pause or a limit. Waiting workers do not count.",
      ),
    ],
  };
}

// ------------------------------------------------------------------ one queue

const timeColumns = { due: "Due", later: "Due", taken: "Lease ends", failed: "Failed" };

function valueCell(content: JobValue): HTMLElement {
  const { text, isText } = valueStart(content);
  return h(isText ? "div.cut" : "div.cut.quiet", text);
}

/** The value of a job and, below it, its group, its steps, what it waits for, and the error of its last try. */
const jobCell = (queue: string, job: ListedJob): HTMLElement =>
  h(
    "div.job",
    valueCell(job),
    job.group !== undefined && h("div.cut.quiet", `group ${keyText(job.group)}`),
    job.waitsInGroup === true && h("div.quiet", "waits for earlier jobs"),
    job.holdsUp !== undefined && h("div.warn", `holds up ${amountText(job.holdsUp, "job")}`),
    job.hasSteps === true && stepsLink(queue, job),
    job.waitsFor !== undefined &&
      h(
        "div.quiet",
        `waits for ${job.waitsFor.map(keyText).join(", ")} since ${momentText(job.waitingSinceMs ?? 0)}`,
      ),
    job.error &&
      h("div.error.bad", job.error.replaceAll(/[^\S\n]/g, " ").replaceAll(/.+/g, keyText)),
  );

/** The keys of a job have a hash of every other id, so only such an id links to the key of the value. */
const idInKeys = /^[A-Za-z0-9][\w-]{0,63}$/;

function idCell(queue: string, { id, uniqueId }: ListedJob): HTMLElement {
  if (uniqueId !== undefined)
    return h("div", h("span.name", keyText(id)), h("div.quiet", uniqueId));
  if (!idInKeys.test(id)) return h("span.name", keyText(id));
  return nameLink(viewAddress("key", { name: jobValueKey(queue, id) }), id);
}

function stepsLink(name: string, { id, uniqueId = id }: ListedJob): HTMLElement {
  const href = viewAddress("queues", { name, job: uniqueId });
  return h("a", { href, "aria-label": `Steps of job ${keyText(id)}` }, "Steps");
}

function timeOf({ dueInMs, endedAtMs }: ListedJob): string {
  if (dueInMs !== undefined) return relativeText(dueInMs);
  return endedAtMs === undefined ? "" : momentText(endedAtMs);
}

function schedulesTable(view: OpenView, name: string): HTMLElement {
  const read = async (after: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const { schedules, next } = await schedulesPage(name, after, visible);
    const lines = schedules.map((schedule): LiveRow => {
      const { cron, timeZone = "UTC", everyMs = 0, nextAtMs } = schedule;
      return [
        schedule.name,
        h("span.name", keyText(schedule.name)),
        valueCell(schedule),
        cron === undefined ? `every ${durationText(everyMs)}` : keyText(`${cron} (${timeZone})`),
        `${momentText(nextAtMs)} (${relativeText(nextAtMs - nodeTimeMs())})`,
        String(schedule.priority),
      ];
    });
    return { lines, cursor: next ?? undefined };
  };
  const columns = ["Schedule", "Value", "When", "Next", "Priority"];
  return pagedTable(view, { label: "Schedules", columns, read });
}

function oneQueue(view: OpenView, name: string): View {
  const { query, signal } = view;
  const stage = choiceIn(jobStages, query.get("show"));
  const [bar, showCount] = choiceBar(jobStages, stage, (show) =>
    viewAddress("queues", { name, show }),
  );
  const gate = h("p.warn", { hidden: true });

  const buttons = ({ id, uniqueId = id }: ListedJob): HTMLElement => {
    const subject = `job ${keyText(id)}${uniqueId === id ? "" : ` (${uniqueId})`}`;
    const retry = async () =>
      (await retryJob(name, uniqueId, signal)) && `Job ${keyText(id)} is due again.`;
    const remove = async () => {
      const text = "It will not be done. This cannot be undone.";
      if (!(await confirmed({ title: `Delete ${subject}?`, text, action: "Delete" }))) return null;
      return (await deleteJob(name, uniqueId, signal)) && `Deleted ${subject}.`;
    };
    return h(
      "span",
      stage === "failed" && view.button("Retry", subject, retry),
      view.button("Delete…", subject, remove),
    );
  };

  const read = async (after: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const status = await queueStatus(name, visible);
    for (const each of stages) showCount(each, countText(status[stateOf[each]]));
    gate.hidden = gateText(status) === "";
    setText(gate, `This queue is ${gateText(status)}.`);
    const { jobs, next } = await jobsPage(name, { stage, after }, visible);
    const hasButtons = stage !== "taken" && (await tabMayWrite(`${name}/`));
    const lines = jobs.map((job): LiveRow => [
      job.uniqueId ?? job.id,
      idCell(stage === "failed" ? failedQueue(name) : name, job),
      jobCell(name, job),
      timeOf(job),
      countText(job.attempts),
      String(job.priority),
      () => hasButtons && buttons(job),
    ]);
    return { lines, cursor: next ?? undefined };
  };

  const columns = ["Job", "Value", timeColumns[stage], "Tries", "Priority", ""];
  const empty =
    stage === "failed"
      ? "No failed job is kept here."
      : `No job is ${stage === "later" ? "due later" : stage}.`;
  return {
    title: name,
    heading: trail([["Queues", viewAddress("queues")]], name),
    body: [
      gate,
      bar,
      pagedTable(view, { label: "Jobs", columns, empty, read }),
      schedulesTable(view, name),
    ],
  };
}
