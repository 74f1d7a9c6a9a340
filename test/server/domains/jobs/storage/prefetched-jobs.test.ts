/** A prefetch finds the pages of jobs. As in `prefetched-pages.test.ts`, a read of a page that was not fetched fails. */

import type { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { firstTokenOf, putJobInOrder } from "../../../../../server/domains/jobs/store/new-jobs.ts";
import { must } from "../../../../../server/base/assert.ts";
import type { Query } from "../../../../../server/state/commands/command.ts";
import {
  dueKey,
  duePrefix,
  valueKeyOfJob,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import {
  type TransactionCommand,
  type TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { recordPrefix } from "../../../../../server/domains/jobs/state/job-record.ts";
import { lineOf } from "../../../../../server/domains/jobs/state/step-pages.ts";
import { stagesOf } from "../../../../../server/state/keys/fetch-stages.ts";
import { needsOfCommand, needsOfQuery } from "../../../../../server/state/needs.ts";
import type { Need, PlainNeed } from "../../../../../server/state/port/prefetch.ts";
import type { RowReader } from "../../../../../server/state/rows/rows.ts";
import { walkedState, walkThrough, withPagesOnly } from "../../../../storage/scattered-state.ts";
import { openedStore, wholeQuery, withScene, type Scene } from "../../../../storage/store-scene.ts";

const nowMs = 2_500;
const jobCount = 2_500;
const earlier = ["job-steps", "job-options", "job-turns", "job-groups", "job-index"];

type Layout = "records" | "keys" | "migrating";
type OptionsOf = (nth: number) => object;

interface StoredQueue {
  readonly file: Buffer;
  /** The tokens of the taken jobs, which have steps. */
  readonly taken: readonly string[];
  readonly features: readonly string[];
}

const commandOf = (then: readonly TransactionOperation[]): TransactionCommand => ({
  op: "transaction",
  conditions: [],
  then,
  otherwise: [],
});

function run(scene: Scene, operations: readonly TransactionOperation[], timeMs = nowMs) {
  const done = scene.do(commandOf(operations), timeMs);
  assert.ok(done.op === "transaction", JSON.stringify(done));
  return done.results;
}

function add(nth: number, options: object): TransactionOperation {
  const value = new Uint8Array(nth % 50 === 3 ? 20_000 : 500);
  const job = { value, contentType: null, delayMs: 0, retryMs: [], keysIfFailed: [] };
  const named = { ...job, options: { id: `order:${nth}`, ...options } };
  return putJobInOrder("q", firstTokenOf(named, 0, { next: () => "" }), named);
}

const exchange = (take: number, finish: readonly string[] = []): TransactionOperation => ({
  op: "nextJobs",
  queue: "q",
  finish,
  take,
  leaseMs: 60_000,
});

const step = (token: string, name: string): TransactionOperation => ({
  op: "appendStep",
  queue: "q",
  token,
  isSignal: false,
  line: lineOf({ kind: "step", name, at: 0, value: "x".repeat(2_000) }),
});

function takenIn([result]: ReturnType<typeof run>): readonly string[] {
  assert.ok(result?.op === "nextJobs");
  return result.taken;
}

function storedQueue(layout: Layout, optionsOf: OptionsOf): StoredQueue {
  let stored: StoredQueue | null = null;
  withScene((scene) => {
    scene.bringIntoForce(layout === "records" ? [...earlier, "job-records", "release-3"] : earlier);
    for (let nth = 0; nth < jobCount; nth += 100) {
      const adds = Array.from({ length: 100 }, (_, at) => add(nth + at, optionsOf(nth + at)));
      run(scene, adds, nth / 100);
      // A flush sorts its rows.
      scene.store.flush();
    }
    const taken = takenIn(run(scene, [exchange(10)], 100));
    for (const token of taken) run(scene, [step(token, "first")], 100);
    if (layout === "migrating") {
      scene.bringIntoForce([...earlier, "job-records"]);
      run(scene, [{ op: "migrateJobs" }], 100);
    }
    const hasRecords = scene.keys({ prefix: recordPrefix }).length > 0;
    assert.ok(hasRecords || layout === "keys");
    assert.is(scene.keys({ prefix: "q/job/", limit: 50 }).length === 50, layout !== "records");
    const { features = [] } = scene.store.applied.configuration ?? {};
    scene.store.sync();
    scene.store.close();
    stored = { file: readFileSync(scene.path), taken, features };
    scene.store = openedStore(scene.path);
  });
  return must<StoredQueue>(stored, "the queue is stored");
}

/** Fails if a stage reads a row that no earlier stage has named, because that read would block the node. */
function fetchedFor(rows: RowReader, needs: readonly Need[]): PlainNeed[][] {
  const [stages, keys]: [PlainNeed[][], Set<string>] = [[], new Set()];
  const named = (key: string): string => {
    assert.ok(keys.has(key), `${JSON.stringify(key)} is read before its fetch`);
    return key;
  };
  const checked: RowReader = {
    get: (key) => rows.get(named(key)),
    revisions: (key) => rows.revisions(named(key)),
    scan: (range, options) => rows.scan(range, options),
  };
  for (const stage of stagesOf(needs, checked)) {
    for (const need of stage) if (need.kind === "key") keys.add(need.key);
    stages.push([...stage]);
  }
  return stages;
}

/** The header of the file has the first page of the list of free pages here. */
const freeListAt = 32;

/** Calls `use` on the pages of `needs`, which are at most a third of the file. Returns the cost of their fetch. */
function withOnly({ file }: StoredQueue, needs: readonly Need[], use: (scene: Scene) => void) {
  let cost = { pages: 0, passes: 0 };
  withScene((scene) => {
    const reopen = (): void => {
      scene.store = openedStore(scene.path);
      scene.goOnAt(scene.store.applied.appliedIndex);
    };
    scene.store.close();
    writeFileSync(scene.path, file);
    const state = walkedState(scene.path);
    reopen();
    const stages = scene.store.readRows((rows) => fetchedFor(rows, needs));
    assert.ok(stages.length <= 30, `${stages.length} stages`);
    const { pages, passes } = walkThrough(file, state, stages.flat());
    cost = { pages: pages.size, passes };
    assert.ok(3 * pages.size * 4_096 < file.length, `${pages.size} pages`);
    // Only the cache of the system has the fetched pages.
    scene.store.close();
    reopen();
    // New rows are added at the end of the table, which is always cached.
    scene.put("z", "");
    scene.store.flush();
    // Each flush that adds or frees a page uses the list of free pages, so its first page is always cached too.
    const cached = new Set([...pages, file.readUInt32BE(freeListAt) || 1]);
    writeFileSync(scene.path, withPagesOnly(file, cached), { flag: "r+" });
    use(scene);
    // Changes of many neighbours may rebalance further pages, which no prefetch knows.
    writeFileSync(scene.path, file, { flag: "r+" });
  });
  return cost;
}

function applyCold(queue: StoredQueue, ...operations: TransactionOperation[]) {
  let results: ReturnType<typeof run> = [];
  withOnly(queue, needsOfCommand(commandOf(operations), nowMs, queue), (scene) => {
    results = run(scene, operations);
  });
  return results;
}

function flushCold(queue: StoredQueue, operation: TransactionOperation) {
  return withOnly(queue, needsOfCommand(commandOf([operation]), nowMs, queue), (scene) => {
    run(scene, [operation]);
    assert.is(scene.store.flush(), "done");
    // The flush has changed the file.
    scene.store.close();
    writeFileSync(scene.path, queue.file);
    scene.store = openedStore(scene.path);
  });
}

const kinds: readonly [string, OptionsOf][] = [
  ["priority 0", () => ({})],
  ["several priorities", (nth) => ({ priority: nth < 15 ? 9 : 5 - 10 * (nth % 2) })],
  ["one group", () => ({ group: "g" })],
  ["many groups", (nth) => ({ group: `g${nth % 500}` })],
];

for (const layout of ["records", "keys", "migrating"] as const) {
  for (const [kind, optionsOf] of kinds) {
    test(`work on a long queue of ${layout} with ${kind} reads only fetched pages`, () => {
      const queue = storedQueue(layout, optionsOf);
      const [token = ""] = queue.taken;
      const { pages, passes } = flushCold(queue, exchange(10));
      assert.ok(pages <= (kind === "many groups" ? 300 : 150), `${pages} pages`);
      assert.ok(passes <= 12 + pages / 16, `${passes} passes for ${pages} pages`);
      assert.is(takenIn(applyCold(queue, exchange(10, queue.taken))).length, 10);
      applyCold(queue, add(jobCount, optionsOf(jobCount)), step(token, "second"));
      applyCold(queue, { op: "finishJob", queue: "q", token, result: null });
      if (layout === "records") assert.is(takenIn(applyCold(queue, exchange(64))).length, 64);
      if (layout === "keys") return;
      applyCold(queue, add(jobCount - 7, { idUntil: "taken" }));
      const moves = (["renew", "untried", "back", "fail", "suspend"] as const).map((each, at) => ({
        ...({ op: "moveJob", queue: "q", token: queue.taken[at] ?? "", wallMs: 1 } as const),
        move: { kind: each },
      }));
      for (const moved of applyCold(queue, ...moves))
        assert.ok(moved.op === "moveJob" && moved.isMoved);
    });
  }
}

test("a slice of the migration reads only fetched pages", () => {
  const queue = storedQueue("migrating", () => ({}));
  applyCold(queue, { op: "migrateJobs" });
});

test("reads and deletions of the key form read only fetched pages", () => {
  const queue = storedQueue("records", () => ({}));
  const [token, range] = [queue.taken[3] ?? "", prefixRange(duePrefix("q"))];
  const queries: [Query, RegExp][] = [
    [{ type: "get", key: dueKey("q", token) }, /"row":\{/],
    [{ type: "get", key: valueKeyOfJob("q", token) }, /"19999":0/],
    [{ ...wholeQuery, range, limit: 70 }, /"more":true/],
    [{ type: "count", range, limit: 1_000, goneMax: 1_000 }, /"count":2500/],
  ];
  for (const [query, found] of queries) {
    withOnly(queue, needsOfQuery(query), ({ store }) =>
      assert.match(JSON.stringify(store.lookup(query)), found),
    );
  }
  const deletion = {
    op: "deleteRange",
    range: prefixRange("q/"),
    limit: 70,
    addresses: "delete",
  } as const;
  assert.equal(applyCold(queue, deletion), [{ op: "deleteRange", deleted: 70 }]);
  applyCold(queue, { op: "delete", key: dueKey("q", token) });
  assert.throws(() => withOnly(queue, [], (scene) => run(scene, [exchange(1)])));
});

test("all jobs of a command share two needs, which name no row until they are fetched", () => {
  const adds = Array.from({ length: 50 }, (_, nth) => add(nth, {}));
  const needs = needsOfCommand(commandOf([...adds, exchange(10)]), nowMs);
  assert.equal(
    needs.map((need) => need.kind === "stages" && need.isEarly),
    [true, false],
  );
});

test.run();
