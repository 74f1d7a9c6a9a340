/** Applying beside checkpoints, and what they cut off the file. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../server/app/domains.ts";
import { Applier } from "../../../../server/replica/loop/applier.ts";
import type { DiskMonitor } from "../../../../server/replica/loop/space/disk-monitor.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import type { AppliedChecksums } from "../../../../server/replica/loop/replica-comparison.ts";
import { index, type LogEntry, type Index } from "../../../../server/raft/entry.ts";
import type { Raft } from "../../../../server/raft/raft.ts";
import type { StateMachine } from "../../../../server/state/port/port.ts";

const limits = { ...defaultLimits, flushBytes: 100, checkpointBytes: 1_000 };

/** Entries of ten bytes, one at a time and without end; a transaction is as large as what is in it. */
function endless(
  syncSome: () => Index | "more",
  role = { kind: "follower" },
  {
    entryBytes = 10,
    freeBytes = 0,
    checkpointBytesMax = Infinity,
    ...changed
  }: Partial<typeof limits> & {
    entryBytes?: number;
    freeBytes?: number;
    checkpointBytesMax?: number;
  } = {},
) {
  let applied = 0;
  const machine = {
    applied: { appliedIndex: 0 },
    unflushedBytes: 0,
    unsyncedBytes: 0,
    unflushedRows: 0,
    writtenPart: 1,
    isFlushing: false,
    scatteredPages: (_bytes: number): number => 0,
    apply(_entry: LogEntry) {
      applied++;
      this.unflushedBytes += entryBytes;
      this.unsyncedBytes += entryBytes;
      return null;
    },
    flushSome() {
      this.unflushedBytes = 0;
      return "done";
    },
    syncSome,
  };
  const log = { commitIndex: Infinity, stableIndex: Infinity, pendingSnapshot: null };
  const raft = {
    role,
    get log() {
      return { ...log, appliedIndex: applied };
    },
    toApply: () => [{ index: index(applied + 1) }],
    applied: () => {},
  };
  const clock = { nowMs: 0, monotonicMs: (): number => clock.nowMs, wallMs: () => 0 };
  const shrinker = { tick: () => false };
  const applier = new Applier({
    shrinker,
    clock,
    machine: machine as unknown as StateMachine,
    raft: raft as unknown as Raft,
    disk: {
      own: "ok",
      freeBytes,
      neededBytes: 0,
      checkpointBytesMax,
      foundRoom: () => {},
    } as unknown as DiskMonitor,
    limits: { ...limits, ...changed },
    checksums: { note: () => {} } as unknown as AppliedChecksums,
    answer: () => {},
    synced: () => {
      machine.unsyncedBytes = machine.unflushedBytes;
    },
  });
  return { applier, shrinker, clock, machine, applied: () => applied };
}

test("whoever applies faster than the disk syncs waits for it, and goes on then", () => {
  let isSynced = false;
  const { applier, machine, applied } = endless(() => (isSynced ? index(1) : "more"));
  let runs = 0;
  while (applier.run() === "more") assert.ok(++runs < 10_000, "it waits");
  assert.ok(machine.unsyncedBytes >= 8_000 && machine.unsyncedBytes < 8_200);
  applier.tick(25);
  assert.is(applier.run(), "done", "the sync is not over");
  isSynced = true;
  applier.tick(50);
  const before = applied();
  assert.is(applier.run(), "more");
  assert.ok(applied() > before);
});

test("a tick begins no further part of a flush when its time is over", () => {
  const { applier, clock, machine } = endless(() => "more");
  machine.isFlushing = true;
  machine.flushSome = () => {
    clock.nowMs += 3;
    return "more";
  };
  applier.tick(0);
  assert.is(clock.nowMs, 9);
});

test("a leader goes on", () => {
  const { applier } = endless(() => "more", { kind: "leader" });
  for (let run = 0; run < 1_000; run++) assert.is(applier.run(), "more");
});

test("on a small disk, a leader applies no more during a checkpoint than the reserve covers", () => {
  let isSynced = false;
  const sizes = { checkpointBytesMax: 2_000 };
  const syncSome = () => (isSynced ? index(1) : "more");
  const { applier, machine } = endless(syncSome, { kind: "leader" }, sizes);
  let runs = 0;
  while (applier.run() === "more") assert.ok(++runs < 10_000, "it waits");
  assert.is(machine.unflushedBytes, 500);
  isSynced = true;
  applier.tick(25);
  assert.is(applier.run(), "more");
});

test("rows that are scattered are committed and synced before as much is gathered as may be", () => {
  let syncs = 0;
  const { applier, machine, applied } = endless(() => {
    syncs++;
    return index(applied());
  });
  const committedAt: number[] = [];
  machine.scatteredPages = (bytes) => {
    assert.is(bytes, limits.flushBytes);
    return machine.unflushedBytes >= 30 ? limits.flushPages : limits.flushPages - 1;
  };
  const flushSome = machine.flushSome.bind(machine);
  machine.flushSome = () => {
    committedAt.push(machine.unflushedBytes);
    return flushSome();
  };
  while (committedAt.length < 4) applier.run();
  const [first, ...others] = committedAt;
  assert.is(first, 10, "nothing was committed for long");
  assert.equal([...new Set(others)], [30]);
  assert.is(syncs, others.length);
});

test("a checkpoint follows when the shrinking asks for one", () => {
  let syncs = 0;
  const { applier, shrinker } = endless(() => index(++syncs));
  let ticks = 0;
  shrinker.tick = () => ++ticks === 3;
  for (let ms = 25; ms < 250; ms += 25) applier.tick(ms);
  assert.is(syncs, 1);
});

/** The number of entries between two flushes. */
function entriesPerFlush(options: Parameters<typeof endless>[2], writtenPart = 1) {
  const sizes = { flushBytes: 10_000, checkpointBytes: 1e6, freeBytes: 1e12, ...options };
  const { applier, machine, applied } = endless(() => index(1), undefined, sizes);
  const flushedAt: number[] = [];
  machine.writtenPart = writtenPart;
  machine.flushSome = () => {
    flushedAt.push(applied());
    machine.unflushedBytes = 0;
    return "done";
  };
  while (flushedAt.length < 3) applier.run();
  return Number(flushedAt[2]) - Number(flushedAt[1]);
}

test("only small rows on a disk with plenty of space wait for a larger flush", () => {
  assert.is(entriesPerFlush({ entryBytes: 100 }), 300);
  assert.is(entriesPerFlush({ entryBytes: 1_000 }), 10);
  assert.is(entriesPerFlush({ entryBytes: 100, freeBytes: 1e7 }), 100);
});

test("after a flush that wrote less than estimated, the next is at most twice as large, and only with plenty of space", () => {
  const sizes = { checkpointBytes: 1_000 };
  const counts = [1, 0.75, 0.01].map((part) => entriesPerFlush(sizes, part));
  assert.equal(counts, [300, 400, 600]);
  assert.is(entriesPerFlush({ ...sizes, freeBytes: 20_000 }, 0.01), 100);
});

test("the changes that a crash makes a node apply again are limited, however small they are", () => {
  assert.is(entriesPerFlush({ entryBytes: 1, flushChanges: 70 }), 70);
});

test("the rows that wait in memory are limited, however few changes the results show", () => {
  const sizes = { flushBytes: 1e9, checkpointBytes: 1e12, freeBytes: 1e15, flushChanges: 70 };
  const { applier, machine, applied } = endless(() => index(1), undefined, sizes);
  const flushedAt = [0];
  const get = () => 10 * (applied() - Number(flushedAt.at(-1)));
  Object.defineProperty(machine, "unflushedRows", { get });
  machine.flushSome = () => (flushedAt.push(applied()), "done");
  while (flushedAt.length < 4) applier.run();
  assert.equal(flushedAt.slice(1, 4), [1, 8, 15]);
});

test.run();
