/** Queues with the numbers of their jobs, and the jobs of one queue. */

import { failedQueue, jobValueKey } from "../server/state/commands/job-rows.ts";
import { tabMayWrite, readableBelow } from "./access.ts";
import { codeOf } from "./api.ts";
import { h, nameLink, searchField, type LiveRow } from "./dom.ts";
import { countText, keyText, relativeText } from "./format.ts";
import { keysFrom } from "./listing.ts";
import {
  choiceBar,
  choiceIn,
  countLink,
  LiveParts,
  pageLines,
  type TablePage,
} from "./paged-table.ts";
import { PreviewReader } from "./preview.ts";
import {
  deleteJob,
  jobsPage,
  jobsReadMax,
  jobStages,
  queueCounts,
  retryJob,
  type JobStage,
  type ListedJob,
} from "./queue-jobs.ts";
import { searchQueues } from "./queue-search.ts";
import { confirmed, go, trail, viewAddress, type OpenView, type View } from "./view.ts";

const stages = Object.keys(jobStages) as JobStage[];

export function queuesView(view: OpenView): View {
  const name = view.query.get("name");
  return name ? oneQueue(view, name) : allQueues(view);
}

// ------------------------------------------------------------------ all queues

/** The errors for a name that no queue can have, or whose queue the token may not read. */
const noQueueCodes = new Set(["bad_request", "cross_shard", "not_found", "forbidden"]);

/** The search reports `NAME/failed` as `NAME`. If that is no queue for this tab, the line has the longer name. */
async function queueLines(found: string, signal: AbortSignal): Promise<LiveRow[]> {
  for (const name of [found, failedQueue(found)]) {
    try {
      const { texts } = await queueCounts(name, signal);
      if (name !== found && Object.values(texts).every((text) => text === countText(0))) break;
      const numbers = stages.map((show) =>
        countLink(texts[show], { href: viewAddress("queues", { name, show }), show, name }),
      );
      return [[found, nameLink(viewAddress("queues", { name }), name), ...numbers]];
    } catch (error) {
      if (!noQueueCodes.has(codeOf(error))) throw error;
    }
  }
  return [];
}

function allQueues({ query, signal }: OpenView): View {
  const begin = query.get("begin") ?? "";
  const read = async (start: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const search = { prefixes: await readableBelow(begin), start, namesMax: pageLines };
    const found = await searchQueues((selection) => keysFrom(selection, visible), search);
    const lines = await Promise.all(found.names.map((name) => queueLines(name, visible)));
    const skipped = found.skipped.map(keyText).join(", ");
    const remark = `Large folders were not searched to the end: ${skipped}. Enter one above to search it.`;
    return {
      lines: lines.flat(),
      cursor: found.start,
      remark: skipped === "" ? undefined : remark,
    };
  };
  const columns = ["Queue", ...Object.values(jobStages)];
  const empty = "There are no queues here. A queue exists as long as it has jobs.";
  return {
    title: "Queues",
    body: [
      h(
        "div.tools",
        searchField("Go to a queue", "", (name) => go("queues", { name })),
        searchField("Only queues that begin with", begin, (text) => go("queues", { begin: text })),
      ),
      new LiveParts(signal).table({ label: "Queues", columns, empty, read }),
    ],
  };
}

// ------------------------------------------------------------------ one queue

const timeColumns = { due: "Due", later: "Due", taken: "Lease ends", failed: "Failed" };

function oneQueue({ query, signal }: OpenView, name: string): View {
  const stage = choiceIn(jobStages, query.get("show"));
  const [bar, showCount] = choiceBar(jobStages, stage, (show) =>
    viewAddress("queues", { name, show }),
  );
  const [parts, values] = [new LiveParts(signal), new PreviewReader(signal)];
  // A failed job does not keep the number of its tries.
  const hasTries = stage !== "failed";

  const buttons = (job: ListedJob): HTMLElement => {
    const subject = `job ${job.id}`;
    const retry = async () => (await retryJob(name, job, signal)) && `Job ${job.id} is due again.`;
    const remove = async () => {
      const text = job.isTaken
        ? "Its taker may still work on it, but cannot give it back."
        : "It will not be done. This cannot be undone.";
      if (!(await confirmed({ title: `Delete ${subject}?`, text, action: "Delete" }))) return null;
      return (await deleteJob(job, signal)) && `Deleted ${subject}.`;
    };
    return h(
      "span",
      // A program that takes failed jobs may add this one again too.
      stage === "failed" && !job.isTaken && parts.button("Retry", subject, retry),
      parts.button("Delete…", subject, remove),
    );
  };

  const read = async (start: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const { texts, timeMs } = await queueCounts(name, visible);
    for (const each of stages) showCount(each, texts[each]);
    const page = await jobsPage(name, { stage, timeMs, start }, visible);
    const isWritable = await tabMayWrite(`${name}/`);
    const lines = page.jobs.map((job): LiveRow => {
      const key = jobValueKey(job.queue, job.id);
      return [
        `${job.token} ${job.isTaken}`,
        nameLink(viewAddress("key", { name: key }), job.id),
        () => values.cell(key),
        stage === "failed" && job.isTaken ? "taken" : relativeText(job.inMs),
        ...(hasTries ? [countText(job.attempt)] : []),
        () => isWritable && buttons(job),
      ];
    });
    const isPartial = stage === "taken" && page.start !== undefined && lines.length < pageLines;
    const remark = `This page covers ${countText(jobsReadMax)} jobs that are not due. Jobs with a longer lease are on later pages.`;
    return { lines, cursor: page.start, remark: isPartial ? remark : undefined };
  };

  const columns = ["Job", "Value", timeColumns[stage], ...(hasTries ? ["Tries"] : []), ""];
  const empty =
    stage === "failed"
      ? "No failed job is kept here."
      : `No job is ${stage === "later" ? "due later" : stage}.`;
  return {
    title: name,
    heading: trail([["Queues", viewAddress("queues")]], name),
    body: [bar, parts.said, parts.table({ label: "Jobs", columns, empty, read })],
  };
}
