/** Deletes the keys of a folder, and at most as many as the user has confirmed. */

import { change, codeOf, RequestError, withQuery } from "./api.ts";
import { amountText, countText, keyText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { countAnswer } from "./listing.ts";
import { tell } from "./open-view.ts";
import { confirmed, note } from "./view.ts";

/** Maximum keys that one request deletes. */
const deletedMax = 10_000;

export interface FolderDeletion {
  /** Such as `5 keys`. */
  readonly deleted: string;
  /** The keys and jobs in the folder afterwards. Null if it is empty. */
  readonly left: string | null;
}

interface FolderContent {
  /** Each job counts once. */
  readonly count: number;
  readonly hasJobs: boolean;
  readonly revisions?: number[];
}

/** A node of 1.4.0 rejects the parameter `jobs`, and has its jobs as keys. */
async function contentOf(folder: string, signal: AbortSignal): Promise<FolderContent> {
  const [keys, all] = await Promise.all([
    countAnswer(folder, signal),
    countAnswer(folder, signal, { jobs: "true" }).catch((error: unknown) => {
      if (codeOf(error) !== "bad_request") throw error;
      return null;
    }),
  ]);
  return { ...(all ?? keys), hasJobs: all !== null && all.count > keys.count };
}

const contentText = ({ count, hasJobs }: FolderContent): string =>
  hasJobs
    ? `${countText(count)} ${count === 1 ? "job" : "keys and jobs"}`
    : amountText(count, "key");

/** `folder` ends with a slash. Resolves to null if the user has cancelled. */
export async function deleteFolder(
  folder: string,
  signal: AbortSignal,
): Promise<FolderDeletion | null> {
  const content = await confirmedContent(folder, signal);
  if (content === null) return null;
  const { count: keysMax, revisions } = content;
  let deleted = 0;
  const deletedText = (): string => contentText({ ...content, count: deleted });
  try {
    // A request deletes on one shard only.
    for (const shard of revisions?.map((_, at) => `/shards/${at}`) ?? [""]) {
      while (deleted < keysMax) {
        const limit = Math.min(deletedMax, keysMax - deleted);
        const path = withQuery(dataPath(`${shard}/v1/kv`), { prefix: folder, limit: `${limit}` });
        const done = await change<{ deleted: number }>(path, { method: "DELETE", signal });
        deleted += done.deleted;
        if (done.deleted < limit) break;
        tell(note("info", `Deleted ${deletedText()} so far.`));
      }
    }
    const left = await contentOf(folder, signal);
    return { deleted: deletedText(), left: left.count === 0 ? null : contentText(left) };
  } catch (error) {
    if (deleted === 0) throw error;
    const reason = error instanceof RequestError ? error.message : "the view was left";
    throw new Error(`deleted ${deletedText()}, and then stopped: ${reason}`, {
      cause: error,
    });
  }
}

/** Asks again if the number of keys changes during the question. The third question names no number, because the number of a busy folder keeps changing. */
async function confirmedContent(
  folder: string,
  signal: AbortSignal,
): Promise<FolderContent | null> {
  let content = await contentOf(folder, signal);
  const scope = (): string => {
    const jobs = content.hasJobs ? ", and so are the jobs and schedules of the queues there" : "";
    return `All keys that begin with ${keyText(folder)} are deleted${jobs}. This cannot be undone.`;
  };
  for (const isFirst of [true, false]) {
    const action = `Delete ${contentText(content)}`;
    const question = isFirst
      ? { text: scope(), word: keyText(folder) }
      : { text: `The number of keys has changed, so nothing was deleted. ${scope()}` };
    if (!(await confirmed({ title: `${action}?`, action, ...question }))) return null;
    const asked = content;
    content = await contentOf(folder, signal);
    if (contentText(content) === contentText(asked)) return content;
  }
  const text = `The number of keys keeps changing, and is ${countText(content.count)} now. ${scope()}`;
  const action = "Delete all keys";
  return (await confirmed({ title: `${action}?`, text, action }))
    ? { ...content, count: Infinity }
    : null;
}
