/** Tells from the history whether keys of the source were written after the backup. An expiry is no write, and neither is the migration of a queue's data. */

import { CutWindow } from "../../node/backup/cut-window.ts";
import { answered } from "../../node/outbound/answers.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { listKeyspaces } from "../../server/domains/keyspaces/operations.ts";
import { restoreConflict } from "../../server/domains/keyspaces/placement/restoring.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { shownValue, type Failure, type Result } from "../../server/store/failure.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { QueueRows } from "../transfer/queue-rows.ts";
import type { SplitSource } from "./split-plan.ts";

const searchMsMax = 60_000;
/** A watch shows only keys. */
const unchecked =
  "jobs, streams and series were not checked, so make sure that their writers were stopped";

/** `revisions` has the last entry of each shard in the backup. */
export async function sourceWrites(
  endpoints: readonly string[],
  source: SplitSource,
  revisions: readonly number[],
): Promise<{ readonly verdict: "unchanged" | "written" | "unknown"; readonly text: string }> {
  const { name } = source;
  const cluster = new RemoteStore(endpoints);
  const found =
    (await unlessOfBackup(cluster, source)) ?? (await firstWrite(cluster, name, revisions));
  cluster.close();
  if (!found.ok) {
    const text = `warning: cannot tell whether keys of ${name} were written after the backup: ${found.detail}`;
    return { verdict: "unknown", text: renderLine(text) };
  }
  if (found.key === null)
    return {
      verdict: "unchanged",
      text: `no key of ${name} was written after the backup; ${unchecked}`,
    };
  const text = `warning: keys of ${name} were written after the backup, such as ${shownValue(found.key)}, and the new keyspace lacks these writes; stop the writers, and restore a new backup under another name`;
  return { verdict: "written", text: renderLine(text) };
}

/** Revisions can be compared only within one keyspace of one cluster. */
async function unlessOfBackup(
  cluster: RemoteStore,
  { name, clusterId, keyspace }: SplitSource,
): Promise<Failure | null> {
  const found = await cluster.status();
  if (!found.ok) return found;
  if (found.status.clusterId !== clusterId)
    return restoreConflict("the backup is from another cluster");
  if (name === defaultKeyspace) return null;
  const listed = await sendOperation(cluster, listKeyspaces, {});
  if (!listed.ok) return listed;
  return listed.answer.keyspaces.some(({ id }) => id === keyspace?.id)
    ? null
    : restoreConflict("no keyspace of the cluster is known to be the keyspace of the backup");
}

function firstWrite(
  { client }: RemoteStore,
  name: string,
  revisions: readonly number[],
): Promise<Result<{ readonly key: string | null }>> {
  return answered(async () => {
    const shards = await client.keyspace(name).shards();
    const window = new CutWindow(shards, "");
    const newest = await window.revisions();
    const signal = AbortSignal.timeout(searchMsMax);
    for (const [at, shard] of shards.entries()) {
      const range = { since: revisions[at] ?? 0, until: newest[at] ?? 0 };
      const deleted = new QueueRows();
      for await (const { type, key, before } of window.changes(shard, range, signal)) {
        // A watch of keys shows the move of a queue's data as its deletion.
        const isOfQueue = type === "delete" && before !== null && deleted.queueOf(before) !== null;
        if (type !== "expire" && !isOfQueue) return { key };
      }
    }
    return { key: null };
  });
}
