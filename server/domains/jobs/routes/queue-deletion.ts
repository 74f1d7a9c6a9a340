/** Deletes a queue with its failed jobs. Each request is one transaction, and names the key after which the next one continues. */

import * as v from "valibot";
import { progressPrefix, progressType } from "../../../../client/wire/job-progress.ts";
import { writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import {
  duePrefix,
  failedQueue,
  jobOfAddress,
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
import { isPart, partAt, partPrefix, partRangeOf } from "../state/part-addresses.ts";
import { addressOf } from "../../../state/rows/addressed-rows.ts";
import { afterKey } from "../../../state/commands/key-range.ts";
import { queueListKey } from "../state/job-table.ts";
import { recapHeadPrefix } from "../state/sheet-codec.ts";
import { local } from "../store/queue-lanes.ts";
import { eraseRecaps } from "../store/recap-erasure.ts";

interface Part {
  readonly prefix: string;
  readonly listing?: Pick<ListRowsOptions, "keysOnly" | "withAddresses" | "reverse">;
  /** The keys to delete for a listed row. A program may have put other keys there. Default: `keysOfJobs`. */
  readonly keysOf?: (row: Row) => string[];
  /** Whether the keys end in an id of a program, which may look like the folder of another queue. */
  readonly hasOwnIds?: true;
}

/** A job may move, but the key of its value does not. So values come first, and the pause and the limits hold until the jobs are gone. */
const partsOf = (name: string): Part[] =>
  [name, failedQueue(name)].flatMap((queue): Part[] => {
    const [values, receipts] = [jobValueKey(queue, ""), receiptPrefix(queue)];
    return [
      { prefix: values, listing: { keysOnly: true, withAddresses: true } },
      // The end of a job with progress may add a row to the next part (`../state/left-progress.ts`).
      {
        prefix: progressPrefix(queue),
        listing: { withAddresses: true },
        hasOwnIds: true,
        keysOf: ({ key, contentType }) => (contentType === progressType ? [key] : []),
      },
      {
        prefix: duePrefix(queue),
        // A group releases its next job into the lane that sorts first, so that lane must be deleted last.
        listing: { reverse: true },
        keysOf(row) {
          const { key, value } = row;
          const job = jobOfKey(key);
          if (job?.queue === queue)
            return isJobState(value) ? [key, jobValueKey(queue, job.id)] : [];
          return queueOfGateRow(key) === queue && isPart({ get: () => null }, row) ? [key] : [];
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

/** The parts among these addresses, which are in order. Until the end of `part-migration.ts`, a part may be a key. */
async function partsAmong(
  replica: JobReplica,
  addresses: readonly string[],
): Promise<Set<string> | Failure> {
  const [first, last] = [addresses[0], addresses.at(-1)];
  if (first === undefined || last === undefined) return new Set();
  const hidden = partRangeOf({ start: first, end: afterKey(last) });
  const asked = { prefix: partPrefix, ...hidden, keysOnly: true, limit: 2 * operationsMax };
  const listed = await replica.list({ ...asked, ...local });
  if (!listed.ok) return listed;
  const parts = new Set(listed.rows.map(({ key }) => addressOf(key)));
  // One job at a time, because values may be large.
  for (const key of addresses.filter((each) => !parts.has(each))) {
    const stem = key.slice(0, key.lastIndexOf("."));
    const keys = key.endsWith(".result") ? [key, `${stem}.done`, `${stem}.parent`] : [key];
    const rows = await localRows(replica, keys);
    if ("ok" in rows) return rows;
    if (partAt({ get: (each) => rows[keys.indexOf(each)] ?? null }, key) !== null) parts.add(key);
  }
  return parts;
}

/** The keys to delete for a page of `QUEUE/job/`. It may add one: a result that is still a key is no part without the rows before it. */
async function keysOfJobs(
  replica: JobReplica,
  { prefix, rows }: { readonly prefix: string; readonly rows: readonly Row[] },
  ofJobs: ReadonlyMap<string, string>,
): Promise<string[] | Failure> {
  const keys = new Set(rows.map(({ key }) => key));
  const end = rows.findLast(({ key }) => /\.(?:done|parent)$/.test(key))?.key;
  if (end !== undefined) keys.add(end.replace(/\w+$/, "result"));
  const isLeft = (key: string): boolean => `${jobOfAddress(key)?.queue}/job/` === prefix;
  const parts = await partsAmong(replica, [...keys].filter(isLeft).sort());
  if ("ok" in parts) return parts;
  // The pages of a job go with that job.
  return [...keys].filter((key) =>
    isLeft(key) ? parts.has(key) && !ofJobs.has(key) : ofJobs.has(key),
  );
}

/** `q/progress/a/progress/b` is of the queue `q/progress/a` if that has jobs or records, and else of the job `a/progress/b` of `q`. */
async function withoutInnerQueues(
  replica: JobReplica,
  prefix: string,
  keys: readonly string[],
): Promise<string[] | Failure> {
  const innerQueues = (key: string): string[] =>
    Array.from(key.matchAll(/(?=\/progress\/)/g), ({ index }) => key.slice(0, index)).filter(
      (queue) => queue.length >= prefix.length,
    );
  const queues = [...new Set(keys.flatMap(innerQueues))];
  const signs = queues.flatMap((queue) => [queueListKey(queue), recapHeadPrefix + queue]);
  const rows = await localRows(replica, signs);
  if ("ok" in rows) return rows;
  const existing = new Set(queues.filter((_, at) => rows[2 * at] ?? rows[2 * at + 1]));
  return keys.filter((key) => !innerQueues(key).some((queue) => existing.has(queue)));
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
    for (const { prefix, listing, keysOf, hasOwnIds } of parts.slice(first)) {
      // A state needs two operations, and only its value tells that it is one.
      const room = operationsMax - keys.length;
      const limit = keysOf === undefined ? room - 1 : Math.floor(room / 2);
      if (limit <= 0) next ??= prefix;
      if (next !== undefined) break;
      const place = { prefix, after: after !== prefix && after?.startsWith(prefix) ? after : null };
      const page = await store.list({ ...place, ...listing, earlyEnd: "anywhere", limit });
      if (!page.ok) return notApplied(page);
      const values = await tokensByValueKey(node.replica, prefix, page.rows);
      if ("ok" in values) return notApplied(values);
      for (const [key, token] of values) if (token.startsWith(scheduleLane)) ofSchedules.add(key);
      const found = keysOf
        ? page.rows.flatMap(keysOf)
        : await keysOfJobs(node.replica, { prefix, rows: page.rows }, values);
      if ("ok" in found) return notApplied(found);
      const own = hasOwnIds ? await withoutInnerQueues(node.replica, prefix, found) : found;
      if ("ok" in own) return notApplied(own);
      keys.push(...own);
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
