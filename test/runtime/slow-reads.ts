/** Ends methods in the middle of slow reads. In a worker thread, it does so at once, in the directory that `workerData` names. */

import { isMainThread, parentPort, workerData } from "node:worker_threads";
import * as assert from "uvu/assert";
import { ThreadWatchdog } from "../../node/watchdog/watchdog.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";

export async function endSlowReads(directory: string): Promise<void> {
  const quiet = { printMs: Infinity, isJson: false, warn: assert.unreachable };
  const watchdog = new ThreadWatchdog({ ...quiet, contacts: () => null });
  await watchdog.start();
  const database = (await loadSqlite()).open(`${directory}/slow.sqlite`);
  // A long count stays in native code, as a read of a slow disk does.
  const count = database.prepare(`SELECT n, x'ff' AS bytes FROM (VALUES (1), (2)), (
    WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?)
    SELECT count(*) AS n FROM c)`);
  const run = { method: "a", label: "a", timeoutMs: 10, isPending: false };
  for (const read of ["get", "all"] as const) {
    const reading = (): void => {
      for (;;) count[read](3_000_000);
    };
    assert.is(watchdog.method(run, reading), "ended");
  }
  const next = watchdog.method({ ...run, timeoutMs: 600_000 }, () => count.get(3)?.["n"]);
  assert.equal(next, { value: 3 });
  database.close();
  await watchdog.stop();
}

if (!isMainThread) {
  await endSlowReads(workerData as string);
  parentPort?.postMessage("survived", []);
}
