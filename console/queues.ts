/** Queues with the numbers of their jobs, and the jobs, records, groups and schedules of one queue. */

import { failedQueue } from "../server/domains/jobs/state/job-rows.ts";
import { tabMayWrite, readableBelow } from "./access.ts";
import { codeOf, nodeTimeMs, RequestError } from "./api.ts";
import { h, nameLink, searchField, setText, type LiveRow } from "./dom.ts";
import { endedJobs, recordFilterIn, recordsText } from "./ended-jobs.ts";
import {
  amountText,
  countText,
  durationText,
  keyText,
  momentText,
  relativeText,
  visibleText,
} from "./format.ts";
import { groupsSection } from "./group-control.ts";
import { jobGroupsAddress } from "./job-groups.ts";
import { findParent } from "./job-lookup.ts";
import {
  errorLines,
  gateText,
  idCell,
  jobButtons,
  parentText,
  timeLabels,
  timeOf,
  valueCell,
  waitText,
} from "./job-parts.ts";
import { jobView } from "./job.ts";
import { tell, type OpenView } from "./open-view.ts";
import { choiceBar, choiceIn, countLink, pagedTable, type TablePage } from "./paged-table.ts";
import {
  jobsPage,
  jobStages,
  jobWithId,
  queueStatus,
  retryOldestJobs,
  schedulesPage,
  stateOf,
  type JobStage,
  type ListedJob,
  type ParentName,
  type QueueStatus,
} from "./queue-jobs.ts";
import { noQueueCodes, queuesPage } from "./queue-list.ts";
import { confirmed, go, note, trail, viewAddress, type View } from "./view.ts";

const stages = Object.keys(jobStages) as JobStage[];

export function queuesView(view: OpenView): View {
  const [name, id] = [view.query.get("name"), view.query.get("job")];
  if (name && id) return jobView(view, name, id);
  return name ? oneQueue(view, name) : allQueues(view);
}

// ------------------------------------------------------------------ all queues

function finishedCell(name: string, { records }: QueueStatus): HTMLElement {
  if (!records?.bytes) return h("span");
  const href = viewAddress("queues", { name, show: "finished" });
  return countLink("Show jobs", { href, show: "finished", name });
}

function heldBackCell(name: string, status: QueueStatus): HTMLElement {
  const [gate, { waitingInGroups = 0 }] = [gateText(status), status];
  if (waitingInGroups === 0) return h("span", gate);
  const text = `${amountText(waitingInGroups, "job")} waiting in groups`;
  return h("span", gate && `${gate}; `, h("a", { href: jobGroupsAddress(name) }, text));
}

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
      const heldBack = heldBackCell(name, status);
      return [
        [
          found,
          nameLink(viewAddress("queues", { name }), name),
          ...numbers,
          finishedCell(name, status),
          heldBack,
        ],
      ];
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
    const found = await queuesPage(await readableBelow(begin), start, visible);
    const lines = await Promise.all(found.names.map((name) => queueLines(name, visible)));
    const skipped = found.skipped.map(keyText).join(", ");
    const remark = `Large folders were not searched to the end: ${skipped}. Enter one above to search it.`;
    return {
      lines: lines.flat(),
      cursor: found.start,
      remark: skipped === "" ? undefined : remark,
    };
  };
  const columns = ["Queue", ...Object.values(jobStages), "Finished", "Held back"];
  const empty = "There are no queues here.";
  return {
    title: "Queues",
    body: [
      h(
        "div.tools",
        searchField("Go to a queue", "", (name) => go("queues", { name })),
        searchField("Only queues that begin with", begin, (text) => go("queues", { begin: text })),
      ),
      pagedTable(view, { label: "Queues", columns, empty, read, isCostly: true }),
      h(
        "p.quiet",
        "A queue is listed while it has jobs, records, results, schedules or settings. Waiting workers do not count.",
      ),
    ],
  };
}

// ------------------------------------------------------------------ one queue

/** The value of a job and, below it, its parent, its group, what it waits for, and the error of its last try. */
const jobCell = (queue: string, job: ListedJob): HTMLElement =>
  h(
    "div.job",
    valueCell(job),
    job.parent && h("div.error.quiet", "child of ", ...parentText(job.parent, true)),
    job.group !== undefined && h("div.cut.quiet", `group ${keyText(job.group)}`),
    job.waitsInGroup === true &&
      h("div", h("a", { href: jobGroupsAddress(queue, job.group) }, "waits for earlier jobs")),
    job.heldByGroup === true &&
      h("div", h("a", { href: jobGroupsAddress(queue, job.group) }, "held back by its group")),
    job.holdsUp !== undefined && h("div.warn", `holds up ${amountText(job.holdsUp, "job")}`),
    job.waitsFor !== undefined && h("div.error.quiet", `waits for ${waitText(job)}`),
    errorLines(job),
  );

function schedulesTable(view: OpenView, name: string): HTMLElement {
  const read = async (after: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const { schedules, next } = await schedulesPage(name, after, visible);
    const lines = schedules.map((schedule): LiveRow => {
      const { cron, timeZone = "UTC", everyMs = 0, nextAtMs } = schedule;
      return [
        schedule.name,
        h("span.name", keyText(schedule.name)),
        valueCell(schedule),
        cron === undefined
          ? `every ${durationText(everyMs)}`
          : visibleText(`${cron} (${timeZone})`),
        `${momentText(nextAtMs)} (${relativeText(nextAtMs - nodeTimeMs())})`,
        String(schedule.priority),
      ];
    });
    return { lines, cursor: next ?? undefined };
  };
  const columns = ["Schedule", "Value", "When", "Next", "Priority"];
  return pagedTable(view, { label: "Schedules", columns, read });
}

function jobsTable(view: OpenView, name: string, stage: JobStage): HTMLElement {
  /** By the id of the child. The search may read many records, so it is not repeated. */
  const parents = new Map<string, ParentName | undefined>();
  const learnParent = async (job: ListedJob, signal: AbortSignal): Promise<void> => {
    if (!job.parent || parents.has(job.id)) return;
    // A listing lacks the id of the parent.
    const child = (await jobWithId(name, job.id, signal)) ?? job;
    parents.set(job.id, (await findParent(child, signal)).parent);
  };
  const read = async (after: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const { jobs, next } = await jobsPage(name, { stage, after }, visible);
    await Promise.all(jobs.map((job) => learnParent(job, visible)));
    const hasButtons = stage !== "taken" && (await tabMayWrite(`${name}/`));
    const lines = jobs.map((job): LiveRow => [
      `${job.uniqueId ?? job.id} ${job.revision}`,
      idCell(name, job),
      jobCell(name, { ...job, parent: job.parent && parents.get(job.id) }),
      timeOf(job),
      countText(job.attempts),
      String(job.priority),
      () => hasButtons && h("span", ...jobButtons(view, { queue: name, job, stage })),
    ]);
    return { lines, cursor: next ?? undefined };
  };
  const columns = ["Job", "Value", timeLabels[stage], "Tries", "Priority", ""];
  const empty =
    stage === "failed"
      ? "No failed job is kept here."
      : `No job is ${stage === "later" ? "due later" : stage}.`;
  return pagedTable(view, { label: "Jobs", columns, empty, read });
}

/** The nodes retry the jobs in several requests. */
async function retryAll(name: string, signal: AbortSignal): Promise<string | false | null> {
  const { failed } = await queueStatus(name, signal);
  if (failed === 0) return false;
  const title = `Retry all failed jobs of ${keyText(name)}?`;
  const text = `The queue has ${amountText(failed, "failed job")} now. Each job gets all its tries again.`;
  if (!(await confirmed({ title, text, action: "Retry all" }))) return null;
  let [retried, outdated] = [0, 0];
  try {
    for (let before: number | undefined, more = true; more;) {
      const done = await retryOldestJobs(name, before, signal);
      retried += done.retried;
      outdated += done.outdated ?? 0;
      ({ before, more } = done);
      if (more) tell(note("info", `Retried ${amountText(retried, "job")} so far.`));
    }
  } catch (error) {
    if (retried + outdated === 0) throw error;
    const reason = error instanceof RequestError ? error.message : "the view was left";
    const count = error instanceof RequestError && error.isUnsure ? "at least " : "";
    throw new Error(`retried ${count}${amountText(retried, "job")}, and then stopped: ${reason}`, {
      cause: error,
    });
  }
  const deleted = ` Deleted ${amountText(outdated, "job")} whose id has a newer value.`;
  return `Retried ${amountText(retried, "job")}.${outdated > 0 ? deleted : ""}`;
}

const choices = {
  ...jobStages,
  finished: "Finished",
  cancelled: "Cancelled",
  groups: "Groups",
} as const;

const isEnded = (choice: string) => choice === "finished" || choice === "cancelled";

function oneQueue(view: OpenView, name: string): View {
  const { query } = view;
  const chosen = choiceIn(choices, query.get("show"));
  const [bar, showCount] = choiceBar(choices, chosen, (show) =>
    viewAddress("queues", { name, show, ...(isEnded(show) && recordFilterIn(query)) }),
  );
  const records = h("p.quiet", { hidden: !isEnded(chosen) });
  const finished = viewAddress("queues", { name, show: "finished" });
  const toFinished = h(
    "p",
    { hidden: true },
    h("a.button", { href: finished }, "Show the finished jobs"),
  );
  const gate = h("p.warn", { hidden: true });
  const retry = view.button("Retry all…", "failed jobs", () => retryAll(name, view.signal));
  retry.hidden = true;
  const read = async (signal: AbortSignal) => ({
    status: await queueStatus(name, signal),
    mayRetry: chosen === "failed" && (await tabMayWrite(`${name}/`)),
  });
  const show = ({ status, mayRetry }: Awaited<ReturnType<typeof read>>): void => {
    retry.hidden = !mayRetry || status.failed === 0;
    const { waitingInGroups = 0 } = status;
    for (const each of stages) showCount(each, countText(status[stateOf[each]]));
    showCount("groups", waitingInGroups > 0 ? `${countText(waitingInGroups)} waiting` : "");
    setText(records, recordsText(status));
    toFinished.hidden = chosen !== "due" || status.due > 0 || !status.records?.bytes;
    gate.hidden = gateText(status) === "";
    setText(gate, `This queue is ${gateText(status)}.`);
  };
  view.follow({ read, show, isCostly: true });
  const goToJob = searchField("Go to a job", "", (job) => go("queues", { name, job }));
  return {
    title: name,
    heading: trail([["Queues", viewAddress("queues")]], name),
    body: [
      gate,
      h("div.tools", bar, goToJob, retry),
      chosen === "groups"
        ? groupsSection(view, name, query.get("group") || null)
        : isEnded(chosen)
          ? endedJobs(view, name, chosen)
          : jobsTable(view, name, chosen),
      toFinished,
      records,
      schedulesTable(view, name),
    ],
  };
}
