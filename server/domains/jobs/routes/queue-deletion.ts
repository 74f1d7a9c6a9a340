/** Deletes a queue with its failed jobs. Each request is one transaction, and names the key after which the next one continues. */

import * as v from "valibot";
import { progressPrefix, progressType } from "../../../../client/wire/job-progress.ts";
import { writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import {
  duePrefix,
  failedQueue,
  jobOfKey,
  jobOfValueKey,
  jobValueKey,
  receiptPrefix,
  receiptType,
  scheduleLane,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { isJobState } from "../state/job-migration.ts";
import { recordKeyOf, tokenInRecord } from "../state/job-record.ts";
import type { JobReplica } from "../store/job-surroundings.ts";
import { localRows } from "../store/local-rows.ts";
import { operationsMax } from "../../../state/commands/transaction.ts";
import { queueOfGateRow } from "../state/job-gate.ts";
import { badRequest, notApplied, partlyApplied, type Failure } from "../../../store/failure.ts";
import { documented, namedObject, natural, optionalField } from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { reply } from "../../../store/format/reply-forms.ts";
import type { ListRowsOptions } from "../../../store/options.ts";
import { ofQueue } from "../store/fields.ts";
import { pageOfKey } from "../state/step-pages.ts";
import { isAddress, partPrefix, partRangeOf } from "../state/part-addresses.ts";
import { partMigrationKey } from "../state/part-migration.ts";
import { addressOf } from "../../../state/rows/addressed-rows.ts";
import { afterKey } from "../../../state/commands/key-range.ts";
import { local } from "../store/queue-lanes.ts";
import { eraseRecaps } from "../store/recap-erasure.ts";

interface Part {
  readonly prefix: string;
  readonly listing?: Pick<ListRowsOptions, "keysOnly" | "withAddresses" | "reverse">;
  /** The keys to delete for a listed row. A program may have put other keys there. `isJob` says whether a job has a key as its value or its page. */
  readonly keysOf: (row: Row, isJob: (key: string) => boolean) => string[];
}

/** A job may move, but the key of its value does not. So values come first, and the pause and the limits hold until the jobs are gone. */
const partsOf = (name: string): Part[] =>
  [name, failedQueue(name)].flatMap((queue): Part[] => {
    const [values, receipts] = [jobValueKey(queue, ""), receiptPrefix(queue)];
    const isLeftByJob = (key: string): boolean =>
      /^[\w-]{1,64}\.(?:done|result|parent|steps\d{3})$/.test(key.slice(values.length));
    return [
      {
        prefix: values,
        listing: { keysOnly: true, withAddresses: true },
        // The pages of a job go with that job.
        keysOf: ({ key }, isJob) => (isJob(key) !== isLeftByJob(key) ? [key] : []),
      },
      // The end of a job with progress may add a row to the next part (`../state/left-progress.ts`).
      {
        prefix: progressPrefix(queue),
        keysOf: ({ key, contentType }) => (contentType === progressType ? [key] : []),
      },
      {
        prefix: duePrefix(queue),
        // A group releases its next job into the lane that sorts first, so that lane must be deleted last.
        listing: { reverse: true },
        keysOf({ key, value }) {
          const job = jobOfKey(key);
          if (job?.queue === queue)
            return isJobState(value) ? [key, jobValueKey(queue, job.id)] : [];
          return queueOfGateRow(key) === queue ? [key] : [];
        },
      },
      {
        prefix: receipts,
        keysOf: ({ key, contentType }) =>
          contentType === receiptType && !key.includes("/", receipts.length) ? [key] : [],
      },
    ];
  });

/** The tokens of the jobs of the queue that have a record or a hint, by the keys of their values and pages among these rows. */
async function tokensByValueKey(
  replica: JobReplica,
  prefix: string,
  rows: readonly Row[],
): Promise<Map<string, string> | Failure> {
  const named = rows.flatMap(({ key }) => {
    const page = pageOfKey(key);
    const job = page ?? jobOfValueKey(key);
    if (job === null || jobValueKey(job.queue, "") !== prefix) return [];
    const queues = page === null ? [job.queue] : [job.queue, failedQueue(job.queue)];
    return queues.map((queue) => ({ key, recordKey: recordKeyOf(queue, job.id) }));
  });
  // Each read may wait for a slice of the migration, so all keys share one.
  const records = await localRows(
    replica,
    named.map(({ recordKey }) => recordKey),
  );
  if ("ok" in records) return records;
  return new Map(
    named.flatMap(({ key }, at) => (records[at] ? [[key, tokenInRecord(records[at])]] : [])),
  );
}

/** The keys among these rows that only look like parts. Before the end of `part-migration.ts`, their place does not tell. */
async function keysOfUsers(
  replica: JobReplica,
  rows: readonly Row[],
): Promise<Set<string> | Failure> {
  const addresses = rows.filter(({ key }) => isAddress(key));
  const [first, last] = [addresses[0], addresses.at(-1)];
  if (first === undefined || last === undefined) return new Set();
  const position = await replica.get(partMigrationKey, local);
  if (!position.ok) return position;
  if (position.row?.value.length !== 0) return new Set();
  const hidden = partRangeOf({ start: first.key, end: afterKey(last.key) });
  const asked = { prefix: partPrefix, ...hidden, keysOnly: true, limit: 2 * operationsMax };
  const parts = await replica.list({ ...asked, ...local });
  if (!parts.ok) return parts;
  const keys = new Set(addresses.map(({ key }) => key));
  for (const { key } of parts.rows) keys.delete(addressOf(key));
  return keys;
}

/** Maximum number of entries with which one request erases recaps. */
const erasuresMax = 8;

const foreignPlace = badRequest(
  "`after` is no key of this queue; use the `after` of the last response",
  "after",
);

export const deleteQueue = operation({
  id: "deleteQueue",
  summary:
    "Deletes the jobs, failed jobs, schedules, results, steps, records and settings of a queue",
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
      deleted: documented(natural, "The number of jobs and schedules in this part."),
      schedules: optionalField(natural, "The number of schedules in `deleted`, if there are any."),
      revision: natural,
    }),
  ),
  async run({ store }, { queue, after }, { once, node }) {
    const parts = partsOf(queue);
    const first = parts.findIndex(({ prefix }) => after?.startsWith(prefix) ?? true);
    if (first < 0 || after?.includes("\0")) return foreignPlace;
    const keys: string[] = [];
    const ofSchedules = new Set<string>();
    let [next, listedAt]: [string | undefined, number] = [undefined, 0];
    for (const { prefix, listing, keysOf } of parts.slice(first)) {
      // A state needs two operations, and only its value tells that it is one.
      const limit = Math.floor((operationsMax - keys.length) / (listing?.keysOnly ? 1 : 2));
      if (limit === 0) next ??= prefix;
      if (next !== undefined) break;
      const place = { prefix, after: after !== prefix && after?.startsWith(prefix) ? after : null };
      const page = await store.list({ ...place, ...listing, earlyEnd: "anywhere", limit });
      if (!page.ok) return notApplied(page);
      const values = await tokensByValueKey(node.replica, prefix, page.rows);
      if ("ok" in values) return notApplied(values);
      for (const [key, token] of values) if (token.startsWith(scheduleLane)) ofSchedules.add(key);
      const own = listing?.withAddresses ? await keysOfUsers(node.replica, page.rows) : new Set();
      if ("ok" in own) return notApplied(own);
      const ofQueues = page.rows.filter(({ key }) => !own.has(key));
      keys.push(...ofQueues.flatMap((row) => keysOf(row, (key) => values.has(key))));
      [next, listedAt] = [page.more ? (page.last ?? undefined) : undefined, page.revision];
    }
    const then = [...new Set(keys)].map((key) => ({ op: "delete", key }) as const);
    // This operation never runs, but it needs the right to write even if the queue is empty.
    const otherwise = [{ op: "delete", key: duePrefix(queue) }] as const;
    const done = await store.transact({ op: "transaction", conditions: [], then, otherwise }, once);
    if (!done.ok) return done;
    const { revision, results } = done;
    // A retry gets the result of its first try, which has deleted other keys than these.
    if (revision <= listedAt) return { ok: true, more: true, after, deleted: 0, revision };
    // The value of a job that is stored as keys is named twice: in its own part, and with its state.
    const deleted = then.filter(({ key }, at) => {
      const result = results[at];
      return jobOfValueKey(key) !== null && result?.op === "delete" && result.deleted > 0;
    });
    const schedules = deleted.filter(({ key }) => ofSchedules.has(key)).length || undefined;
    const counts = { deleted: deleted.length, schedules };
    if (next === undefined) {
      const erased = await eraseRecaps({ store, node, queue }, { entriesMax: erasuresMax });
      if (!erased.ok)
        return partlyApplied(erased, "records of the queue may remain; delete it again");
      if (erased.more) next = parts.at(-1)?.prefix;
    }
    return { ok: true, more: next !== undefined, after: next, ...counts, revision };
  },
});

export const deleteQueueCommand = ownCommand({
  name: "job delete",
  help: "Delete the queue with all its jobs, schedules, results, records and settings",
  fields: ofQueue,
  words: ["queue"],
  isWrite: true,
  async run(store, { queue }, signal) {
    let [deleted, schedules] = [0, 0];
    for (let after: string | undefined; ;) {
      const done = await sendOperation(store, deleteQueue, { queue, after }, { signal });
      if (!done.ok)
        return after === undefined ? done : partlyApplied(done, "a part of the queue was deleted");
      const { more, revision } = done.answer;
      deleted += done.answer.deleted;
      schedules += done.answer.schedules ?? 0;
      ({ after } = done.answer);
      if (more) continue;
      const jobs = deleted - schedules;
      const others = schedules === 0 ? "" : ` and ${counted(schedules, "schedule", "schedules")}`;
      const text = `deleted ${counted(jobs, "job", "jobs")}${others}, revision ${revision}`;
      return reply(text, { deleted, jobs, schedules, revision });
    }
  },
});
