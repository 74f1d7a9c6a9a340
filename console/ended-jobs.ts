/** The finished or cancelled jobs of a queue, as their records tell them. */

import { tabMayWrite } from "./access.ts";
import type { QueryParameters } from "./api.ts";
import { h, labelled, textField, type LiveRow } from "./dom.ts";
import { bytesText, countText, instantText, keyText, momentText } from "./format.ts";
import { errorLines, heldText, idCell, rerunButton, valueCell } from "./job-parts.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, pageLines, type TablePage } from "./paged-table.ts";
import {
  errorsMax,
  recordsPage,
  type EndedState,
  type JobRecord,
  type QueueStatus,
} from "./queue-jobs.ts";
import { valueStart } from "./value.ts";
import { go } from "./view.ts";

/** Records have no index, so a response may be empty. One page asks at most this many times. */
const requestsMax = 10;

/** The filter in an address. */
export const recordFilterIn = (query: URLSearchParams): QueryParameters =>
  Object.fromEntries(["id", "group", "since", "until"].map((name) => [name, query.get(name)]));

export function recordsText({ records }: QueueStatus): string {
  const { all = false, bytes = 0, bytesMax, oldestAtMs } = records ?? {};
  return [
    bytes > 0 && `The records take ${bytesText(bytes)} of at most ${bytesText(bytesMax ?? 0)}.`,
    oldestAtMs !== undefined && `The oldest is from ${momentText(oldestAtMs)}.`,
    bytesMax === 0
      ? "This queue keeps no records."
      : !all && "A plain job that succeeds at once leaves no record.",
  ]
    .filter(Boolean)
    .join(" ");
}

/** The field shows the browser's time zone. An address has UTC, so that it can be shared. */
function timeField(label: string, given: string | null): HTMLInputElement {
  const field = textField(label, { type: "datetime-local", step: 1 });
  const date = new Date(given ?? NaN);
  const localMs = date.getTime() - date.getTimezoneOffset() * 60_000;
  field.valueAsNumber = localMs - (localMs % 1_000);
  return field;
}

function filterForm({ query }: OpenView, name: string, show: EndedState): HTMLElement {
  const [id, group, since, until] = [
    textField("Id", { value: query.get("id") ?? "" }),
    textField("Group", { value: query.get("group") ?? "" }),
    timeField("Ended from", query.get("since")),
    timeField("Ended before", query.get("until")),
  ];
  const submit = (event: Event): void => {
    event.preventDefault();
    const [from, before] = [since, until].map(({ value }) => value && new Date(value).toJSON());
    go("queues", { name, show, id: id.value, group: group.value, since: from, until: before });
  };
  const fields = [id, group, since, until].map(labelled);
  return h("form.tools.filter", { submit }, ...fields, h("button", "Filter"));
}

const recordCell = (job: JobRecord): HTMLElement =>
  h(
    "div.job",
    job.valueOmitted ? h("div.cut.quiet", "(too large for the record)") : valueCell(job),
    job.result && h("div.cut.quiet", `result ${valueStart(job.result).text}`),
    job.group !== undefined && h("div.cut.quiet", `group ${keyText(job.group)}`),
    job.state === "cancelled" && errorLines(job),
  );

const failedRunsText = ({ errors = [] }: JobRecord): string =>
  countText(errors.length) + (errors.length === errorsMax ? " or more" : "");

export function endedJobs(view: OpenView, queue: string, state: EndedState): HTMLElement {
  const filter = recordFilterIn(view.query);
  const read = async (from: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const mayRerun = await tabMayWrite(`${queue}/`);
    const lineOf = (job: JobRecord): LiveRow => [
      `${job.uniqueId ?? job.id} ${job.revision}`,
      idCell(queue, { ...job, end: job.revision }),
      recordCell(job),
      instantText(job.endedAtMs),
      failedRunsText(job),
      () => mayRerun && h("span", rerunButton(view, queue, job)),
    ];
    const lines: LiveRow[] = [];
    for (let [after, requests] = [from, 1]; ; requests++) {
      const limit = String(pageLines - lines.length);
      const page = await recordsPage(queue, { ...filter, state, limit, after }, signal);
      if (page === null) return { lines, remark: heldText };
      lines.push(...page.jobs.map(lineOf));
      after = page.next ?? undefined;
      if (after === undefined || lines.length === pageLines) return { lines, cursor: after };
      if (requests === requestsMax)
        return { lines, cursor: after, remark: "The search continues on the next page." };
    }
  };
  const columns = ["Job", "Value", "Ended", "Failed runs", ""];
  const isFiltered = Object.values(filter).some(Boolean);
  const empty = isFiltered ? `No ${state} job matches.` : `No ${state} job has a record here.`;
  const table = pagedTable(view, { label: "Jobs", columns, empty, read, isCostly: true });
  return h("div", filterForm(view, queue, state), table);
}
