/** The jobs that hold up the groups of a queue. No index leads from a group to them, so the nodes search the queue in pages. */

import { h, type LiveRow } from "./dom.ts";
import { countText, keyText } from "./format.ts";
import { errorLines, idCell, timeLabels, timeOf, valueCell, waitText } from "./job-parts.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, pageLines, type TablePage } from "./paged-table.ts";
import { askJobs, stateOf, type JobStage, type ListedJob } from "./queue-jobs.ts";
import { viewAddress } from "./view.ts";

/** Without `group`, the view has all groups of the queue. */
export const jobGroupsAddress = (name: string, group?: string): string =>
  viewAddress("queues", { name, show: "groups", group });

/** A job that waits for its next try holds up its group for the longest time, so it comes first. */
const stages: readonly JobStage[] = ["later", "taken", "due"];

/** One page of the table asks at most this many times. A request looks at about 1,000 jobs. */
const requestsMax = 100;

function lineOf(queue: string, stage: JobStage, job: ListedJob): LiveRow {
  const time = `${timeLabels[stage]} ${timeOf(job)}`;
  const state = job.waitsFor === undefined ? time : `Waits for ${waitText(job)}`;
  return [
    job.uniqueId ?? job.id,
    idCell(queue, job),
    h("span.name", keyText(job.group ?? "")),
    h("div.job", valueCell(job), h("div.error.quiet", state), errorLines(job)),
    countText(job.attempts),
    countText(job.holdsUp ?? 0),
  ];
}

/** A cursor has the position in `stages`, and the cursor of the nodes. */
async function holdersPage(
  { queue, group }: { readonly queue: string; readonly group: string | null },
  cursor: string,
  signal: AbortSignal,
): Promise<TablePage> {
  let [at, after] = [Number(cursor.charAt(0)), cursor.slice(1)];
  const lines: LiveRow[] = [];
  for (let requests = 0, stage; (stage = stages[at]) !== undefined; requests++) {
    if (lines.length === pageLines) return { lines, cursor: `${at}${after}` };
    if (requests === requestsMax)
      return { lines, cursor: `${at}${after}`, remark: "The search continues on the next page." };
    const limit = String(pageLines - lines.length);
    const asked = { state: stateOf[stage], holdsUp: "true", group, limit, after };
    const { jobs, next } = await askJobs(queue, asked, signal);
    for (const job of jobs) lines.push(lineOf(queue, stage, job));
    if (group !== null && jobs.some(({ groupMax }) => groupMax === 1)) break;
    [at, after] = next === null ? [at + 1, ""] : [at, next];
  }
  return { lines };
}

export function jobGroupsTable(view: OpenView, queue: string, group: string | null): HTMLElement {
  const empty =
    group === null ? "No job holds up its group." : `No job holds up the group ${keyText(group)}.`;
  return pagedTable(view, {
    label: "Jobs that hold up a group",
    columns: ["Job", "Group", "Value", "Tries", "Holds up"],
    empty,
    read: (cursor = "0", signal) => holdersPage({ queue, group }, cursor, signal),
  });
}
