/** Deletes the keys of a folder, and at most as many as the user has confirmed. */

import { change, RequestError, withQuery } from "./api.ts";
import { amountText, countText, keyText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { countAnswer, countBelow } from "./listing.ts";
import { tell } from "./open-view.ts";
import { confirmed, note } from "./view.ts";

/** Maximum keys that one request deletes. */
const deletedMax = 10_000;

export interface FolderDeletion {
  readonly deleted: number;
  /** The keys in the folder afterwards. */
  readonly left: number;
}

/** `folder` ends with a slash. Resolves to null if the user has cancelled. */
export async function deleteFolder(
  folder: string,
  signal: AbortSignal,
): Promise<FolderDeletion | null> {
  const { count, revisions } = await countAnswer(folder, signal);
  const keysMax = await confirmedCount(folder, count, signal);
  if (keysMax === null) return null;
  let deleted = 0;
  try {
    // A request deletes on one shard only.
    for (const shard of revisions?.map((_, at) => `/shards/${at}`) ?? [""]) {
      while (deleted < keysMax) {
        const limit = Math.min(deletedMax, keysMax - deleted);
        const path = withQuery(dataPath(`${shard}/v1/kv`), { prefix: folder, limit: `${limit}` });
        const done = await change<{ deleted: number }>(path, { method: "DELETE", signal });
        deleted += done.deleted;
        if (done.deleted < limit) break;
        tell(note("info", `Deleted ${amountText(deleted, "key")} so far.`));
      }
    }
    return { deleted, left: await countBelow(folder, signal) };
  } catch (error) {
    if (deleted === 0) throw error;
    const reason = error instanceof RequestError ? error.message : "the view was left";
    throw new Error(`deleted ${amountText(deleted, "key")}, and then stopped: ${reason}`, {
      cause: error,
    });
  }
}

/** Asks again if the number of keys changes during the question. The third question names no number, because the number of a busy folder keeps changing. */
async function confirmedCount(
  folder: string,
  first: number,
  signal: AbortSignal,
): Promise<number | null> {
  const scope = `All keys that begin with ${keyText(folder)} are deleted. This cannot be undone.`;
  let count = first;
  for (const isFirst of [true, false]) {
    const action = `Delete ${amountText(count, "key")}`;
    const question = isFirst
      ? { text: scope, word: keyText(folder) }
      : { text: `The number of keys has changed, so nothing was deleted. ${scope}` };
    if (!(await confirmed({ title: `${action}?`, action, ...question }))) return null;
    const asked = count;
    count = await countBelow(folder, signal);
    if (count === asked) return count;
  }
  const text = `The number of keys keeps changing, and is ${countText(count)} now. ${scope}`;
  const action = "Delete all keys";
  return (await confirmed({ title: `${action}?`, text, action })) ? Infinity : null;
}
