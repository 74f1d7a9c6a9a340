/**
 * Kept ids, results, steps, progress and settings are stored as keys, and wait until the hold ends.
 *
 * - The migration of parts ends. It changes no content, and no key that only looks like a part.
 * - Afterwards, only those keys are left among the keys.
 */

import { isDeepStrictEqual } from "node:util";
import type { Client } from "../../../../../client/client.ts";
import { textOf } from "../../../../../client/values/bytes.ts";
import { progressType } from "../../../../../client/wire/job-progress.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { partMigrationKey } from "../../../../../server/domains/jobs/state/part-migration.ts";
import type { ClientScene } from "../../scene.ts";

const [folder, queue] = ["stored/", "stored/mail"];
const ids = ["a", "b", "c", "d", "e", "f"];
const plainKeys = ["due/_limit", "job/7.done", "job/7.result", "job/7.steps000", "progress/7"].map(
  (name) => `${folder}order/${name}`,
);

/** Stores the parts, and returns the check of their migration. No fault begins before this function has returned. */
export async function storeParts(scene: ClientScene, kv: Client): Promise<() => Promise<void>> {
  await fill(kv);
  const contents = (): Map<string, string> => {
    const rows = scene.jobHistory.rowsAt(scene.revision, (key) => key.startsWith(folder));
    return new Map(rows.map(({ key, value, expiresMs }) => [key, `${expiresMs} ${textOf(value)}`]));
  };
  const before = contents();
  claim(before.has(`${queue}/job/a.result`), () => "no result is stored");
  let slices = 0;
  scene.onCommit(partMigrationKey, () => slices++);
  return async () => {
    await scene.until(() => scene.history.rowAt(partMigrationKey, Infinity)?.value.length === 0);
    await scene.sleep(100);
    if (slices > 3) scene.coverage.add("the migration of parts takes several entries");
    claim(isDeepStrictEqual(contents(), before), () => "the migration has changed a part");
    const keys = scene.history.rowsAt(scene.revision, (key) => key.startsWith(folder));
    const names = keys.map(({ key }) => key).sort();
    claim(isDeepStrictEqual(names, plainKeys), () => `the keys are ${names.join()}`);
  };
}

async function fill(kv: Client): Promise<void> {
  const post = async (path: string, json: object): Promise<unknown> => {
    const headers = { "Content-Type": "application/json" };
    const answer = await kv.request({ method: "POST", path, headers, body: JSON.stringify(json) });
    return JSON.parse(textOf(answer.bytes));
  };
  await kv
    .txn()
    .do(
      ...ids.map((id) => ({ op: "addJob", queue, id, value: id, keepResult: "30d" }) as const),
      ...plainKeys.map((key) => ({ op: "put", key, value: "mine" }) as const),
      { op: "put", key: `${queue}/progress/a`, value: "1", contentType: progressType },
    )
    .commit();
  const path = `/v1/jobs/${encodeURIComponent(queue)}`;
  const { jobs } = (await post(`${path}/next`, { take: 5 })) as { jobs: { token: string }[] };
  const then = jobs.map(({ token }) => ({ op: "finishJob", queue, token, result: token }));
  const ofQueue = kv.jobs(queue);
  await Promise.all([post("/v1/txn", { then }), ofQueue.signal("f", "go"), ofQueue.pause()]);
}
