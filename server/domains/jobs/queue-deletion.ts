/** Deletes a queue with its failed jobs. Each request is one transaction, and names the key after which the next one continues. */

import * as v from "valibot";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../api/operations/command.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { duePrefix, failedQueue, jobOfKey, jobValueKey } from "../../state/commands/job-rows.ts";
import { operationsMax } from "../../state/commands/transaction.ts";
import { queueOfGateRow } from "../../state/jobs/job-gate.ts";
import { badRequest, notApplied, partlyApplied } from "../../store/failure.ts";
import { namedObject, natural, optionalField } from "../../store/field.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { ofQueue } from "./fields.ts";

/** A job may move, but the key of its value does not. So values come first, and the pause and the limits hold until the jobs are gone. */
const partsOf = (name: string) =>
  [name, failedQueue(name)].flatMap((queue) => [
    {
      prefix: jobValueKey(queue, ""),
      has: (key: string) =>
        /^[\w-]{1,64}(?:\.(?:done|result|parent|steps\d{3}))?$/.test(
          key.slice(jobValueKey(queue, "").length),
        ),
    },
    {
      prefix: duePrefix(queue),
      has: (key: string) => (jobOfKey(key)?.queue ?? queueOfGateRow(key)) === queue,
    },
  ]);

const foreignPlace = badRequest(
  "`after` is no key of this queue; use the `after` of the last response",
  "after",
);

export const deleteQueue = operation({
  id: "deleteQueue",
  summary: "Deletes the jobs, failed jobs, schedules, results, steps and settings of a queue",
  description:
    "Repeat the request with the `after` of its response while `more` is true. A job that is added meanwhile may remain.",
  route: "POST /v1/jobs/{queue}/delete",
  path: ofQueue,
  body: {
    component: "QueueDeletion",
    fields: { after: optionalField(v.string(), "From the last response.") },
    isOptional: true,
  },
  answer: writtenKind(
    "A part of the queue is deleted.",
    namedObject("DeletedQueuePart", {
      more: v.boolean(),
      after: v.optional(v.string()),
      revision: natural,
    }),
  ),
  async run({ store }, { queue, after }, { once }) {
    const parts = partsOf(queue);
    const first = parts.findIndex(({ prefix }) => after?.startsWith(prefix) ?? true);
    if (first < 0 || after?.includes("\0")) return foreignPlace;
    const keys: string[] = [];
    let [next, listedAt]: [string | undefined, number] = [undefined, 0];
    for (const { prefix, has } of parts.slice(first)) {
      if (keys.length === operationsMax) next ??= prefix;
      if (next !== undefined) break;
      const place = { prefix, after: after?.startsWith(prefix) ? after : null };
      const form = { keysOnly: true, withJobs: true, earlyEnd: "anywhere" } as const;
      const page = await store.list({ ...place, ...form, limit: operationsMax - keys.length });
      if (!page.ok) return notApplied(page);
      keys.push(...page.rows.map(({ key }) => key).filter(has));
      [next, listedAt] = [page.more ? (page.last ?? undefined) : undefined, page.revision];
    }
    const then = keys.map((key) => ({ op: "delete", key }) as const);
    // This operation never runs, but it needs the right to write even if the queue is empty.
    const otherwise = [{ op: "delete", key: duePrefix(queue) }] as const;
    const done = await store.transact({ op: "transaction", conditions: [], then, otherwise }, once);
    if (!done.ok) return done;
    const { revision } = done;
    // A retry gets the result of its first try, which has deleted other keys than these.
    if (revision <= listedAt) return { ok: true, more: true, after, revision };
    return { ok: true, more: next !== undefined, after: next, revision };
  },
});

export const deleteQueueCommand = ownCommand({
  name: "job delete",
  help: "Delete the queue with all its jobs, schedules, results and settings",
  fields: ofQueue,
  words: ["queue"],
  isWrite: true,
  async run(store, { queue }, signal) {
    for (let after: string | undefined; ;) {
      const done = await sendOperation(store, deleteQueue, { queue, after }, { signal });
      if (!done.ok)
        return after === undefined ? done : partlyApplied(done, "a part of the queue was deleted");
      const { more, revision } = done.answer;
      if (!more) return reply(`deleted, revision ${revision}`, { revision });
      ({ after } = done.answer);
    }
  },
});
