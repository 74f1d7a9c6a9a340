/** The leader proposes the slices for indexes of values. The nodes have real databases, and the time is simulated. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import type { Replica } from "../../../../server/replica/loop/replica.ts";
import { SharedResources } from "../../../../server/replica/sharing/shared-resources.ts";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";
import type { MachineNumber } from "../../../../server/state/commands/command-header.ts";
import {
  encodeIndexCommand,
  indexMachineNumber,
} from "../../../../server/domains/indexes/state/field-index.ts";
import { afterEveryKey, prefixRange } from "../../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { progressIn } from "../../../../server/domains/indexes/state/index-rows.ts";
import { partsIn } from "../../../../server/domains/indexes/state/removed-keys.ts";
import {
  buildBytesMax,
  dueSlices,
  sliceKeys,
} from "../../../../server/domains/indexes/state/slices.ts";
import { isActive, knownFeatures } from "../../../../server/state/features/known-features.ts";
import type { FileSyncs } from "../../../../storage/state/checkpoint.ts";
import type { KeyValueStore } from "../../../../storage/state/key-value-store.ts";
import { checkIndexes } from "../../../sim/index-checks.ts";
import { Scene } from "../../../storage/store-scene.ts";
import { TestTime } from "../../../test-time.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

const { tickMs } = defaultLimits;
const root = mkdtempSync(join(tmpdir(), "kv-index-steps-"));
const stores: KeyValueStore[] = [];
test.after(() => {
  for (const store of stores) store.close();
  rmSync(root, { recursive: true });
});

/** A sync on another thread would never end in simulated time. */
const noSyncs: FileSyncs = { begin: (_, done) => done(null), now: () => {}, start: null };

function database(): KeyValueStore {
  const { store } = new Scene(join(root, `${stores.length}.sqlite`), noSyncs);
  stores.push(store);
  return store;
}

class Cluster extends SimulatedNodes {
  #nextKey = 100_000;

  constructor(count: number, limits = {}, more = {}) {
    const logSizes = { segmentBytes: 64 << 10, preallocateBytes: 64 << 10 };
    super({ count, database, features: knownFeatures, logSizes, limits, ...more });
    this.awaitLeader();
    this.time.until(() => isActive(this.leading.configurations.committed, "indexes"), 5_000);
  }

  get leading(): Replica {
    return this.replica(must(this.leader, "a node leads"));
  }

  get due(): string[] {
    return this.leading.machine.readRows(dueSlices);
  }

  /** The number of entries in the first index. */
  get entries(): number {
    return this.leading.machine.readRows((rows) => progressIn(rows, 1).entries);
  }

  #write(command: Uint8Array, machineNumber?: MachineNumber): void {
    const results: string[] = [];
    this.leading.write(
      command,
      (answer) => results.push(answer.ok ? answer.result.op : answer.error),
      machineNumber,
    );
    this.time.until(() => results.length > 0, 1_000);
    assert.equal(results, ["transaction"]);
  }

  change(op: "create" | "drop", field = "a"): void {
    this.#write(
      encodeIndexCommand({ op, prefix: "k", fields: [field], flat: false }),
      indexMachineNumber,
    );
  }

  /** Creates keys that follow all earlier keys. */
  append(count: number, text = '{"a":1}', more = {}): void {
    const put = { op: "put", value: new TextEncoder().encode(text), contentType: null } as const;
    const puts = Array.from({ length: count }, () => ({
      ...put,
      ...more,
      key: `k${this.#nextKey++}`,
    }));
    while (puts.length > 0) {
      const then = puts.splice(0, text.length > 1_000 ? 1 : 128);
      this.#write(encodeCommand({ op: "transaction", conditions: [], then, otherwise: [] }));
    }
  }

  remove(limit: number): void {
    this.#write(
      encodeCommand(transactionOf([], { op: "deleteRange", range: prefixRange("k"), limit })),
    );
  }

  /** Waits for the last slice, and recomputes the indexes. */
  finish(limitMs = 1_000): void {
    this.time.until(() => this.due.length === 0, limitMs);
    const backlog = this.leading.machine.readRows((rows) =>
      checkIndexes(
        rows.scan({ start: "", end: afterEveryKey }, { reverse: false, keysOnly: false }),
      ),
    );
    assert.equal(backlog, { builds: 0, clears: 0, removedKeys: 0 });
  }
}

for (const [what, keysPerSlice, text] of [
  ["many keys", sliceKeys, "{}"],
  ["large values", 2, "x".repeat(0.99 * buildBytesMax)],
] as const) {
  test(`a build ends although ${what} are created ahead of it`, () => {
    const cluster = new Cluster(1);
    cluster.append(2 * keysPerSlice, text);
    cluster.change("create");
    for (let ticks = 0; cluster.due.includes("build"); ticks++) {
      assert.ok(ticks < 6, "the build does not catch up");
      cluster.append(1.5 * keysPerSlice, text);
      cluster.time.run(tickMs);
    }
    cluster.finish();
  });
}

for (const [fields, keysPerTick] of [
  ["a", 600],
  ["abcd", 2_200],
] as const) {
  test(`sweeps keep up with ${keysPerTick} created and deleted keys in each tick`, () => {
    const cluster = new Cluster(1);
    for (const field of fields) cluster.change("create", field);
    cluster.finish();
    cluster.time.run(tickMs / 2);
    for (let tick = 0; tick < 2; tick++) {
      cluster.append(keysPerTick, "skipped");
      cluster.remove(keysPerTick);
      cluster.time.run(tickMs);
      assert.is(
        cluster.leading.machine.readRows((rows) => [...partsIn(rows)].flat().length),
        0,
      );
    }
    cluster.finish();
  });
}

test("expiry, sweeps, checkpoints and the trimming of the log keep up with steady writers", () => {
  const cluster = new Cluster(1, {
    logEntriesMax: 64,
    logTailBytesMin: 1 << 10,
    logBytesMax: 256 << 10,
  });
  cluster.change("create");
  const keysPerTick = 2_560;
  for (let tick = 0; tick < 12; tick++) {
    cluster.append(keysPerTick, "skipped", { ttlMs: 1 });
    cluster.time.run(tickMs);
  }
  const { info, machine: state } = cluster.leading;
  const removed = state.readRows((rows) => [...partsIn(rows)].flat().length);
  const overdue = state.readRows((rows) => rows.deadlines.count);
  assert.ok(overdue <= 2 * keysPerTick, `${overdue} overdue keys`);
  assert.ok(removed <= 2 * keysPerTick, `${removed} removed keys`);
  assert.ok(
    info.firstLogIndex > info.lastLogIndex / 3,
    `${info.firstLogIndex} to ${info.lastLogIndex}`,
  );
});

test("a build takes several slices in a tick only while no client uses the node", () => {
  const cluster = new Cluster(1);
  cluster.append(60 * sliceKeys);
  cluster.change("create");
  const slicesIn = (ticks: number, request = () => {}) => {
    const before = cluster.entries;
    for (let tick = 0; tick < ticks; tick++) {
      request();
      cluster.time.run(tickMs);
    }
    return (cluster.entries - before) / sliceKeys;
  };
  assert.ok(slicesIn(15, () => cluster.leading.read(() => {})) <= 15);
  assert.ok(slicesIn(15) > 25);
});

/** Groups on one node, each with a build that has just begun. Applying a slice takes `sliceMs`. */
function slowBuilds(groupCount: number, sliceMs: number) {
  const time = new TestTime();
  const shared = new SharedResources(defaultLimits, time.clock());
  const groups = Array.from(
    { length: groupCount },
    () => new Cluster(1, {}, { time, sharedBy: () => shared }),
  );
  for (const group of groups) group.append(8 * sliceKeys);
  for (const group of groups) group.change("create");
  const slices: { readonly startMs: number; readonly group: Cluster }[] = [];
  for (const group of groups) {
    const { machine } = group.leading;
    const apply = machine.apply.bind(machine);
    machine.apply = (entry) => {
      if (entry.data[0] === indexMachineNumber) {
        slices.push({ startMs: time.nowMs, group });
        time.nowMs += sliceMs;
      }
      return apply(entry);
    };
  }
  return { time, groups, slices };
}

for (const [what, sliceMs, hasRequests] of [
  ["beside requests", 100, true],
  ["without requests, if a slice stalls the node", 400, false],
] as const) {
  test(`the builds of all groups leave half of a slow node ${what}`, () => {
    const { time, groups, slices } = slowBuilds(3, sliceMs);
    while (groups.some(({ due }) => due.length > 0)) {
      assert.ok(slices.length < 100 && time.nowMs < 100_000, "the builds do not end");
      if (hasRequests) groups[0]?.leading.read(() => {});
      time.run(tickMs);
    }
    // The first wave of a group has no measurement before it.
    const later = slices.slice(2 * groups.length);
    const spanMs = must(later.at(-1), "a slice").startMs - must(later[0], "a slice").startMs;
    const share = ((later.length - 1) * sliceMs) / spanMs;
    assert.ok(share > 0.35 && share <= 0.5, `${share}`);
    assert.is(new Set(later.slice(0, groups.length).map(({ group }) => group)).size, groups.length);
  });
}

test("a slow node stays ready while many groups build", () => {
  const { time, groups, slices } = slowBuilds(8, 400);
  const isBuilding = (): boolean => groups.some(({ due }) => due.length > 0);
  // The first wave of a group has no measurement before it.
  time.until(() => slices.length > 2 * groups.length, 100_000);
  for (; isBuilding(); time.run(tickMs))
    assert.ok(
      groups.every(({ leading }) => leading.info.isCaughtUp),
      `${slices.length} slices`,
    );
});

test("an idle leader takes a slice in each tick, and then rests again", () => {
  const cluster = new Cluster(3);
  const idleEvents = (): number => {
    cluster.time.run(30_000);
    const endMs = cluster.time.nowMs + 10_000;
    let events = 0;
    cluster.time.until(() => ++events > 0 && cluster.time.nowMs >= endMs, 20_000);
    return events;
  };
  cluster.append(6 * sliceKeys);
  const before = idleEvents();
  assert.ok(before < (3 * 10_000) / tickMs, `the nodes do not rest: ${before} events`);
  for (const change of [
    () => cluster.change("create"),
    () => cluster.remove(3 * sliceKeys),
    () => cluster.change("drop"),
  ]) {
    change();
    assert.is(cluster.due.length, 1);
    cluster.finish(9 * tickMs);
    const after = idleEvents();
    assert.ok(after < 1.1 * before, `${after} events, and ${before} without an index`);
  }
});

test("a quota pauses a build but no sweep or clear, and the build resumes without a request", () => {
  const cluster = new Cluster(1);
  cluster.append(3 * sliceKeys);
  cluster.change("create");
  cluster.change("create", "b");
  cluster.time.until(() => cluster.entries > 0, 1_000);
  cluster.quotaBytes = 1;
  cluster.remove(10);
  cluster.change("drop", "b");
  cluster.time.run(30_000);
  assert.equal([cluster.due, cluster.entries], [["build"], sliceKeys - 10]);
  cluster.quotaBytes = null;
  cluster.finish(5_000);
  assert.is(cluster.entries, 3 * sliceKeys - 10);
});

test("a new leader continues a build", () => {
  const cluster = new Cluster(3);
  cluster.append(5 * sliceKeys);
  cluster.change("create");
  cluster.time.until(() => cluster.entries >= 2 * sliceKeys, 1_000);
  cluster.crash(cluster.awaitLeader());
  cluster.awaitLeader();
  assert.equal(cluster.due, ["build"]);
  assert.ok(cluster.entries >= sliceKeys);
  cluster.finish();
  assert.is(cluster.entries, 5 * sliceKeys);
});

test("an upgrade adds the omitted keys to a strict index on all replicas, also after a crash", () => {
  const cluster = new Cluster(3, {}, { features: [] });
  const omitted = Array.from({ length: 3 * sliceKeys }, (_, at) => `k/job/${at}.result`);
  const puts = omitted.map((key) => cluster.put(cluster.awaitLeader(), key, '{"tags":[1]}'));
  cluster.time.until(() => puts.every(({ answer }) => answer !== null), 2_000);
  cluster.change("create", "tags[]");
  cluster.time.until(() => cluster.due.join() === "widen", 1_000);
  const ids = cluster.running;
  const entriesOn = (id: (typeof ids)[number]): number =>
    cluster.replica(id).machine.readRows((rows) => progressIn(rows, 1).entries);
  for (const id of ids) {
    cluster.crash(id);
    cluster.host(id).features = knownFeatures;
    cluster.start(id);
  }
  cluster.time.until(() => ids.some((id) => entriesOn(id) > 0), 10_000);
  cluster.crash(cluster.awaitLeader());
  cluster.start(
    must(
      ids.find((id) => !cluster.running.includes(id)),
      "a node is down",
    ),
  );
  cluster.time.until(() => ids.every((id) => entriesOn(id) === omitted.length), 10_000);
  cluster.awaitLeader();
  cluster.finish();
});

test.run();
