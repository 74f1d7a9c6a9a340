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
import type { Need } from "../../server/state/port/prefetch.ts";
import { needsOfCommand, needsOfQuery } from "../../server/state/needs.ts";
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

test.run();
