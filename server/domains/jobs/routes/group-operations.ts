/** Requests that read or delete the groups of a queue. `control-operations.ts` pauses and limits them. */

import * as v from "valibot";
import { jsonKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { lengthField } from "../../../api/operations/common-fields.ts";
import type { HttpOperation } from "../../../api/operations/operation.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { partlyApplied } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { reply } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import { renderTime } from "../../../store/format/time-text.ts";
import { nextCursor, ofQueue } from "../store/fields.ts";
import { groupStatus, listedGroup, listGroups, statusOfGroup } from "../store/group-control.ts";
import { deleteGroupPart } from "../store/group-deletion.ts";
import { jobGroupField } from "../store/job-fields.ts";
import { accessTo } from "../store/queue-access.ts";
import { factsReply, limitText } from "./job-text.ts";

const ofGroup = { group: jobGroupField };

const getGroup = operation({
  id: "getJobGroup",
  summary: "Shows the pause, the rate limit and the backlog of a group",
  route: "GET /v1/jobs/{queue}/group",
  path: ofQueue,
  query: ofGroup,
  answer: jsonKind(
    "The status. A group needs no setup, so every name has one.",
    namedObject("JobGroupStatus", groupStatus.entries),
  ),
  run: (_, { queue, group }, call) => statusOfGroup(accessTo(queue, call), group),
  command: {
    name: "job group",
    help: "Show the pause, the rate limit and the backlog of a group",
    words: ["queue", "group"],
    reply(status) {
      const { waiting, active, paused, deleted, limitedForMs } = status;
      const limit = status.limit ?? status.groupLimit;
      const facts = {
        waiting: String(waiting),
        active: String(active),
        paused: deleted ? "yes, and deleted" : paused ? "yes" : "no",
        hash: status.hash ?? "",
        limit: limit === undefined ? "none" : limitText(limit),
        next: limitedForMs === 0 ? "" : `in ${renderTime(limitedForMs)}`,
      };
      return factsReply(facts, status);
    },
  },
});

const groupsMax = 1_000;

const getGroups = operation({
  id: "listJobGroups",
  summary: "Lists the groups that are paused, or have a rate limit of their own",
  description:
    "The order is arbitrary. A deleted group is paused, and has only the `hash` that its status shows. A page may be short or empty although another one follows.",
  route: "GET /v1/jobs/{queue}/groups",
  path: ofQueue,
  query: {
    limit: documented(v.optional(lengthField(groupsMax), 100), "Maximum number of groups."),
    after: optionalField(jobGroupField, "`next` of the page before."),
  },
  answer: jsonKind(
    "One page.",
    namedObject("ListedJobGroups", { groups: v.array(listedGroup), next: nextCursor }),
  ),
  run: (_, { queue, ...page }, call) => listGroups(accessTo(queue, call), page),
});

const groupsCommand = ownCommand({
  name: "job groups",
  help: "List the groups that are paused, or have a rate limit of their own",
  fields: ofQueue,
  words: ["queue"],
  isWrite: false,
  async run(store, { queue }, signal) {
    const groups: ValueOf<typeof listedGroup>[] = [];
    for (let after: string | undefined; ;) {
      const page = { queue, after, limit: groupsMax };
      const listed = await sendOperation(store, getGroups, page, { signal });
      if (!listed.ok) return listed;
      groups.push(...listed.answer.groups);
      if (listed.answer.next === null) break;
      after = listed.answer.next;
    }
    const rows = groups.map(({ group, hash, paused, limit }) => [
      group === null ? `(hash ${hash})` : renderKey(group),
      group === null ? "deleted" : paused ? "paused" : "",
      limit === null ? "" : limitText(limit),
    ]);
    const text = rows.map((row) => row.filter(Boolean).join("  ")).join("\n");
    const table = () => ({ header: ["group", "paused", "limit"], rows });
    const remark = `(${counted(groups.length, "group", "groups")})`;
    return text === ""
      ? reply(null, { groups }, { remark })
      : reply(text, { groups }, { remark, table });
  },
});

const deleteGroup = operation({
  id: "deleteJobGroup",
  summary: "Cancels all jobs of a group, and erases their ids, results, progress and records",
  description:
    "Repeat the request with the `after` of its response while `more` is true. The group takes no new job until it is resumed.",
  route: "DELETE /v1/jobs/{queue}/group",
  path: ofQueue,
  query: { ...ofGroup, after: optionalField(v.string(), "From the last response.") },
  answer: writtenKind(
    "A part of the group is deleted.",
    namedObject("DeletedJobGroupPart", {
      more: v.boolean(),
      after: v.optional(v.string()),
      cancelled: documented(natural, "The number of jobs in this part, without their children."),
      revision: natural,
    }),
  ),
  run: (_, { queue, ...asked }, call) => deleteGroupPart(accessTo(queue, call), asked, call.once),
});

const deleteGroupCommand = ownCommand({
  name: "job delete-group",
  help: "Cancel and erase all jobs of a group, and reject new ones until it is resumed",
  fields: { ...ofQueue, ...ofGroup },
  words: ["queue", "group"],
  isWrite: true,
  async run(store, { queue, group }, signal) {
    let cancelled = 0;
    for (let after: string | undefined; ;) {
      const done = await sendOperation(store, deleteGroup, { queue, group, after }, { signal });
      if (!done.ok)
        return after === undefined ? done : partlyApplied(done, "a part of the group was deleted");
      const { more, revision } = done.answer;
      cancelled += done.answer.cancelled;
      ({ after } = done.answer);
      if (more) continue;
      const text = `deleted the group and ${counted(cancelled, "job", "jobs")}, revision ${revision}`;
      return reply(text, { cancelled, revision });
    }
  },
});

export const groupOperations: readonly HttpOperation[] = [getGroup, getGroups, deleteGroup];
export const groupCommands = [groupsCommand, deleteGroupCommand];
