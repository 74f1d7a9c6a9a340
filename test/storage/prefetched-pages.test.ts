/**
 * A prefetch finds the pages that SQLite reads. Each test erases the leaves and overflow pages that were not fetched, so that
 * a read of one of them fails.
 */

import type { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command, Query } from "../../server/state/commands/command.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { stagesOf } from "../../server/state/keys/fetch-stages.ts";
import type { Need } from "../../server/state/port/prefetch.ts";
import { needsOfCommand, needsOfEntry, needsOfQuery } from "../../server/state/needs.ts";
import { firstTokenOf, putJobInOrder } from "../../server/api/operations/new-jobs.ts";
import type { WalkedState } from "../../storage/prefetch/need-walk.ts";
import type { RowTable } from "../../storage/rows/row-table.ts";
import {
  fillScattered,
  longKey,
  scatteredKey,
  scatteredLease,
  walkedState,
  walkThrough,
  withPagesOnly,
} from "./scattered-state.ts";
import { openedStore, wholeQuery, withScene, type Scene } from "./store-scene.ts";

let file: Buffer;
let state: WalkedState;

const request = (nth: number): Command => ({
  op: "once",
  requestKey: String(nth).padEnd(60, "-"),
  fingerprint: new Uint8Array(32),
  command: { op: "delete", key: "missing" },
});

function storeFile(fill: (scene: Scene) => void): void {
  withScene((scene) => {
    fill(scene);
    scene.store.close();
    file = readFileSync(scene.path);
    state = walkedState(scene.path);
    scene.store = openedStore(scene.path);
  });
}

test.before(() =>
  storeFile((scene) => {
    fillScattered(scene, 3_000);
    for (let nth = 0; nth < 500; nth++) scene.do(request(nth));
  }),
);

/** Runs `run` on the pages of `needs`. */
function withOnly(needs: readonly Need[], pagesMax: number, run: (scene: Scene) => void): void {
  withScene((scene) => {
    scene.store.close();
    writeFileSync(scene.path, file);
    scene.store = openedStore(scene.path);
    scene.goOnAt(scene.store.applied.appliedIndex);
    // New rows are added at the end of the table, which is always cached.
    scene.put("z", "");
    scene.store.flush();
    const dueDeadlines = (timeMs: number) =>
      scene.store.readRows((rows) => (rows as RowTable).deadlines.before(timeMs, 400));
    const { pages, passes } = walkThrough(file, { ...state, dueDeadlines }, needs);
    assert.ok(pages.size <= pagesMax, `${pages.size} pages`);
    assert.ok(passes <= 12 + pages.size / 16, `${passes} passes for ${pages.size} pages`);
    writeFileSync(scene.path, withPagesOnly(file, pages), { flag: "r+" });
    run(scene);
  });
}

const range = { start: scatteredKey(1_000), end: scatteredKey(1_300) };
const get = (key: string): Query => ({ type: "get", key });

const queries: readonly [string, Query, pagesMax: number][] = [
  ["a get", get(scatteredKey(1_234)), 6],
  ["a get of a missing key", get(`${scatteredKey(1_234)}?`), 6],
  ["a get of a large value", get(scatteredKey(970)), 16],
  ["a get of a long key", get(longKey(1_500)), 16],
  ["a listing", { ...wholeQuery, range }, 350],
  ["a listing of keys", { ...wholeQuery, range, keysOnly: true }, 350],
  ["the start of a range", { ...wholeQuery, range, limit: 100 }, 150],
  ["the end of a range", { ...wholeQuery, range, limit: 100, reverse: true }, 150],
];

for (const [name, query, pagesMax] of queries) {
  test(`${name} reads only fetched pages`, () =>
    withOnly(needsOfQuery(query), pagesMax, ({ store }) => store.lookup(query)));
}

const put = (key: string, bytes: number) =>
  ({ op: "put", key, value: new Uint8Array(bytes), contentType: null }) as const;

const commands: readonly [string, Command, pagesMax: number][] = [
  ["a put", put(scatteredKey(1_234), 1_000), 6],
  ["a put that splits a page", put(scatteredKey(1_234), 3_500), 9],
  ["a put of a new key", put(`${scatteredKey(1_234)}?`, 1), 12],
  ["a put that moves a deadline", { ...put(scatteredKey(231), 1_000), ttlMs: 1_200 }, 20],
  ["a deletion of a large value with a lease", { op: "delete", key: scatteredKey(970) }, 30],
  ["a deletion of a range", transactionOf([], { op: "deleteRange", range, limit: null }), 450],
  ["a revocation", transactionOf([], { op: "leaseRevoke", lease: scatteredLease }), 600],
  ["expiry", { op: "expire" }, 350],
];

for (const [name, command, pagesMax] of commands) {
  test(`${name} and its flush read only fetched pages`, () =>
    withOnly(needsOfCommand(command, 2_500), pagesMax, (scene) => {
      const before = scene.stateHash;
      scene.do(command, 2_500);
      assert.is(scene.store.flush(), "done");
      assert.is.not(scene.stateHash, before);
    }));
}

test("the expiry of a lease reads only fetched pages", () =>
  withOnly([{ kind: "expiry", timeMs: 2e9 }], 1_000, (scene) => {
    const result = scene.do({ op: "expire" }, 2e9);
    assert.is(result.op === "expired" && result.keys.length, 601);
    assert.is(scene.store.flush(), "done");
  }));

test("a repeated request reads only fetched pages", () =>
  withOnly(needsOfCommand(request(250), 0), 20, (scene) => {
    const result = scene.do(request(250));
    assert.ok(result.op === "delete" && result.revision < scene.store.applied.appliedIndex);
  }));

test("a read of a page that was not fetched fails", () =>
  withOnly([], 0, (scene) => assert.throws(() => scene.get(scatteredKey(1_234)))));

for (const [terms, optionsOf, pagesMax = 150] of [
  ["priority 0", () => ({ priority: 0 })],
  ["priority 5", () => ({ priority: 5 })],
  ["one group", () => ({ group: "g" })],
  ["many groups", (nth: number) => ({ group: `g${nth % 500}` }), 300],
] as const) {
  test(`a take of jobs with ids and ${terms} reads only fetched pages`, () => {
    const before = { file, state };
    const take = transactionOf([], {
      op: "nextJobs",
      queue: "q",
      finish: [],
      take: 10,
      leaseMs: 1,
    });
    let needs: Need[] = [];
    storeFile((scene) => {
      scene.bringIntoForce(["job-steps", "job-options", "job-turns", "job-groups"]);
      const plain = {
        value: new Uint8Array(500),
        contentType: null,
        delayMs: 0,
        retryMs: [],
        keysIfFailed: [],
      };
      for (let nth = 0; nth < 2_000; nth++) {
        const job = { ...plain, options: { id: `order:${nth}`, ...optionsOf(nth) } };
        scene.do(
          transactionOf([], putJobInOrder("q", firstTokenOf(job, 0, { next: () => "" }), job)),
        );
      }
      scene.store.sync();
      needs = scene.store.readRows((rows) =>
        [...stagesOf(needsOfCommand(take, 2_500), rows)].flat(),
      );
    });
    try {
      withOnly(needs, pagesMax, (scene) => {
        const done = scene.do(take, 2_500);
        const [exchange] = done.op === "transaction" ? done.results : [];
        assert.is(exchange?.op === "nextJobs" && exchange.taken.length, 10);
      });
    } finally {
      ({ file, state } = before);
    }
  });
}

test("an entry that adds and finishes jobs fetches all rows that its command needs", () =>
  withScene((scene) => {
    const job = {
      value: new Uint8Array(1),
      contentType: null,
      delayMs: 0,
      retryMs: [],
      keysIfFailed: [],
    };
    const tokens = ["a", "b", "c"].map((id) => firstTokenOf(job, 0, { next: () => id }));
    const exchange = { op: "nextJobs", queue: "q", finish: tokens, take: 0, leaseMs: 1 } as const;
    for (const operation of [exchange, ...tokens.map((token) => putJobInOrder("q", token, job))]) {
      const command = transactionOf([], operation);
      const needs = needsOfEntry(scene.commandEntry(command), []);
      assert.ok(
        needs.every(({ kind }) => kind === "stages"),
        "the keys are not computed yet",
      );
      const fetched = (named: Need[]) => scene.store.readRows((rows) => [...stagesOf(named, rows)]);
      assert.equal(fetched(needs), fetched(needsOfCommand(command, 0)));
    }
  }));

test.run();
