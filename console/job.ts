/** One job: its state, its error, its progress, its value, and the jobs and steps that it waits for. The view follows the job. */

import { progressPrefix } from "../client/wire/job-progress.ts";
import { readableBelow, tabMayRead, tabMayWrite } from "./access.ts";
import { fact, h, refresh, replace, scrolling, type Child } from "./dom.ts";
import { amountText, bytesText, countText, keyText, linesText } from "./format.ts";
import { jobGroupsAddress, jobGroupsTable } from "./job-groups.ts";
import { gateText, jobButtons, jobLink, timeLabels, timeOf, waitText } from "./job-parts.ts";
import { childrenTable, stepsTable } from "./job-steps.ts";
import { entryFrom } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import {
  jobStages,
  jobWithId,
  noSteps,
  queueStatus,
  stateOf,
  stepsOfJob,
  type JobStage,
  type JobSteps,
  type JobValue,
  type WholeJob,
} from "./queue-jobs.ts";
import { streamLink } from "./stream.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn, valueSize } from "./value.ts";
import { note, trail, viewAddress, type View } from "./view.ts";

interface SeenJob extends JobSteps {
  readonly job: WholeJob | null;
  readonly progress: JobValue | undefined;
  /** The pause and the limits of the queue, if the job is due. */
  readonly gate: string;
  /** The prefixes that the tab may read. */
  readonly readable: readonly string[];
  readonly isWritable: boolean;
}

async function readJob(queue: string, id: string, signal: AbortSignal): Promise<SeenJob> {
  const job = await jobWithId(queue, id, signal);
  const key = progressPrefix(queue) + (job?.id ?? id);
  const mayReadProgress = await tabMayRead(key);
  const [steps, progress, status] = await Promise.all([
    stageOf(job) === undefined ? noSteps : stepsOfJob(queue, job?.uniqueId ?? id, signal),
    mayReadProgress ? entryFrom(key, signal) : undefined,
    job?.state === "due" ? queueStatus(queue, signal) : undefined,
  ]);
  const [readable, isWritable] = [await readableBelow(""), await tabMayWrite(`${queue}/`)];
  return { ...steps, job, progress, gate: status ? gateText(status) : "", readable, isWritable };
}

/** Undefined for a job that has finished. */
const stageOf = (job: WholeJob | null): JobStage | undefined =>
  (Object.keys(jobStages) as JobStage[]).find((stage) => stateOf[stage] === job?.state);

function parentText({ queue, id, ...rest }: NonNullable<WholeJob["parent"]>): Child[] {
  const place = `in ${keyText(queue)}`;
  if (id === undefined) return [`a job ${place} that has ended or cannot be read`];
  return [jobLink(queue, { id, ...rest }), ` ${place}`];
}

function facts(queue: string, job: WholeJob): Child[] {
  const { state, group, groupMax, schedule, parent, uniqueId, contentType } = job;
  const [stage, time] = [stageOf(job), timeOf(job)];
  const name = stage === undefined ? "Finished" : jobStages[stage];
  const limit = groupMax !== undefined && `, at most ${countText(groupMax)} at a time`;
  return [
    fact("State", h(state === "failed" ? "b.bad" : "b", job.waitsFor ? "Suspended" : name)),
    stage !== undefined && time !== "" && fact(timeLabels[stage], time),
    fact("Tries", countText(job.attempts)),
    stage !== undefined && fact("Priority", String(job.priority)),
    stage !== undefined && fact("Size", bytesText(valueSize(job))),
    contentType !== undefined && fact("Type", keyText(contentType)),
    group !== undefined &&
      fact("Group", h("a", { href: jobGroupsAddress(queue, group) }, keyText(group)), limit),
    schedule && fact("Schedule", keyText(schedule.name)),
    parent && fact("Parent", ...parentText(parent)),
    uniqueId !== undefined && fact("Id", keyText(job.id)),
    uniqueId !== undefined && fact("Unique id", uniqueId),
  ];
}

/** A finished job no longer names its outputs, but they name the job. */
function outputFact(queue: string, id: string, { job, readable }: SeenJob): Child {
  if (job === null || job.state === "finished") {
    const href = viewAddress("streams", { queue, job: job?.id ?? id });
    return fact("Output", h("a", { href }, "Search the streams"));
  }
  const names = (job.outputs ?? []).flatMap((name) => [
    readable.some((own) => name.startsWith(own)) ? streamLink(name) : keyText(name),
    ", ",
  ]);
  return names.length > 0 && fact("Output", ...names.slice(0, -1));
}

function notes({ job, gate }: SeenJob): Child[] {
  if (job === null) return [h("p", "This job has ended, or was never added.")];
  return [
    job.waitsFor && note("info", `It waits for ${waitText(job)}.`),
    job.holdsUp !== undefined &&
      note("warn", `It holds up ${amountText(job.holdsUp, "job")} of its group.`),
    gate !== "" && note("warn", `Its queue is ${gate}.`),
    job.resultPending === true && note("info", "Its handler may still return a result."),
  ];
}

function errorParts(job: WholeJob | null): Child[] {
  if (!job?.error) return [];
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
  const show = ({ job, isWritable }: SeenJob): void => {
    const stage = stageOf(job);
    const isOffered = isWritable && job !== null && stage !== undefined && stage !== "taken";
    const meaning = isOffered ? `${job.uniqueId} ${job.revision}` : "";
    if (meaning === shown) return;
    shown = meaning;
    const buttons = isOffered ? jobButtons(view, { queue, job, stage }) : [];
    buttons.at(-1)?.classList.add("danger");
    replace(element, ...buttons);
  };
  return { element, show };
}

export function jobView(view: OpenView, queue: string, id: string): View {
  const [factList, noteArea, errorArea] = [h("dl.facts"), h("div"), h("div")];
  const [progress, value, result] = [
    valueSection("Progress", "progress"),
    valueSection("Value", id),
    valueSection("Result", "result"),
  ];
  const [holders, actions] = [holdersSection(view, queue), actionsSection(view, queue)];
  const [[steps, showSteps], [children, showChildren]] = [stepsTable(), childrenTable()];
  const show = (seen: SeenJob): void => {
    const { job } = seen;
    refresh(factList, ...(job ? facts(queue, job) : []), outputFact(queue, id, seen));
    refresh(noteArea, ...notes(seen));
    actions.show(seen);
    refresh(errorArea, ...errorParts(job));
    holders.show(job);
    progress.show(seen.progress);
    value.show(job ?? undefined);
    result.show(job?.result);
    showSteps(seen);
    showChildren(seen);
  };
  view.follow({ read: (signal) => readJob(queue, id, signal), show });
  const above = [
    ["Queues", viewAddress("queues")],
    [keyText(queue), viewAddress("queues", { name: queue })],
  ] as const;
  const sections = [holders, progress, value, result].map(({ element }) => element);
  return {
    title: id,
    heading: trail(above, id),
    body: [factList, noteArea, actions.element, errorArea, ...sections, steps, children],
  };
}
