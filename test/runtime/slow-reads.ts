/** Ends methods in the middle of slow reads. In a worker thread, it does so at once. */

import { isMainThread, parentPort } from "node:worker_threads";
import * as assert from "uvu/assert";
import { ThreadWatchdog } from "../../node/watchdog/watchdog.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";
import { Scope } from "../e2e/scope.ts";

export async function startWatchdog(scope: Scope): Promise<ThreadWatchdog> {
  const quiet = { printMs: Infinity, isJson: false, warn: assert.unreachable };
  const watchdog = new ThreadWatchdog({ ...quiet, contacts: () => null });
  scope.onEnd(() => watchdog.stop());
  await watchdog.start();
  return watchdog;
}

export async function endSlowReads(scope: Scope): Promise<void> {
  const watchdog = await startWatchdog(scope);
  const database = (await loadSqlite()).open(`${scope.temporaryDirectory()}/slow.sqlite`);
  scope.onEnd(() => database.close());
  // A long count stays in native code, as a read of a slow disk does.
  const afterCount = (columns: string) =>
    database.prepare(`SELECT ${columns} FROM (VALUES (1), (2)), (
      WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?)
      SELECT count(*) AS n FROM c)`);
  const count = afterCount("n, x'ff' AS bytes");
  const failing = afterCount("json('{' || n)");
  const isMalformed = (error: unknown) =>
    error instanceof SqliteError &&
    error.code === "SQLITE_ERROR" &&
    /malformed/.test(error.message);
  const reads = [
    () => count.get(3_000_000),
    () => count.all(3_000_000),
    () => assert.throws(() => failing.all(3_000_000), isMalformed),
  ];
  const run = { method: "a", label: "a", timeoutMs: 10, isPending: false };
  for (const read of reads) {
    const reading = (): void => {
      for (;;) read();
    };
    assert.is(watchdog.method(run, reading), "ended");
  }
  const next = watchdog.method({ ...run, timeoutMs: 600_000 }, () => {
    assert.throws(() => failing.all(3), isMalformed);
    return count.get(3)?.["n"];
  });
  assert.equal(next, { value: 3 });
}

if (!isMainThread) {
  const scope = new Scope();
  await endSlowReads(scope);
  await scope.end();
  parentPort?.postMessage("survived", []);
}
