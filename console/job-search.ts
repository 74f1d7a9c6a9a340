/** Links from the views of keys to the jobs that have an id. No index spans the queues, so the search asks one page of queues at a time. */

import { readableBelow } from "./access.ts";
import { codeOf } from "./api.ts";
import { h, replace, type Child } from "./dom.ts";
import { amountText, keyText } from "./format.ts";
import { jobAddress } from "./job-parts.ts";
import type { OpenView } from "./open-view.ts";
import { jobWithId, recordsPage } from "./queue-jobs.ts";
import { noQueueCodes, queuesPage } from "./queue-list.ts";
import { note, viewAddress } from "./view.ts";

/** `unsure`: the queue has more records than one request searches, or the request has failed. */
type Finding = "found" | "none" | "unsure";

async function findingIn(queue: string, id: string, signal: AbortSignal): Promise<Finding> {
  try {
    if ((await jobWithId(queue, id, signal)) !== null) return "found";
    const page = await recordsPage(queue, { id, limit: "1" }, signal);
    return page?.jobs.length ? "found" : page?.next ? "unsure" : "none";
  } catch (error) {
    return noQueueCodes.has(codeOf(error)) ? "none" : "unsure";
  }
}

const commaList = (parts: readonly Child[]): Child[] =>
  parts.flatMap((part) => [", ", part]).slice(1);

/** The queue with the name of `folder` is searched first, also if it is on a later page. */
export function jobsNote(view: OpenView, id: string, folder: string): HTMLElement {
  const { signal } = view;
  const element = h("div.found-jobs");
  const findings = new Map<string, Finding>();
  let cursor: string | undefined;
  let hasSkipped = false;

  const queuesWith = (wanted: Finding): string[] =>
    [...findings].flatMap(([queue, finding]) => (finding === wanted ? [queue] : []));
  const show = (): void => {
    const found = queuesWith("found").map((queue) =>
      h("a", { href: jobAddress(queue, { id }) }, `${keyText(id)} in ${keyText(queue)}`),
    );
    const unsure = queuesWith("unsure").map((name) =>
      h("a", { href: viewAddress("queues", { name, job: id }) }, keyText(name)),
    );
    const subject = `Looked for a job ${keyText(id)} in ${amountText(findings.size, "queue")}.`;
    const hasMore = cursor !== undefined;
    replace(
      element,
      found.length > 0 && note("info", "Jobs with this id: ", ...commaList(found)),
      unsure.length > 0 &&
        h("p.quiet", "The search for a job is incomplete in ", ...commaList(unsure), "."),
      (hasMore || hasSkipped) &&
        h("p.quiet", `${subject} Further queues were not searched. `, hasMore && more),
    );
  };
  const searchPage = async (): Promise<null> => {
    const page = await queuesPage(await readableBelow(""), cursor, signal);
    const own = page.start === undefined || folder === "" ? [] : [folder.slice(0, -1)];
    const queues = [...new Set([...own, ...page.names])].filter((each) => !findings.has(each));
    const found = await Promise.all(queues.map((queue) => findingIn(queue, id, signal)));
    for (const [at, queue] of queues.entries()) findings.set(queue, found[at] ?? "unsure");
    cursor = page.start;
    hasSkipped ||= page.skipped.length > 0;
    show();
    return null;
  };
  const click = (): void => void view.act(more, "the search", searchPage);
  const more = h("button", { click }, "Search more queues");
  // A view of keys is complete without this note, and reports an outage itself.
  if (id !== "") searchPage().catch(() => {});
  return element;
}
