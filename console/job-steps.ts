/** The steps of one job, and what it waits for. */

import { summariesOf } from "../client/wire/step-records.ts";
import { codeOf } from "./api.ts";
import { h, type LiveRow } from "./dom.ts";
import { keyText, momentText } from "./format.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, pageLines, type TablePage } from "./paged-table.ts";
import { stepsOfJob } from "./queue-jobs.ts";
import { valueStart } from "./value.ts";
import { trail, viewAddress, type View } from "./view.ts";

export function jobStepsView(view: OpenView, queue: string, id: string): View {
  const read = async (cursor: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const found = await stepsOfJob(queue, id, visible).catch((error: unknown) => {
      if (codeOf(error) !== "not_found") throw error;
      return null;
    });
    if (found === null) return { lines: [], remark: "This job has ended, or was never added." };
    const steps = summariesOf(found.records, found.wallMs, momentText).toReversed();
    const [start, end] = [Number(cursor ?? 0), Number(cursor ?? 0) + pageLines];
    const lines = steps
      .slice(start, end)
      .map(({ kind, name, state, storedMs, value }): LiveRow => [
        `${kind} ${name}`,
        h("span.name", keyText(name)),
        kind,
        state,
        storedMs === undefined ? "" : momentText(storedMs),
        value === undefined ? "" : h("div.cut", valueStart({ value }).text),
      ]);
    return { lines, cursor: end < steps.length ? String(end) : undefined };
  };
  const columns = ["Name", "Kind", "State", "Since", "Value"];
  const empty = "This job has no steps.";
  return {
    title: id,
    heading: trail(
      [
        ["Queues", viewAddress("queues")],
        [queue, viewAddress("queues", { name: queue })],
      ],
      id,
    ),
    body: [
      pagedTable(view, { label: "Steps", columns, empty, read }),
      h(
        "p.quiet",
        "The newest step comes first. A step appears when it is stored, and not while it runs.",
      ),
    ],
  };
}
