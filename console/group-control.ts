/** The pause and the rate limit of job groups: the groups that have one, and the controls of one group. */

import { tabMayWrite } from "./access.ts";
import {
  fact,
  h,
  labelled,
  nameCell,
  nameLink,
  refresh,
  searchField,
  textField,
  type Child,
  type LiveRow,
} from "./dom.ts";
import { countText, keyText, relativeText, typedTimeMs } from "./format.ts";
import { jobGroupsAddress, jobGroupsTable } from "./job-groups.ts";
import { rateText } from "./job-parts.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, type TablePage } from "./paged-table.ts";
import { groupsPage, groupStatus, limitGroup, pauseGroup, type GroupStatus } from "./queue-jobs.ts";
import { confirmed, go, viewAddress } from "./view.ts";

/** Without `group`, it shows all groups of the queue. */
export function groupsSection(view: OpenView, queue: string, group: string | null): HTMLElement {
  const open = (name: string): void => go("queues", { name: queue, show: "groups", group: name });
  return h(
    "div",
    h("div.tools", searchField("Go to a group", "", open)),
    group === null ? groupsTable(view, queue) : oneGroup(view, queue, group),
    h("h2", "Jobs that hold up a group"),
    jobGroupsTable(view, queue, group),
  );
}

const deletedRemark =
  "A deleted group rejects new jobs, and its name is erased. To resume it, enter the name under Go to a group.";

function groupsTable(view: OpenView, queue: string): HTMLElement {
  const read = async (after: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const { groups = [], next } = (await groupsPage(queue, after, signal)) ?? {};
    const lines = groups.map((each): LiveRow => {
      if (each.group === null)
        return [each.hash, nameCell(`Hash ${each.hash}`), h("b.warn", "Deleted"), null];
      const { group, paused, limit } = each;
      return [
        group,
        nameLink(jobGroupsAddress(queue, group), group),
        paused ? h("b.warn", "Paused") : "Not paused",
        limit && rateText(limit),
      ];
    });
    const remark = groups.some(({ group }) => group === null) ? deletedRemark : undefined;
    return { lines, cursor: next ?? undefined, remark };
  };
  const columns = ["Group", "State", "Own limit"];
  return pagedTable(view, { label: "Groups with a pause or a limit", columns, read });
}

function facts(queue: string, status: GroupStatus): Child[] {
  const { group, paused, deleted, limit, groupLimit, waiting, active, limitedForMs } = status;
  const inherited = groupLimit ? `${rateText(groupLimit)}, as for each group` : "none";
  const ended = viewAddress("queues", { name: queue, show: "finished", group });
  return [
    fact("State", paused ? h("b.warn", deleted ? "Deleted" : "Paused") : h("b", "Not paused")),
    fact("Waiting", countText(waiting)),
    fact("Active", countText(active)),
    fact("Limit", limit ? rateText(limit) : inherited),
    limitedForMs > 0 && fact("Next job", relativeText(limitedForMs)),
    fact("Records", h("a", { href: ended }, "Finished jobs")),
  ];
}

function limitForm(view: OpenView, queue: string, group: string): HTMLElement {
  const max = textField("At most this many jobs", { inputmode: "numeric", placeholder: "50" });
  const per = textField("In this time", { placeholder: "1s" });
  const send = async (): Promise<string> => {
    if (!/^[1-9]\d*$/.test(max.value.trim()))
      throw new Error(`under ${max.ariaLabel}, enter a whole number from 1 on`);
    const limit = { max: Number(max.value), perMs: typedTimeMs(per.value.trim(), "In this time") };
    await limitGroup(queue, { group, limit }, view.signal);
    return `Limited group ${keyText(group)} to ${rateText(limit)}.`;
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    void view.act(button, `group ${keyText(group)}`, send);
  };
  const button = h("button", "Set limit");
  return h("form.tools", { submit }, labelled(max), labelled(per), button);
}

function oneGroup(view: OpenView, queue: string, group: string): HTMLElement {
  const subject = `group ${keyText(group)}`;
  let isDeleted = false;
  const pause = view.button("Pause", subject, async () => {
    await pauseGroup(queue, { group, paused: true }, view.signal);
    return `Paused ${subject}. Its running jobs continue.`;
  });
  const resume = view.button("Resume", subject, async () => {
    const text = "This group was deleted, and rejects new jobs. It will accept them again.";
    if (isDeleted && !(await confirmed({ title: `Resume ${subject}?`, text, action: "Resume" })))
      return null;
    await pauseGroup(queue, { group, paused: false }, view.signal);
    return `Resumed ${subject}.`;
  });
  const unlimit = view.button("Remove limit", `of ${subject}`, async () => {
    await limitGroup(queue, { group, limit: null }, view.signal);
    return `Removed the limit of ${subject}.`;
  });
  const factList = h("dl.facts");
  const buttons = h("div.tools", pause, resume, unlimit);
  const controls = h("div", { hidden: true }, buttons, limitForm(view, queue, group));
  view.follow({
    read: (signal) => Promise.all([groupStatus(queue, group, signal), tabMayWrite(`${queue}/`)]),
    show([status, isWritable]) {
      controls.hidden = !isWritable || status === null;
      if (status === null) return;
      refresh(factList, ...facts(queue, status));
      isDeleted = status.deleted;
      [pause.hidden, resume.hidden] = [status.paused, !status.paused];
      unlimit.hidden = status.limit === null;
    },
    isCostly: true,
  });
  return h("div", h("h2", `Group ${keyText(group)}`), factList, controls);
}
