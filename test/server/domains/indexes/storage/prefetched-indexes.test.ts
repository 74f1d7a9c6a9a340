/**
 * A prefetch finds the pages that indexes of values need. Only the pages of earlier stages are readable: for the next stage, for
 * the command or query, and for the flush.
 */

import type { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../../server/base/assert.ts";
import { nodeId, type LogEntry } from "../../../../../server/raft/entry.ts";
import { needsOf } from "../../../../../server/replica/requests/read-slice.ts";
import { encodeCommand } from "../../../../../server/state/commands/command-codec.ts";
import {
  frameCommand,
  machineNumbers,
} from "../../../../../server/state/commands/command-header.ts";
import type { Command, Query } from "../../../../../server/state/commands/command.ts";
import {
  encodeIndexCommand,
  type FieldIndexCommand,
  indexMachineNumber,
} from "../../../../../server/domains/indexes/state/field-index.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { objectIn } from "../../../../../server/domains/indexes/state/field-encoding.ts";
import { indexListIn } from "../../../../../server/domains/indexes/state/index-list.ts";
import { entryRange } from "../../../../../server/domains/indexes/state/index-view.ts";
import { claimPrefixesOf } from "../../../../../server/domains/indexes/state/strict-indexes.ts";
import { stagesOf } from "../../../../../server/state/keys/fetch-stages.ts";
import type { Need } from "../../../../../server/state/port/prefetch.ts";
import { machineOf } from "../../../../../server/state/machines.ts";
import { needsOfEntry, needsOfWrite } from "../../../../../server/state/needs.ts";
import type { WalkedState } from "../../../../../storage/prefetch/need-walk.ts";
import {
  scatteredKey,
  walkedState,
  walkThrough,
  withPagesOnly,
} from "../../../../storage/scattered-state.ts";
import {
  openedStore,
  utf8Bytes,
  wholeQuery,
  withScene,
  type Scene,
} from "../../../../storage/store-scene.ts";

const count = 2_000;
const definition = (field: string) => ({ prefix: "k/", fields: [field], flat: false });
const valueOf = (score: number, padding = 900): string =>
  JSON.stringify({ score, rank: -score, padding: "x".repeat(padding) });
const put = (nth: number, value: string) =>
  ({ op: "put", key: scatteredKey(nth), value: utf8Bytes(value), contentType: null }) as const;

function indexEntry(scene: Scene, command: FieldIndexCommand): LogEntry {
  const header = { origin: nodeId(1), runId: 2, sequence: 3 };
  return scene.entry(
    "command",
    frameCommand(header, encodeIndexCommand(command), indexMachineNumber),
  );
}

const strict = { prefix: "s/", fields: ["codes[]"], flat: false, unique: true };
const withCodes = (nth: number, ...owners: number[]) => {
  const codes = owners.flatMap((owner) =>
    [1, 2, 3].map((at) => `${(owner * 611 * at) % 997} ${owner} ${at}`.padEnd(200, "x")),
  );
  return { ...put(nth, JSON.stringify({ codes })), key: `s/${scatteredKey(nth)}` };
};

interface StoredState {
  file: Buffer;
  state: WalkedState;
}

/** The state of the running test. */
let file: Buffer;
let state: WalkedState;

/** Fills a store when the first test needs it. */
function storedBy(
  fill: (scene: Scene, run: (command: FieldIndexCommand) => void) => void,
): () => StoredState {
  let stored: StoredState | undefined;
  return () => {
    if (stored === undefined)
      withScene((scene) => {
        scene.bringIntoForce(["indexes"]);
        fill(scene, (command) => scene.store.apply(indexEntry(scene, command)));
        scene.store.sync();
        scene.store.close();
        stored = { file: readFileSync(scene.path), state: walkedState(scene.path) };
        scene.store = openedStore(scene.path);
      });
    return must(stored, "the store is filled");
  };
}

// The first index is ready, the second one is dropped, and the third one is partly built. Some removed keys are not swept.
const plainState = storedBy((scene, run) => {
  for (const field of ["score", "old"]) {
    run({ op: "create", ...definition(field) });
    run({ op: "build" });
  }
  scene.do(put(count, '{"score":'));
  for (let step = 0; step < count; step++) {
    scene.do(put((step * 7_919) % count, valueOf((step * 611) % count)));
    // A flush sorts its rows.
    if (step % 20 === 0) scene.store.flush();
  }
  run({ op: "drop", ...definition("old") });
  run({ op: "create", ...definition("rank") });
  for (let step = 0; step < 5; step++) run({ op: "build" });
  for (let nth = 0; nth < count; nth += 50) scene.delete(scatteredKey(nth));
  scene.store.flush();
  for (let nth = 0; nth < 40; nth++) scene.do(put(2 * count + nth, valueOf(-1, 50_000)));
});

// A unique index of an array has passed most keys. Key 100 is deleted and not swept, and key 200 has a deadline.
const strictState = storedBy((scene, run) => {
  for (let step = 0; step < 600; step++) {
    const nth = (step * 7_919) % 600;
    scene.do(nth === 200 ? { ...withCodes(nth, nth), ttlMs: 5 } : withCodes(nth, nth));
    if (step % 20 === 0) scene.store.flush();
  }
  run({ op: "create", ...strict });
  for (let step = 0; step < 4; step++) run({ op: "build" });
  scene.store.flush();
  scene.delete(withCodes(100).key);
});

function testStored(name: string, run: (scene: Scene) => void, stored = plainState): void {
  test(name, () => {
    ({ file, state } = stored());
    withScene((scene) => {
      scene.store.close();
      writeFileSync(scene.path, file);
      scene.store = openedStore(scene.path);
      scene.goOnAt(scene.store.applied.appliedIndex);
      // New rows are added at the end of the table, which is always cached.
      scene.put("z", "");
      scene.store.flush();
      run(scene);
    });
  });
}

type Limits = readonly [stagesMax: number, pagesMax: number];

function fetchOnly(
  { path, store }: Scene,
  needs: readonly Need[],
  [stagesMax, pagesMax]: Limits,
): void {
  const pages = new Set<number>();
  const erase = (): void => writeFileSync(path, withPagesOnly(file, pages), { flag: "r+" });
  let stages = 0;
  erase();
  for (const stage of store.readRows((rows) => stagesOf(needs, rows))) {
    for (const page of walkThrough(file, state, stage).pages) pages.add(page);
    erase();
    stages++;
  }
  assert.ok(stages <= stagesMax && pages.size <= pagesMax, `${stages} stages, ${pages.size} pages`);
}

const indexesOf = ({ store }: Scene) => store.readRows(indexListIn).indexes;

function testEntry(name: string, entryOf: (scene: Scene) => LogEntry, limits: Limits): void {
  testStored(`${name} and its flush read only fetched pages`, (scene) => {
    const [entry, before] = [entryOf(scene), scene.stateHash];
    fetchOnly(scene, needsOfEntry(entry, scene.store), limits);
    scene.store.apply(entry);
    assert.is(scene.store.flush(), "done");
    assert.is.not(scene.stateHash, before);
  });
}

const range = { start: scatteredKey(1_000), end: scatteredKey(1_100) };
const deleteRange = { op: "deleteRange", range, limit: null } as const;
const append = { op: "append", key: scatteredKey(count), value: utf8Bytes("700}") } as const;

const allOf = (then: TransactionOperation[]): Command => ({
  op: "transaction",
  conditions: [],
  then,
  otherwise: [],
});

const commands: readonly [string, Command, Limits][] = [
  ["a put that moves entries", put(777, valueOf(1_500)), [2, 60]],
  ["a put of a new key", put(count + 1, valueOf(500)), [2, 60]],
  ["a put of a skipped value", put(777, "text"), [2, 60]],
  ["a transaction", allOf([111, 555, 999].map((nth) => put(nth, valueOf(nth)))), [2, 130]],
  ["an append that completes an object", transactionOf([], append), [3, 60]],
  ["a deletion", { op: "delete", key: scatteredKey(777) }, [2, 30]],
  ["a deletion of a range", transactionOf([], deleteRange), [2, 200]],
];
for (const [name, command, limits] of commands)
  testEntry(name, (scene) => scene.commandEntry(command), limits);

const indexCommands: readonly [FieldIndexCommand, Limits][] = [
  [{ op: "create", ...definition("new") }, [1, 30]],
  [{ op: "drop", ...definition("score") }, [1, 30]],
  [{ op: "build" }, [4, 450]],
  [{ op: "sweep" }, [4, 600]],
  [{ op: "clear" }, [3, 300]],
];
for (const [command, limits] of indexCommands)
  testEntry(`"${command.op}"`, (scene) => indexEntry(scene, command), limits);

testStored("the trial of a write reads only fetched pages", (scene) => {
  const machineNumber = machineNumbers.keys;
  const command = encodeCommand(
    allOf([put(777, valueOf(1)), put(count + 1, valueOf(1)), deleteRange]),
  );
  fetchOnly(scene, needsOfWrite({ command, machineNumber }, 0, scene.store), [1, 300]);
  machineOf(machineNumber).effectOf(scene.store, [command]);
});

function claimsOf(scene: Scene, nth: number): string[] {
  const { value } = withCodes(nth, nth);
  return indexesOf(scene).flatMap((each) => claimPrefixesOf(each, objectIn(value)));
}

const strictEntries: readonly [string, (scene: Scene) => LogEntry, op: string][] = [
  ["a put of new claims", (scene) => scene.commandEntry(withCodes(50, 700)), "put"],
  ["a duplicate", (scene) => scene.commandEntry(withCodes(50, 300)), "failed"],
  ["a put that removes dead entries", (scene) => scene.commandEntry(withCodes(50, 100)), "put"],
  [
    "an `expire` of claims",
    (scene) => ({ ...scene.commandEntry({ op: "expire", keys: claimsOf(scene, 200) }), timeMs: 9 }),
    "expired",
  ],
  ["a build", (scene) => indexEntry(scene, { op: "build" }), "transaction"],
  ["a sweep", (scene) => indexEntry(scene, { op: "sweep" }), "transaction"],
];
for (const [name, entryOf, op] of strictEntries) {
  const run = (scene: Scene): void => {
    const [entry, before] = [entryOf(scene), scene.stateHash];
    fetchOnly(scene, needsOfEntry(entry, scene.store), [5, file.byteLength / 4_096]);
    assert.is(scene.store.apply(entry)?.op, op);
    // The flush of hundreds of long entries splits pages beyond the neighbours that a prefetch names.
    if (name === "a build") writeFileSync(scene.path, file, { flag: "r+" });
    assert.is(scene.store.flush(), "done");
    assert.is(scene.stateHash === before, op === "failed");
  };
  testStored(`under a unique index, ${name} reads only fetched pages`, run, strictState);
}

testStored(
  "the trial of a duplicate reads only fetched pages",
  (scene) => {
    const [machineNumber, command] = [machineNumbers.keys, encodeCommand(withCodes(50, 100, 300))];
    fetchOnly(scene, needsOfWrite({ command, machineNumber }, 0, scene.store), [2, 100]);
    assert.equal(machineOf(machineNumber).effectOf(scene.store, [command]).changedKeys, []);
  },
  strictState,
);

// A unique index of 2.0.0 has omitted two keys. More could split an inner page, after which a leaf has other neighbours than the walk has seen.
const narrowState = storedBy((scene, run) => {
  for (let step = 0; step < 600; step++) {
    const nth = (step * 7_919) % 600;
    const row = withCodes(nth, nth);
    scene.do(nth % 400 === 150 ? { ...row, key: `${row.key}/job/7.result` } : row);
    if (step % 20 === 0) scene.store.flush();
  }
  run({ op: "create", ...strict });
  for (let step = 0; step < 5; step++) run({ op: "build" });
});

testStored(
  "a slice that adds omitted keys and its flush read only fetched pages",
  (scene) => {
    const entry = indexEntry(scene, { op: "widen" });
    fetchOnly(scene, needsOfEntry(entry, scene.store), [16, 300]);
    scene.store.apply(entry);
    assert.equal([scene.store.flush(), indexesOf(scene)[0]?.queueNames], ["done", "all"]);
  },
  narrowState,
);

const page = {
  ...wholeQuery,
  range: entryRange(1, { equals: [], start: 500, end: 700 }),
  limit: 20,
};
const large = { ...wholeQuery, range: entryRange(1, { equals: [] }) };
const queries: readonly [string, Query, found: number, Limits][] = [
  ["a page with dead entries", page, 20, [4, 80]],
  ["a long page in reverse", { ...page, limit: 150, reverse: true }, 150, [8, 250]],
  ["a page of large values", large, 20, [2, 450]],
  ["a page of the keys of large values", { ...large, keysOnly: true, limit: 30 }, 30, [2, 120]],
  ["a count", { type: "count", range: page.range, limit: 1_000 }, 196, [7, 300]],
  [
    "a part of a count",
    { type: "count", range: page.range, limit: 1_000, goneMax: 200 },
    22,
    [3, 100],
  ],
];
for (const [name, query, found, limits] of queries) {
  testStored(`${name} reads only fetched pages`, (scene) => {
    fetchOnly(scene, needsOf(query), limits);
    const result = scene.store.lookup(query);
    if (result.type === "list") assert.equal([result.rows.length, result.more], [found, true]);
    else assert.is(result.type === "count" && result.count, found);
  });
}

testStored("a count fetches no rows after the sweep", (scene) => {
  scene.store.apply(indexEntry(scene, { op: "sweep" }));
  scene.store.flush();
  const query = { type: "count", range: page.range, limit: 1_000 } as const;
  fetchOnly(scene, needsOf(query), [1, 30]);
  scene.store.lookup(query);
});

testStored("while the rows are cached, only a sample of the stages runs", (scene) => {
  scene.put("z", "");
  while (scene.store.isCold) scene.store.prefetch([{ kind: "key", key: "z", use: "read" }]);
  const [need] = needsOfEntry(scene.commandEntry(put(1, "{}")), scene.store);
  assert.ok(need?.kind === "stages");
  let runs = 0;
  function* stages() {
    runs++;
    yield [];
  }
  for (let nth = 0; nth < 1_000; nth++) scene.store.prefetch([{ ...need, stages }]);
  assert.ok(runs > 0 && runs <= 50, `${runs} runs`);
});

test.run();
