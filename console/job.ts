/** One job: its state, its error, its timeline, its children, its value and its result. The view follows the job, also past its end. */

import { fact, h, refresh, replace, scrolling, type Child } from "./dom.ts";
import { amountText, bytesText, countText, keyText, linesText } from "./format.ts";
import { eventsOfJob } from "./job-events.ts";
import { jobGroupsAddress, jobGroupsTable } from "./job-groups.ts";
import { JobLookup, type SeenJob } from "./job-lookup.ts";
import {
  gateText,
  heldText,
  jobButtons,
  parentText,
  rerunButton,
  timeLabels,
  timeOf,
  waitText,
} from "./job-parts.ts";
import { childrenTable } from "./job-steps.ts";
import { timelineTable } from "./job-timeline.ts";
import type { OpenView } from "./open-view.ts";
import { errorsMax, jobStages, stageOf, type JobValue, type WholeJob } from "./queue-jobs.ts";
import { streamLink } from "./stream.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn, valueSize } from "./value.ts";
import { note, trail, viewAddress, type View } from "./view.ts";

function facts(queue: string, job: WholeJob): Child[] {
  const { state, group, groupMax, schedule, parent, uniqueId, contentType } = job;
  const [stage, time] = [stageOf(job), timeOf(job)];
  const name = stage ? jobStages[stage] : state === "finished" ? "Finished" : "Cancelled";
  const hasValue = (job.value ?? job.valueBase64) !== undefined;
  const limit = groupMax !== undefined && `, at most ${countText(groupMax)} at a time`;
  return [
    fact("State", h(state === "failed" ? "b.bad" : "b", job.waitsFor ? "Suspended" : name)),
    time !== "" && fact(stage ? timeLabels[stage] : "Ended", time),
    (stage !== undefined || job.endedAtMs === undefined) && fact("Tries", countText(job.attempts)),
    stage !== undefined && fact("Priority", String(job.priority)),
    hasValue && fact("Size", bytesText(valueSize(job))),
    contentType !== undefined && fact("Type", keyText(contentType)),
    group !== undefined &&
      fact("Group", h("a", { href: jobGroupsAddress(queue, group) }, keyText(group)), limit),
    schedule && fact("Schedule", keyText(schedule.name)),
    parent && fact("Parent", ...parentText(parent, stage === undefined || stage === "failed")),
    uniqueId !== undefined && fact("Id", keyText(job.id)),
    uniqueId !== undefined && fact("Unique id", uniqueId),
  ];
}

/** An ended job without a record no longer names its outputs, but they name the job. */
function outputFact(queue: string, id: string, { job, lack, readable }: SeenJob): Child {
  if (job === null || lack !== undefined) {
    const href = viewAddress("streams", { queue, job: job?.id ?? id });
    return fact("Output", h("a", { href }, "Search the streams"));
  }
  const names = (job.outputs ?? []).flatMap((name) => [
    readable.some((own) => name.startsWith(own)) ? streamLink(name) : keyText(name),
    ", ",
  ]);
  return names.length > 0 && fact("Output", ...names.slice(0, -1));
}

function lackText({ job, lack, wasSeen }: SeenJob, isOneRecord: boolean): string {
  if (isOneRecord && lack === "none") return "This record has expired or was erased.";
  const subject = job
    ? "This job has finished, but its value and its steps are gone."
    : wasSeen
      ? "This job has finished or was cancelled."
      : "This job has ended, or was never added.";
  const reason =
    "It has no record: a plain job that succeeds at once leaves none, and records expire.";
  return `${subject} ${lack === "held" ? heldText : reason}`;
}

/** The parts of its past that the nodes have not kept. */
function omissions({ state, errors = [], ...job }: WholeJob): string {
  const isFinished = state === "finished";
  return [
    job.valueOmitted && "The record lacks the value, because it had more than 64 KiB.",
    job.stepsCut && "The record lacks the later steps, because the steps had more than 64 KiB.",
    errors.length === errorsMax && `Only the last ${errorsMax} failed runs are kept.`,
    isFinished &&
      job.keepsResult === undefined &&
      "No result is kept, because the job had no keep.",
    isFinished && job.keepsResult === false && "Its result is not kept any more.",
  ]
    .filter(Boolean)
    .join(" ");
}

function notes(seen: SeenJob, isOneRecord: boolean): Child[] {
  const { job, lack, status, group } = seen;
  if (job === null) return [h("p", lackText(seen, isOneRecord))];
  const ofQueue = status && gateText({ ...status, groupLimit: undefined });
  const ofGroup =
    group && gateText({ paused: group.paused, limit: group.limit ?? group.groupLimit ?? null });
  const omitted = [lack && lackText(seen, isOneRecord), omissions(job)].filter(Boolean).join(" ");
  return [
    job.waitsFor && note("info", `It waits for ${waitText(job)}.`),
    job.holdsUp !== undefined &&
      note("warn", `It holds up ${amountText(job.holdsUp, "job")} of its group.`),
    ofQueue && note("warn", `Its queue is ${ofQueue}.`),
    ofGroup && note("warn", `Its group is ${ofGroup}.`),
    job.resultPending === true && note("info", "Its handler may still return a result."),
    omitted && note("info", omitted),
  ];
}

function errorParts(job: WholeJob | null): Child[] {
  // Above a finished job, an earlier error would look like its outcome. The timeline has it.
  if (!job?.error || (job.state === "finished" && job.errors)) return [];
  const text = linesText([job.error, job.errorDetail].filter(Boolean).join("\n"));
  const label = job.state === "failed" ? "Error" : "Last error";
  return [h("h2", label), h("div.frame", h("pre", scrolling(label), text))];
}

/** A value with a heading. Its panel stays while the value is the same, and so do its form and its selection. */
function valueSection(label: string, file: string) {
  const element = h("div");
  let shown: JobValue | undefined;
  const show = (given: JobValue | undefined): void => {
    const content = (given?.value ?? given?.valueBase64) === undefined ? undefined : given;
    if (content?.value === shown?.value && content?.valueBase64 === shown?.valueBase64) return;
    shown = content;
    replace(
      element,
      ...(content ? [h("h2", label), valuePanel(file, valueIn(content), label)] : []),
    );
  };
  return { element, show };
}

/** The jobs that hold up this job. Their search may be slow, so it is a part of its own, which begins when it is needed. */
function holdersSection(view: OpenView, queue: string) {
  const element = h("div", { hidden: true });
  let searched: string | undefined;
  const show = (job: WholeJob | null): void => {
    const group = job?.waitsInGroup === true ? job.group : undefined;
    element.hidden = group === undefined;
    if (group === undefined || group === searched) return;
    searched = group;
    replace(element, h("h2", "Waits for earlier jobs"), jobGroupsTable(view, queue, group));
  };
  return { element, show };
}

/** The buttons stay while they mean the same, so that they keep the focus. */
function actionsSection(view: OpenView, queue: string) {
  const element = h("div.actions");
  let shown = "";
  const show = ({ job, record, isWritable }: SeenJob): void => {
    const stage = stageOf(job);
    const isOffered = isWritable && job !== null && stage !== "taken";
    const meaning = isOffered ? `${job.uniqueId} ${job.revision} ${record?.state}` : "";
    if (meaning === shown) return;
    shown = meaning;
    const buttons = isOffered && stage ? jobButtons(view, { queue, job, stage }) : [];
    buttons.at(-1)?.classList.add("danger");
    replace(element, ...buttons, isOffered && record && rerunButton(view, queue, record));
  };
  return { element, show };
}

export function jobView(view: OpenView, queue: string, id: string): View {
  const end = view.query.has("end") ? Number(view.query.get("end")) || 0 : undefined;
  const lookup = new JobLookup({ queue, id, end });
  const others = h("p");
  const [factList, noteArea, errorArea] = [h("dl.facts"), h("div"), h("div")];
  const [progress, value, result] = [
    valueSection("Progress", "progress"),
    valueSection("Value", id),
    valueSection("Result", "result"),
  ];
  const [holders, actions] = [holdersSection(view, queue), actionsSection(view, queue)];
  const [[timeline, showEvents], [children, showChildren]] = [timelineTable(), childrenTable()];
  const show = (seen: SeenJob): void => {
    const { job } = seen;
    refresh(factList, ...(job ? facts(queue, job) : []), outputFact(queue, id, seen));
    refresh(noteArea, ...notes(seen, end !== undefined));
    actions.show(seen);
    refresh(errorArea, ...errorParts(job));
    holders.show(job);
    progress.show(seen.progress);
    value.show(job ?? undefined);
    result.show(job?.result);
    showEvents(job ? eventsOfJob(job, seen) : []);
    showChildren(seen);
    const href = viewAddress("queues", { name: queue, show: "finished", id: job?.id ?? id });
    refresh(others, job && h("a", { href }, "All records with this id"));
  };
  view.follow({
    read: (signal) => lookup.read(signal),
    show,
    get isCostly() {
      return lookup.isCostly;
    },
  });
  const above = [
    ["Queues", viewAddress("queues")],
    [keyText(queue), viewAddress("queues", { name: queue })],
  ] as const;
  const sections = [progress, value, result].map(({ element }) => element);
  return {
    title: id,
    heading: trail(above, id),
    body: [
      factList,
      noteArea,
      actions.element,
      errorArea,
      holders.element,
      timeline,
      children,
      ...sections,
      others,
    ],
  };
}
