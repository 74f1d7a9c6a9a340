/**
 * Jobs of all kinds wait without a worker while the hold ends, so that only slices migrate them.
 *
 * - The migration ends, and changes neither a job nor a key that only looks like a part of one.
 * - Afterwards, no job is stored as keys, and each job runs.
 */

import { isDeepStrictEqual } from "node:util";
import type { Client } from "../../../../../client/client.ts";
import { textOf } from "../../../../../client/values/bytes.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { migrationKey } from "../../../../../server/domains/jobs/state/job-migration.ts";
import { inlineBytesMax } from "../../../../../server/domains/jobs/state/job-record.ts";
import { checkRecords } from "../../../../server/domains/jobs/state/record-checks.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { storeParts } from "./stored-parts.ts";

const queue = "backlog/mail";
const allTerms = [{}, {}, { priority: 2 }, { delay: 500 }, { group: "g", groupMax: 1 }] as const;
const plainKeys = ["order/job/7", "invoice/due/20270105120000-a", "invoice/job/a"];

export const jobBacklog: Program = async (scene) => {
  const kv = scene.connect();
  const rowsOf = (prefix: string): Map<string, string> => {
    const rows = scene.jobHistory.rowsAt(scene.revision, (key) => key.startsWith(prefix));
    return new Map(rows.map(({ key, value }) => [key, textOf(value)]));
  };
  const [, checkParts] = await Promise.all([fill(scene, kv), storeParts(scene, kv)]);
  const before = rowsOf("backlog/");
  let slices = 0;
  scene.onCommit(migrationKey, () => slices++);
  await scene.until(() => rowsOf(migrationKey).get(migrationKey) === "");
  if (slices > 3) scene.coverage.add("the migration takes several entries");
  claim(isDeepStrictEqual(rowsOf("backlog/"), before), () => "the migration has changed a key");
  for (const key of plainKeys)
    claim(scene.history.rowAt(`backlog/${key}`, Infinity) !== null, () => `${key} is no key now`);
  checkRows(scene);

  const waiting = new Set(rowsOf(`${queue}/job/`).values());
  const stop = new AbortController();
  void scene.until(() => rowsOf(`${queue}/`).size === 0).then(() => stop.abort());
  const terms = { concurrency: 4, ttl: 2_000, signal: stop.signal, onError() {}, onLost() {} };
  await kv.jobs(queue).work((job) => void waiting.delete(job.text()), terms);
  claim(waiting.size === 0, () => `${waiting.size} jobs of the backlog have not run`);
  checkRows(scene);
  await checkParts();
};

/** No fault begins before this function has returned. */
async function fill(scene: ClientScene, kv: Client): Promise<void> {
  const { random } = scene;
  const jobs = Array.from({ length: 30 }, (_, at) => ({
    value: String(at).padEnd(random.pick([0, 0, inlineBytesMax + 1])),
    retry: Array<number>(40).fill(50),
    ...random.pick(allTerms),
  }));
  const puts = plainKeys.map((key) => ({ op: "put", key: `backlog/${key}`, value: "{}" }) as const);
  await kv
    .txn()
    .do(...jobs.map((job) => ({ op: "addJob", queue, ...job }) as const), ...puts)
    .commit();
  // The library would renew the leases.
  const path = `/v1/jobs/${encodeURIComponent(queue)}/next`;
  const headers = { "Content-Type": "application/json" };
  await kv.request({ method: "POST", path, headers, body: '{"take":3}' });
}

function checkRows({ history, revision }: ClientScene): void {
  checkRecords(new Map(history.rowsAt(revision, () => true).map((row) => [row.key, row])));
}
