/**
 * Finds a job by its id.
 *
 *   1. The index of this node tells the token of the job, in its queue and in the queue of failed jobs.
 *   2. One linearizable read gets all rows that the job may have. If it has a value but no state, the hint was old or missing.
 *   3. Then 1 follows again. If the hint stays the same, the job is from before the index, and a scan finds its token.
 *
 * The index checks no rights, and a refusal names its key. So the right on a queue is checked before its index is read.
 * Most jobs are in their queue, so only their two rows are read first. The proof that a key is missing reads further pages.
 */

import {
  dueKey,
  duePrefix,
  failedQueue,
  jobDoneKey,
  jobResultKey,
  jobValueKey,
  partsOfToken,
  tokenOfDueKey,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { recordKeyOf, tokenInRecord } from "../state/job-record.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { Interruption } from "./interruption.ts";
import type { Waiting } from "./job-search.ts";
import { jobStateIn, keptMsOf } from "../state/job-state.ts";
import { pendingMsIn } from "../../../../client/wire/pending-result.ts";
import { localRows } from "./local-rows.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";
import { QueueListeners } from "../state/queue-news.ts";

/** The rows of a job at one revision. */
export type StoredJob =
  | {
      readonly place: "queue" | "failed";
      readonly token: string;
      readonly state: Row;
      readonly value: Row;
    }
  | { readonly place: "done"; readonly state: Row; readonly result: Row | null };

export type FoundJob = Result<{ readonly job: StoredJob | null; readonly revision: number }>;

/** The token of a job in its queue, and in the queue of failed jobs. Empty if it is unknown. */
type Hints = readonly [string, string];

const scanPageRows = 10_000;

/** `id` is the id in the keys. */
export async function findJob(access: QueueAccess, id: string): Promise<FoundJob> {
  const early =
    (await refusalOf(access.store, access.queue)) ??
    (await findInQueue(access, id)) ??
    (await refusalOf(access.store, failedQueue(access.queue)));
  if (early !== null) return early;
  /** The hints of the last try, as text. */
  let tried: string | null = null;
  for (;;) {
    const hints = await eachQueue(access, (queue) => hintFor(access, queue, id));
    if ("ok" in hints) return hints;
    const needsScan = hints.join() === tried;
    const tokens = needsScan
      ? await eachQueue(access, (queue) => scanFor(access, queue, id))
      : hints;
    if ("ok" in tokens) return tokens;
    const found = await readJob(access, id, tokens);
    if (!found.ok || found.lacksStateIn === undefined) return found;
    // A value without a state is no job. But if the job has moved behind the scan, its hint has changed too.
    if (needsScan && tokens[found.lacksStateIn] === "") {
      const later = await eachQueue(access, (queue) => hintFor(access, queue, id));
      if ("ok" in later) return later;
      if (later.join() === tried) return found;
    }
    tried = hints.join();
  }
}

/** Null if the token may read all jobs of the queue. The reads that follow report any other failure. */
async function refusalOf(store: QueueAccess["store"], queue: string): Promise<Failure | null> {
  const read = await localRows(store, [duePrefix(queue), jobValueKey(queue, "")]);
  return "ok" in read && read.code === "forbidden" ? read : null;
}

/** Null if the index does not lead to the job. */
async function findInQueue(access: QueueAccess, id: string): Promise<FoundJob | null> {
  const { store, queue } = access;
  const token = await hintFor(access, queue, id);
  if (typeof token !== "string") return token;
  const read =
    token === "" ? null : await rowsOf(store, [dueKey(queue, token), jobValueKey(queue, id)]);
  if (read === null || !read.ok) return read;
  const [state, value] = read.rows;
  if (!state || !value) return null;
  return { ok: true, job: { place: "queue", token, state, value }, revision: read.revision };
}

/** A linearizable read of one instant. */
async function rowsOf(
  store: QueueAccess["store"],
  keys: readonly string[],
): Promise<Result<{ readonly rows: (Row | null)[]; readonly revision: number }>> {
  const then = keys.map((key) => ({ op: "get", key }) as const);
  const read = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
  if (!read.ok) return read;
  const rows = read.results.map((result) => (result.op === "get" ? result.row : null));
  return { ok: true, rows, revision: read.revision };
}

async function eachQueue(
  { queue }: QueueAccess,
  find: (queue: string) => Promise<string | Failure>,
): Promise<Hints | Failure> {
  const [own, failed] = await Promise.all([find(queue), find(failedQueue(queue))]);
  if (typeof own !== "string") return own;
  return typeof failed === "string" ? [own, failed] : failed;
}

async function hintFor(
  { node }: QueueAccess,
  queue: string,
  id: string,
): Promise<string | Failure> {
  const found = await node.replica.get(recordKeyOf(queue, id), local);
  if (!found.ok) return found;
  return found.row === null ? "" : tokenInRecord(found.row);
}

async function scanFor(
  { store }: QueueAccess,
  queue: string,
  id: string,
): Promise<string | Failure> {
  const value = await store.get(jobValueKey(queue, id), local);
  if (!value.ok) return value;
  const page = { prefix: duePrefix(queue), limit: scanPageRows, keysOnly: true, ...local };
  for (let after: string | null = null, more = value.row !== null; more;) {
    const listed = await store.list({ ...page, after });
    if (!listed.ok) return listed;
    const tokens = listed.rows.map(({ key }) => tokenOfDueKey(queue, key));
    const token = tokens.find((each) => each.endsWith(id) && partsOfToken(each)?.id === id);
    if (token !== undefined) return token;
    ({ last: after, more } = listed);
  }
  return "";
}

/** `lacksStateIn` is the position of the hint whose queue has the value of the job, but no state with this token. */
async function readJob(
  { store, queue }: QueueAccess,
  id: string,
  [token, failedToken]: Hints,
): Promise<FoundJob & { readonly lacksStateIn?: 0 | 1 | undefined }> {
  const failed = failedQueue(queue);
  const keys = [
    ...[dueKey(queue, token), jobValueKey(queue, id)],
    ...[dueKey(failed, failedToken), jobValueKey(failed, id)],
    ...[jobDoneKey(queue, id), jobResultKey(queue, id)],
  ];
  const read = await rowsOf(store, keys);
  if (!read.ok) return read;
  const [state, value, failedState, failedValue, done, result = null] = read.rows;
  const found = (job: StoredJob | null, lacksStateIn?: 0 | 1) =>
    ({ ok: true, job, lacksStateIn, revision: read.revision }) as const;
  if (value) return state ? found({ place: "queue", token, state, value }) : found(null, 0);
  if (!failedValue) return found(done ? { place: "done", state: done, result } : null);
  if (!failedState) return found(null, 1);
  return found({ place: "failed", token: failedToken, state: failedState, value: failedValue });
}

/** The time for which the result of a finished job may still come. Null unless the result is a placeholder. */
export function pendingForMs(job: StoredJob): number | null {
  const ms = job.place === "done" ? pendingMsIn(job.result?.contentType) : null;
  if (ms === null) return null;
  const ageMs = keptMsOf(jobStateIn(job.state.value)) - (job.state.ttlMs ?? 0);
  return Math.max(0, ms - ageMs);
}

/** Finds the job again when it has left its queue, when its pending result has changed, or when the wait ends. */
export async function awaitJobEnd(
  access: QueueAccess,
  found: FoundJob,
  { waitMs, gone }: Waiting,
): Promise<FoundJob> {
  if (!found.ok || found.job === null) return found;
  const { job } = found;
  const isQueued = job.place === "queue";
  const key = job.place === "done" ? job.result?.key : job.value.key;
  const forMs = isQueued ? waitMs : Math.min(waitMs, pendingForMs(job) ?? 0);
  if (key === undefined || forMs === 0) return found;
  const { store, node, queue } = access;
  const id = key.slice(jobValueKey(queue, "").length, isQueued ? undefined : -".result".length);
  const left = new Interruption(gone);
  const stop = node.replica.listeners
    ?.of(QueueListeners)
    .onLeaving(queue, id, () => left.interrupt());
  try {
    // The job may have left since it was found.
    const value = isQueued ? await store.get(key, local) : null;
    if (value?.ok === false) return value;
    if (value?.row === null) return await findJob(access, id);
    const watch = await store.watch({ key, since: found.revision, forMs, signal: left.signal });
    // Without the history, the client has to ask again.
    if (!watch.ok) return watch.code === "compacted" ? found : watch;
    for await (const batch of watch.batches) {
      const over = batch.find((event) => event.type === "over");
      if (over?.failure) return over.failure;
      if (batch.some(({ type }) => type === "delete" || (type === "put" && !isQueued))) break;
    }
  } finally {
    stop?.();
    left.close();
  }
  return findJob(access, id);
}
