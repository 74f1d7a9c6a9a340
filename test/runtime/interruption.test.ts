/** Each runtime ends code after a time, and an end in the middle of a read leaves the rows whole. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { wasEnded } from "../../client/objects/call-error.ts";
import { runWithin } from "../../node/service/guard/interruption.ts";
import { lookMs, runsBeforeStart } from "../../node/service/guard/watchdog.ts";
import { afterEveryKey } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { RowBuffer } from "../../storage/rows/row-buffer.ts";
import { RowCache } from "../../storage/rows/row-cache.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";

const longMs = 600_000;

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

async function assertEachEnds(ms: number): Promise<void> {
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
    assert.is(runWithin(ms, work), "ended");
    assert.is(await queued, "ran");
    assert.equal(
      runWithin(longMs, () => 1),
      { value: 1 },
    );
  }
}

test("a loop, a wait and a loop that catches everything are ended, and the program continues", () =>
  assertEachEnds(20));

test("code that returns just as its time is over does not end the code after it", async () => {
  let count = 0;
  for (let round = 0; round < 500; round++) {
    const endMs = performance.now() + 0.7 + (round % 100) / 100;
    runWithin(1, () => {
      while (performance.now() < endMs);
    });
    count += await Promise.resolve(1);
  }
  assert.is(count, 500);
});

test("`process.exit` throws, and works again afterwards", () => {
  const before: unknown = Reflect.get(process, "exit");
  assert.throws(() => runWithin(longMs, () => process.exit(3)), wasEnded);
  runWithin(1, () => {
    for (;;);
  });
  assert.is(Reflect.get(process, "exit"), before);
});

scenario("an end never comes inside a read of the database", async (scope) => {
  const database = (await loadSqlite()).open(`${scope.temporaryDirectory()}/rows.sqlite`);
  const rows = database.prepare(
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20) SELECT zeroblob(9) FROM n",
  );
  const reading = (): void => {
    for (;;) rows.all();
  };
  for (let round = 0; round < 100; round++) assert.type(runWithin(2, reading), "string");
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
  for (let round = 0; round < 300; round++) {
    runWithin(1, () => {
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
  for (let round = 0; round < 64; round++) {
    for (let count = 0; count < 1_000; count++) {
      buffer.add(`${(++at * 7_919) % 100_003}`, {
        stored: null,
        rowid: 0,
        row: null,
        checksum: 0,
        isOrdered: false,
      });
    }
    runWithin(1, listed);
  }
  assert.is(listed(), at);
});

scenario("on Node.js, the watchdog takes over after many runs", async (scope) => {
  if ("Bun" in globalThis || "Deno" in globalThis) return skipped("only Node.js needs a watchdog");
  const { prototype } = process.getBuiltinModule("node:inspector").Session;
  const post = Reflect.get(prototype, "post");
  let timeouts = 0;
  scope.onEnd(() => void Reflect.set(prototype, "post", post));
  Reflect.set(prototype, "post", function (this: unknown, method: string, asked: object) {
    if ("timeout" in asked) timeouts++;
    Reflect.apply(post, this, [method, asked]);
  });
  for (let run = 0; run < runsBeforeStart; run++) runWithin(longMs, () => 1);
  await until("a run needs no timeout", 10_000, () => {
    timeouts = 0;
    runWithin(longMs, () => 1);
    return timeouts === 0;
  });
  // This run returns as soon as the watchdog has replaced its deadline. If the end came after the run, it would end this test.
  const { store } = Atomics;
  let cell = new BigInt64Array(1);
  Reflect.set(Atomics, "store", (given: typeof cell, at: number, value: bigint) =>
    store((cell = given), at, value),
  );
  scope.onEnd(() => void (Atomics.store = store));
  runWithin(lookMs, () => {
    while (Atomics.load(cell, 0) > 0n);
  });
  for (const endMs = performance.now() + 100; performance.now() < endMs;);
  await assertEachEnds(lookMs);
  assert.is(timeouts, 0);
});

test.run();
