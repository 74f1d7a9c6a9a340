/** Each runtime ends code after a time, and an end in the middle of a read leaves the rows whole. */

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isInspectable, readMarginMs, runWithin } from "../../node/watchdog/interruption.ts";
import { cell, ending, tickMs } from "../../node/watchdog/watchdog-thread.ts";
import { afterEveryKey } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { RowBuffer } from "../../storage/rows/row-buffer.ts";
import { RowCache } from "../../storage/rows/row-cache.ts";
import { readHook } from "../../storage/sqlite/native.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { endSlowReads, startWatchdog } from "./slow-reads.ts";
import "../../server/app/domains.ts";

const longMs = 600_000;
const runOf = (timeoutMs: number) => ({ method: "a", label: "a", timeoutMs, isPending: false });

/** The end itself comes after `ms`. */
const endAfter = <T>(ms: number, work: () => T) => runWithin(ms - readMarginMs, work);

test("code that returns has its result or its error", () => {
  assert.equal(
    runWithin(longMs, () => 7),
    { value: 7 },
  );
  assert.throws(
    () => runWithin(longMs, () => JSON.parse("{")),
    (error: unknown) => error instanceof SyntaxError,
  );
});

async function assertEachEnds(run: (work: () => unknown) => unknown): Promise<void> {
  const works = [
    () => {
      for (;;);
    },
    () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0),
    () => {
      for (;;) {
        try {
          for (;;) JSON.stringify({});
        } catch {
          continue;
        }
      }
    },
  ];
  for (const work of works) {
    const queued = Promise.resolve().then(() => "ran");
    assert.is(run(work), "ended");
    assert.is(await queued, "ran");
    assert.equal(
      runWithin(longMs, () => 1),
      { value: 1 },
    );
  }
}

test("a loop, a wait and a loop that catches everything are ended, and the program continues", () =>
  assertEachEnds((work) => endAfter(20, work)));

test("code that returns just as its time is over does not end the code after it", async () => {
  let count = 0;
  for (let cycle = 0; cycle < 500; cycle++) {
    const endMs = performance.now() + 0.7 + (cycle % 100) / 100;
    endAfter(1, () => {
      while (performance.now() < endMs);
    });
    count += await Promise.resolve(1);
  }
  assert.is(count, 500);
});

scenario("an end never comes inside a read of the database", async (scope) => {
  const database = (await loadSqlite()).open(`${scope.temporaryDirectory()}/rows.sqlite`);
  const rows = database.prepare(
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20) SELECT zeroblob(9) FROM n",
  );
  const reading = (): void => {
    for (;;) rows.all();
  };
  for (let cycle = 0; cycle < 100; cycle++) assert.type(endAfter(2, reading), "string");
  assert.is(rows.all().length, 20);
  database.close();
});

const rowOf = (at: number) =>
  ({
    key: `k${at}`,
    value: new Uint8Array(200).fill(at),
    contentType: null,
    revision: at,
    createRevision: at,
  }) as Row;

test("the cache of rows has no wrong row after ends at any point", () => {
  const cache = new RowCache();
  let at = 0;
  for (let cycle = 0; cycle < 300; cycle++) {
    endAfter(1, () => {
      for (;;) cache.add(rowOf(++at));
    });
    for (const each of [at - 1, at])
      assert.equal(cache.get(`k${each}`) ?? rowOf(each), rowOf(each));
  }
});

test("the buffer of rows lists every key after ends in the middle of a listing", () => {
  const buffer = new RowBuffer();
  const listed = () => [...buffer.within({ start: "", end: afterEveryKey }, false)].length;
  let at = 0;
  for (let cycle = 0; cycle < 64; cycle++) {
    for (let count = 0; count < 1_000; count++) {
      buffer.add(`${(++at * 7_919) % 100_003}`, {
        stored: null,
        rowid: 0,
        row: null,
        checksum: 0,
        isOrdered: false,
      });
    }
    endAfter(1, listed);
  }
  assert.is(listed(), at);
});

scenario("runs are ended under the watchdog too", async (scope) => {
  const watchdog = await startWatchdog(scope);
  await assertEachEnds((work) => watchdog.method(runOf(10), work));
  const reading = (): void => {
    for (;;) readHook.before?.();
  };
  assert.is(watchdog.method(runOf(10), reading), "ended");
});

scenario(
  "the process survives a limit that passes during a slow read, also if that fails",
  endSlowReads,
);

scenario("the process also survives that limit in a worker thread", async (scope) => {
  const worker = new Worker(new URL("slow-reads.ts", import.meta.url));
  scope.onEnd(() => void worker.terminate());
  assert.equal(await once(worker, "message"), ["survived"]);
});

scenario("queries survive an end at any point, as after a pause of the process", async (scope) => {
  const database = (await loadSqlite()).open(`${scope.temporaryDirectory()}/rows.sqlite`);
  scope.onEnd(() => database.close());
  const read = () => database.prepare("SELECT ?, x'ff' FROM (VALUES (1), (2))").all("é");
  const reading = (): void => {
    readHook.before = null;
    for (;;) {
      read();
      assert.throws(() => database.prepare("SELECT json(?)").get("{"), /malformed JSON/);
      assert.throws(() => database.prepare("SELECT absent"), /no such column/);
    }
  };
  for (let cycle = 0; cycle < 200; cycle++) assert.is(endAfter(2, reading), "ended");
  assert.is(read().length, 2);
});

scenario("an end that is on its way does not reach the code after the run", async (scope) => {
  if (!isInspectable) return skipped("only on Node.js, the watchdog ends runs");
  const watchdog = await startWatchdog(scope);
  const { store } = Atomics;
  let cells = new Int32Array(0);
  Reflect.set(Atomics, "store", (given: typeof cells, at: number, value: number) =>
    store((cells = given), at, value),
  );
  scope.onEnd(() => void (Atomics.store = store));
  watchdog.method(runOf(10), () => {
    while (Atomics.load(cells, cell.armed) !== ending);
  });
  const next = watchdog.method(runOf(longMs), () => {
    for (const endMs = performance.now() + 2 * readMarginMs; performance.now() < endMs;);
  });
  assert.equal(next, { value: undefined });
});

scenario("the watchdog never ends a job, also if its start takes long", async (scope) => {
  const watchdog = await startWatchdog(scope);
  const { store } = Atomics;
  scope.onEnd(() => void (Atomics.store = store));
  let armed: number | undefined;
  Reflect.set(Atomics, "store", (cells: Int32Array, at: number, value: number) => {
    Atomics.store = store;
    Atomics.wait(cells, cell.armed, 0, 3 * tickMs);
    armed = Atomics.load(cells, cell.armed);
    return store(cells, at, value);
  });
  assert.equal([await watchdog.job("a", () => 7), armed], [7, 0]);
});

scenario("a pause of the process does not count towards the limit", async (scope) => {
  if (!isInspectable) return skipped("the limits of Bun and Deno count the time of the clock");
  const watchdog = await startWatchdog(scope);
  const pause = `kill -STOP ${process.pid}; sleep 4; kill -CONT ${process.pid}; sleep 0.3`;
  const ran = watchdog.method(runOf(3_500), () => spawnSync("sh", ["-c", pause]).status);
  assert.equal(ran, { value: 0 });
});

test("there is no limit under the debugger of Bun", () => {
  if (!("Bun" in globalThis)) return skipped("only Bun reads BUN_INSPECT");
  const program = `
    import { runWithin } from "${new URL("../../node/watchdog/interruption.ts", import.meta.url).href}";
    const work = () => { for (const start = process.cpuUsage(); process.cpuUsage(start).user < 1e6; ); return 7; };
    console.log(JSON.stringify(runWithin(1, work)));
    process.exit();`;
  const env = { ...process.env, BUN_INSPECT: "ws://127.0.0.1:0/kv" };
  const { stdout } = spawnSync(process.execPath, ["-e", program], { env, encoding: "utf8" });
  assert.is(stdout.trim(), '{"value":7}');
});

// The signal disables the inspector of Node.js for good, so this test is the last one.
scenario("runs begin and are ended after the process has sent itself a signal", async (scope) => {
  const watchdog = await startWatchdog(scope);
  const signalling = (): void => {
    process.kill(process.pid, "SIGCONT");
    for (;;);
  };
  assert.is(watchdog.method(runOf(100), signalling), "ended");
  await assertEachEnds((work) => watchdog.method(runOf(10), work));
});

test.run();
