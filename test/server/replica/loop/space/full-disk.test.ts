/** Disks that fill up under running nodes: nothing ends, nothing is lost, and it goes on by itself. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits, type Limits } from "../../../../../server/limits.ts";
import type { WriteAnswer } from "../../../../../server/replica/loop/pending-writes.ts";
import { encodeJson } from "../../../../../server/protocol/peer-json.ts";
import { index, nodeId, term, type NodeId } from "../../../../../server/raft/entry.ts";
import { encodeCommand } from "../../../../../server/state/commands/command-codec.ts";
import { SimulatedNodes } from "../../../nodes-scene.ts";
import type { TestMachine } from "../../../test-machine.ts";

type Call = { answer: WriteAnswer | null };

const refused: WriteAnswer = { ok: false, error: "noSpace", outcome: "not_applied" };
/** Longer than a disk is looked at, and its word is carried to the leader. */
const reportMs = 2 * defaultLimits.diskCheckMs;
/** Free for one record and no more. */
const crumbs = 100;

const other = (nodes: SimulatedNodes, ...not: NodeId[]): NodeId =>
  nodes.ids.find((id) => !not.includes(id)) ?? nodeId(0);

/** Of `id`'s disk `bytes` stay free. */
function fill(nodes: SimulatedNodes, id: NodeId, bytes: number): void {
  const { disk } = nodes.host(id);
  disk.capacityBytes = 1 << 20;
  disk.capacityBytes -= disk.space().freeBytes - bytes;
}

function empty(nodes: SimulatedNodes, ...ids: NodeId[]): void {
  for (const id of ids) nodes.host(id).disk.capacityBytes = Infinity;
}

function remove(nodes: SimulatedNodes, id: NodeId, key: string): Call {
  const call: Call = { answer: null };
  nodes.replica(id).write(encodeCommand({ op: "delete", key }), (answer) => {
    call.answer = answer;
  });
  return call;
}

function answered(nodes: SimulatedNodes, call: Call, limitMs = 1_000): WriteAnswer | null {
  nodes.time.until(() => call.answer !== null, limitMs);
  return call.answer;
}

function read(nodes: SimulatedNodes, id: NodeId, key: string): string | undefined | null {
  const call = nodes.get(id, key);
  nodes.time.until(() => call.answer !== null, 1_000);
  return call.answer;
}

/** `dataBytes` follow the rows at once, and not only at checkpoints. `stateBytes` decide the watermark. */
function measure(machine: TestMachine): void {
  const get = () => [...machine.rows].reduce((sum, { value }) => sum + value.length, 0);
  Object.defineProperty(machine, "dataBytes", { get });
  machine.fixSizes({ stateBytes: 12 << 10 });
}

function started(limits: Partial<Limits> = {}): {
  nodes: SimulatedNodes;
  leader: NodeId;
} {
  const nodes = new SimulatedNodes({
    count: 3,
    onOpened: measure,
    limits: { diskFreeBytesMin: 0, ...limits },
  });
  const leader = nodes.awaitLeader();
  assert.ok(answered(nodes, nodes.put(leader, "a", "1"))?.ok);
  return { nodes, leader };
}

function assertAlive(nodes: SimulatedNodes): void {
  for (const id of nodes.ids) assert.is(nodes.host(id).died, null, `node ${id}`);
}

test("a new leader knows at once that no majority has room", () => {
  const nodes = new SimulatedNodes({ count: 5, limits: { diskFreeBytesMin: 1_000 } });
  const first = nodes.awaitLeader();
  const low = nodes.ids.filter((id) => id !== first).slice(2);
  for (const id of low) fill(nodes, id, 500);
  nodes.time.run(reportMs);
  nodes.crash(first);
  const next = nodes.awaitLeader();
  assert.equal(answered(nodes, nodes.put(next, "b", "2")), refused);
});

test("little room on most disks refuses puts on every node; deletes and reads go on", () => {
  for (const poor of ["leader", "follower"]) {
    const { nodes, leader } = started({ diskFreeBytesMin: 1_000 });
    const low = poor === "leader" ? leader : other(nodes, leader);
    for (const id of [low, other(nodes, leader, low)]) fill(nodes, id, 500);
    nodes.time.run(reportMs);
    assert.is(nodes.replica(low).info.disk.room, "low");
    assert.is(nodes.replica(low).info.othersWithRoom.length, 1);
    for (const id of nodes.ids) {
      assert.equal(answered(nodes, nodes.put(id, "b", "2")), refused);
      assert.is(read(nodes, id, "a"), "1");
    }
    assert.ok(answered(nodes, remove(nodes, other(nodes, leader, low), "a"))?.ok);
    const { info } = nodes.replica(nodes.awaitLeader());
    const { commitIndex } = info;
    assert.equal(answered(nodes, nodes.put(leader, "b", "2")), refused);
    assert.is(info.lastLogIndex, commitIndex, "it never entered the log");
    empty(nodes, low);
    nodes.time.run(reportMs + defaultLimits.leaderlessHoldMs);
    assert.ok(answered(nodes, nodes.put(low, "b", "2"))?.ok);
  }
});

test("low disks stop additions until their reports end, also after a stall", () => {
  const { nodes, leader } = started();
  const allowance = { dataBytes: 1 << 20, usableBytes: 1 << 20 };
  const body = encodeJson({ kind: "allowance", room: "low", hasLeft: false, allowance });
  for (const id of nodes.ids.filter((each) => each !== leader))
    nodes.deliver(leader, id, { type: "ask", requestId: 0, body });
  assert.equal(answered(nodes, nodes.put(leader, "b", "2")), refused);
  nodes.time.nowMs += 60_000;
  nodes.time.run(100);
  assert.equal(answered(nodes, nodes.put(leader, "b", "2")), refused);
  nodes.time.run(defaultLimits.leaderlessHoldMs);
  assert.ok(answered(nodes, nodes.put(leader, "b", "2"))?.ok);
});

/** The disk has `bytes` free, and is so large that its watermark is `diskFreeBytesMin`. The data counts too. */
function shrink(nodes: SimulatedNodes, id: NodeId, bytes: number): void {
  const host = nodes.host(id);
  const sizeBytes = host.machine.dataBytes + bytes;
  host.disk.space = () => ({
    freeBytes: Math.max(0, sizeBytes - host.machine.dataBytes),
    totalBytes: 2 ** 40,
  });
}

const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);

function add(nodes: SimulatedNodes, id: NodeId, count: number): void {
  for (const key of keysOf(count)) {
    assert.ok(answered(nodes, nodes.put(id, key, "x".repeat(1_000)))?.ok, key);
    nodes.time.run(50);
  }
}

/** One disk has 40 kB left, and the data has grown by `count` kB since. */
function outgrown(count: number, role = "follower", limits: Partial<Limits> = {}) {
  const { nodes, leader: first } = started({ diskFreeBytesMin: 50_000, ...limits });
  const poor = role === "leader" ? first : other(nodes, first);
  shrink(nodes, poor, 40_000);
  nodes.time.run(2 * reportMs);
  assert.ok(answered(nodes, nodes.put(poor, "b", "2"))?.ok, "it serves within its allowance");
  add(nodes, other(nodes, poor), count);
  const { info } = nodes.replica(poor);
  assert.ok(info.isLeftBehind && !info.isCaughtUp);
  assert.ok(info.disk.freeBytes > 25_000, "the disk keeps most of its space");
  const leader = nodes.awaitLeader();
  return { nodes, leader, poor, third: other(nodes, leader, poor) };
}

const awaitReturn = (nodes: SimulatedNodes, id: NodeId): void =>
  nodes.time.until(() => nodes.replica(id).info.isCaughtUp, 20_000);

const shortLog = { logEntriesMax: 16, logTailBytesMin: 4_000, logBytesMax: 20_000 };

for (const role of ["follower", "leader"]) {
  test(`a ${role} whose disk is outgrown falls behind, holds no request, and returns with room`, () => {
    const { nodes, leader, poor } = outgrown(30, role);
    const rejected = { ok: false, error: "leftBehind", outcome: "not_applied" };
    assert.equal(answered(nodes, nodes.put(poor, "c", "3"), 0), rejected);
    assert.is(read(nodes, poor, "a"), "error: leftBehind");
    const sent = new Set<string>();
    nodes.onMessage = (_, to, { type }) => (to === poor && sent.add(type), 1);
    add(nodes, leader, 30);
    assert.ok(sent.has("heartbeat") && !sent.has("append"));
    shrink(nodes, poor, 1e9);
    awaitReturn(nodes, poor);
    assert.is(read(nodes, poor, "k29")?.length, 1_000);
    assertAlive(nodes);
  });
}

test("a suspended voter reports to a leader that has joined without its knowledge, and obeys it", () => {
  const { nodes, poor } = outgrown(30);
  const [replica, newcomer] = [nodes.replica(poor), nodeId(4)];
  const sent = new Set<string>();
  nodes.onMessage = (_, to, message) => {
    const isReport = message.type === "ask" && Buffer.from(message.body).includes("allowance");
    if (to === newcomer) sent.add(isReport ? "allowance" : message.type);
    return "lost";
  };
  const ofLeader = { term: term(replica.leadership.term + 1), commitIndex: index(0) };
  const body = encodeJson({ kind: "leave", term: ofLeader.term, isSuspended: true });
  for (let beat = 0; beat < 20; beat++) {
    sent.delete("readIndex");
    replica.receive(newcomer, { type: "heartbeat", ...ofLeader, readRound: 0 }, "new");
    replica.receive(newcomer, { type: "ask", requestId: 0, body }, "new");
    nodes.time.run(500);
  }
  assert.ok(sent.has("allowance"));
  assert.not(sent.has("readIndex"), "it is still suspended");
});

test("a voter that can still write ends its pending writes before it is suspended", () => {
  const { nodes, leader } = started({ diskFreeBytesMin: 500_000 });
  const poor = other(nodes, leader);
  shrink(nodes, poor, 100_000);
  nodes.time.run(reportMs);
  const calls: Call[] = [];
  while (!nodes.replica(poor).info.isLeftBehind && calls.length < 200) {
    calls.push(nodes.put(poor, `k${calls.length}`, "x".repeat(1_000)));
    nodes.time.run(1);
  }
  assert.ok(nodes.replica(poor).info.isLeftBehind && calls.at(-1)?.answer === null);
  assert.ok(calls.every((call) => answered(nodes, call)?.ok));
});

test("the log stays bounded beside a suspended voter, which returns by a snapshot", () => {
  const { nodes, leader, poor } = outgrown(20, "follower", shortLog);
  for (let cycle = 0; cycle < 10; cycle++) add(nodes, leader, 20);
  const { firstLogIndex, lastLogIndex } = nodes.replica(leader).info;
  assert.ok(lastLogIndex - firstLogIndex < 100);
  assert.not.match(nodes.notices.join(), "snapshot");
  shrink(nodes, poor, 1e9);
  awaitReturn(nodes, poor);
  assert.match(nodes.notices.join(), "installed the snapshot");
});

test("deletes bring a suspended voter back: by the log if the missed entries fit, else by a snapshot", () => {
  for (const count of [15, 100]) {
    const { nodes, leader, poor } = outgrown(count, "follower", {
      ...shortLog,
      logEntriesMax: 50,
      logTailBytesMin: 15_000,
      logBytesMax: 1e6,
    });
    for (const key of keysOf(count)) assert.ok(answered(nodes, remove(nodes, leader, key))?.ok);
    awaitReturn(nodes, poor);
    assert.is(nodes.notices.join().includes("installed the snapshot"), count === 100);
    assert.is(read(nodes, poor, "k0"), undefined);
  }
});

for (const fault of ["the other follower ends", "the other follower hangs", "the leader ends"]) {
  test(`if ${fault}, a suspended voter follows again: puts are refused, and deletes go on`, () => {
    const { nodes, leader, third } = outgrown(20);
    if (fault.endsWith("hangs")) nodes.onMessage = (from) => (from === third ? "lost" : 1);
    else nodes.crash(fault === "the leader ends" ? leader : third);
    nodes.time.run(4_000);
    const left = fault === "the leader ends" ? third : leader;
    assert.equal(answered(nodes, nodes.put(left, "c", "3")), refused);
    assert.ok(answered(nodes, remove(nodes, left, "k19"))?.ok);
  });
}

test("the restart of another voter does not fill the disk of a voter that is far behind", () => {
  const { nodes, leader, poor, third } = outgrown(100);
  nodes.crash(third);
  nodes.time.run(2_000);
  assert.equal(answered(nodes, remove(nodes, leader, "a")), refused);
  assert.ok(nodes.replica(leader).info.rejectsAllWrites);
  assert.ok(nodes.replica(poor).info.disk.freeBytes > 25_000);
  nodes.start(third);
  nodes.time.run(reportMs);
  assert.ok(answered(nodes, nodes.put(leader, "c", "3"))?.ok);
});

test("eight growing replicas on one low disk leave a part of its space free", () => {
  const { nodes, leader } = started({ diskFreeBytesMin: 500_000 });
  const poor = other(nodes, leader);
  const { disk, machine } = nodes.host(poor);
  const freeBytes = (): number => Math.max(0, 400_000 - 8 * machine.dataBytes);
  disk.space = () => ({ freeBytes: freeBytes(), totalBytes: 2 ** 40 });
  nodes.time.run(reportMs);
  add(nodes, leader, 100);
  assert.ok(nodes.replica(poor).info.isLeftBehind);
  assert.ok(freeBytes() > 100_000, `${freeBytes()} bytes are free`);
});

/** One disk is low, with 200 kB left for its log. */
function withLowLog() {
  const { nodes, leader } = started({
    diskFreeBytesMin: 500_000,
    appendBytesMax: 4_000,
    inflightBytesMax: 32_000,
  });
  const poor = other(nodes, leader);
  const { disk } = nodes.host(poor);
  fill(nodes, poor, 200_000);
  const space = disk.space.bind(disk);
  disk.space = (...given) => ({ ...space(...given), totalBytes: 2 ** 40 });
  nodes.time.run(reportMs);
  assert.is(nodes.replica(poor).info.disk.room, "low");
  return { nodes, leader, poor, third: other(nodes, leader, poor) };
}

test("overwrites do not fill a low disk with its log, so deletes go on when another voter ends", () => {
  const { nodes, leader, third } = withLowLog();
  for (let cycle = 0; cycle < 100; cycle++) add(nodes, leader, 5);
  assert.not.match(nodes.warnings.join(), /the disk is full|falls behind/);
  nodes.crash(third);
  assert.ok(answered(nodes, remove(nodes, leader, "a"))?.ok);
});

test("a needed voter takes more missed entries than its disk holds, if the data fits", () => {
  const { nodes, leader, poor, third } = withLowLog();
  add(nodes, leader, 80);
  assert.ok(nodes.replica(poor).info.isLeftBehind);
  for (let cycle = 0; cycle < 100; cycle++) add(nodes, leader, 5);
  nodes.crash(third);
  nodes.time.run(4_000);
  assert.ok(answered(nodes, remove(nodes, leader, "a"))?.ok);
});

test("a suspended voter writes nothing, and outlasts a restart on a disk that others have filled", () => {
  const { nodes, leader, poor } = withLowLog();
  add(nodes, leader, 80);
  const { freeBytes } = nodes.host(poor).disk.space();
  add(nodes, leader, 200);
  assert.ok(nodes.host(poor).disk.space().freeBytes >= freeBytes);
  fill(nodes, poor, 0);
  nodes.crash(poor);
  nodes.start(poor);
  add(nodes, leader, 100);
  empty(nodes, poor);
  awaitReturn(nodes, poor);
  assert.is(read(nodes, poor, "k199")?.length, 1_000);
  assertAlive(nodes);
});

test("a suspended voter can start again with an empty directory", () => {
  const { nodes, poor } = outgrown(20);
  nodes.wipe(poor);
  nodes.time.until(() => nodes.host(poor).replica?.info.isCaughtUp === true, 20_000);
  assert.is(read(nodes, poor, "k19")?.length, 1_000);
});

test("equal disks that fill together refuse puts in time, and leave no voter behind", () => {
  const { nodes, leader } = started({ diskFreeBytesMin: 200_000 });
  for (const id of nodes.ids) shrink(nodes, id, 250_000 + 5_000 * id);
  const accepted = keysOf(120).filter((key) => {
    nodes.time.run(50);
    return answered(nodes, nodes.put(leader, key, "x".repeat(1_000)))?.ok;
  });
  assert.ok(accepted.length > 10 && accepted.length < 90, `${accepted.length} puts`);
  assert.not.match(nodes.warnings.join(), "falls behind");
  for (const id of nodes.ids) assert.ok(answered(nodes, remove(nodes, id, `k${id}`))?.ok);
});

test("puts go on only while the voters with room are a majority", () => {
  for (const [count, lowMax] of [
    [1, 0],
    [2, 0],
    [4, 1],
    [5, 2],
  ] as const) {
    const nodes = new SimulatedNodes({ count, limits: { diskFreeBytesMin: 50_000 } });
    nodes.awaitLeader();
    for (const id of nodes.ids.slice(0, lowMax + 1)) {
      shrink(nodes, id, 40_000);
      nodes.time.run(2 * reportMs);
      assert.is(answered(nodes, nodes.put(id, "a", "1"))?.ok, id <= lowMax, `${id} of ${count}`);
      assert.ok(answered(nodes, remove(nodes, id, "a"))?.ok);
    }
  }
});

test("with one disk full and another node down, writes are refused and reads go on", () => {
  const { nodes, leader } = started();
  const full = other(nodes, leader);
  fill(nodes, full, crumbs);
  add(nodes, leader, 10);
  nodes.crash(other(nodes, leader, full));
  assert.equal(answered(nodes, remove(nodes, leader, "a")), refused);
  nodes.time.run(5_000);
  assert.is(read(nodes, leader, "a"), "1");
});

test("a follower's full log acknowledges nothing, and is filled when there is room", () => {
  const { nodes, leader } = started();
  const full = other(nodes, leader);
  const healthy = other(nodes, leader, full);
  fill(nodes, full, crumbs);
  assert.ok(answered(nodes, nodes.put(leader, "b", "2".repeat(3_000)))?.ok);
  nodes.time.run(reportMs);
  assert.is(nodes.replica(full).info.disk.room, "full");
  assert.ok(answered(nodes, nodes.put(healthy, "c", "3"))?.ok);
  assert.ok(answered(nodes, remove(nodes, healthy, "a"))?.ok);
  nodes.time.run(2_000);
  assert.ok(
    (nodes.replica(leader).info.matchIndex(full) ?? 0) < nodes.replica(leader).info.commitIndex,
  );
  assert.is(read(nodes, leader, "b")?.length, 3_000);
  // Were its acknowledgement taken for granted, the write would be lost with the healthy one.
  nodes.crash(full);
  assert.ok(nodes.host(full).disk.list("group/log").length > 0);
  empty(nodes, full);
  nodes.start(full);
  nodes.time.until(
    () => nodes.replica(leader).info.matchIndex(full) === nodes.replica(leader).info.commitIndex,
    5_000,
  );
  assert.is(read(nodes, full, "b")?.length, 3_000);
  assertAlive(nodes);
});

test("a leader whose log is full hands over at once, and the others commit its entries", () => {
  const { nodes, leader } = started();
  fill(nodes, leader, crumbs);
  const call = nodes.put(leader, "b", "2".repeat(3_000));
  assert.ok(answered(nodes, nodes.put(other(nodes, leader), "c", "3"), 200)?.ok);
  assert.equal(answered(nodes, call, 200), { ok: false, error: "leftBehind", outcome: "unknown" });
  assert.is.not(nodes.leader, leader);
  assert.is(read(nodes, other(nodes, leader), "b")?.length, 3_000);
  empty(nodes, leader);
  awaitReturn(nodes, leader);
  assert.ok(answered(nodes, nodes.put(leader, "c", "3"))?.ok);
  assertAlive(nodes);
});

test("full databases stop applying; what is applied can be read, and it goes on by itself", () => {
  const { nodes, leader } = started();
  const machines = nodes.ids.map((id) => nodes.host(id).machine);
  for (const machine of machines) machine.file.isFull = true;
  nodes.time.run(defaultLimits.flushMs + 3 * reportMs);
  assert.is(nodes.replica(leader).info.disk.room, "full");
  assert.is(read(nodes, leader, "a"), "1");
  for (const id of nodes.ids) assert.equal(answered(nodes, nodes.put(id, "b", "2")), refused);
  for (const machine of machines) machine.file.isFull = false;
  nodes.time.run(3 * reportMs);
  assert.ok(answered(nodes, nodes.put(leader, "b", "2"))?.ok);
  assertAlive(nodes);
});

test("a checkpoint that found no room is owed, whoever makes the next one", () => {
  const limits = { diskFreeBytesMin: 0, checkpointBytes: 1_000, checkpointIdleMs: Infinity };
  const nodes = new SimulatedNodes({ count: 2, limits });
  const leader = nodes.awaitLeader();
  const { machine } = nodes.host(leader);
  const sync = machine.syncSome.bind(machine);
  machine.syncSome = () => "full";
  assert.ok(answered(nodes, nodes.put(leader, "a", "1".repeat(50_000)))?.ok);
  nodes.time.run(reportMs);
  assert.is(nodes.replica(leader).info.disk.room, "full");
  assert.equal(answered(nodes, nodes.put(leader, "b", "2")), refused);
  machine.syncSome = sync;
  // Nothing is unsynced after this, so only the failed checkpoint calls for another one.
  machine.sync();
  nodes.time.run(reportMs);
  assert.is(nodes.replica(leader).info.disk.room, "ok");
  assert.ok(answered(nodes, nodes.put(leader, "b", "2"))?.ok);
});

test("all disks full: reads are answered after each restart, nothing is lost, and writes resume", () => {
  const { nodes, leader } = started();
  for (const id of nodes.ids) fill(nodes, id, crumbs);
  const call = nodes.put(leader, "b", "2".repeat(3_000));
  const outcome = answered(nodes, call, 10_000);
  assert.equal(outcome, { ok: false, error: "timeout", outcome: "unknown" });
  for (let cycle = 0; cycle < 3; cycle++) {
    for (const id of nodes.ids) {
      nodes.crash(id);
      nodes.start(id);
    }
    nodes.awaitLeader();
    for (const id of nodes.ids) assert.is(read(nodes, id, "a"), "1", `cycle ${cycle}, node ${id}`);
    assertAlive(nodes);
  }
  empty(nodes, ...nodes.ids);
  const next = nodes.awaitLeader();
  nodes.time.run(reportMs + defaultLimits.leaderlessHoldMs);
  assert.is(read(nodes, next, "a"), "1");
  assert.ok(answered(nodes, nodes.put(next, "c", "3"))?.ok);
  assert.equal(
    nodes.warnings.filter((text) => text.startsWith("refused")),
    [],
  );
});

/** Fills the disks of `poor`, and writes until their logs have rejected a command. */
function missCommand(nodes: SimulatedNodes, leader: NodeId, poor: readonly NodeId[]): void {
  for (const id of poor) fill(nodes, id, 0);
  const stableOf = (id: NodeId): number => nodes.replica(id).info.stableLogIndex;
  for (let count = 0; poor.some((id) => stableOf(id) === stableOf(leader)); count++) {
    assert.ok(count < 100, "a log rejects a command");
    nodes.put(leader, "b", "2");
    nodes.time.run(10);
  }
}

for (const count of [1, 2]) {
  test(`all disks full, and ${count} of 3 logs lack a small command: every node reads after a restart`, () => {
    const { nodes, leader } = started({ diskReserveBytes: 0 });
    missCommand(nodes, leader, nodes.ids.filter((id) => id !== leader).slice(0, count));
    // Only the node with the longest log campaigns.
    nodes.onMessage = (from, _, { type }) => (type === "preVote" && from !== leader ? "lost" : 1);
    for (const id of nodes.ids) {
      nodes.crash(id);
      fill(nodes, id, 0);
    }
    for (const id of nodes.ids) nodes.start(id);
    nodes.time.run(5 * defaultLimits.electionTimeoutMs);
    for (const id of nodes.ids) assert.is(read(nodes, id, "a"), "1", `node ${id}`);
    assertAlive(nodes);
  });
}

/** A power loss after the background sync of the reserve. The simulated disk ends no such sync by itself. */
function crashLater(nodes: SimulatedNodes, id: NodeId): void {
  const { disk } = nodes.host(id);
  if (disk.exists("group/reserve")) disk.open("group/reserve", "readWrite").sync();
  disk.syncDirectory("group");
  nodes.crash(id);
}

for (const [room, diskReserveBytes, freeBytes] of [
  ["its reserve", 1 << 20, 0],
  ["less space than its log preallocates", 0, 150_000],
] as const) {
  test(`after each restart on full disks, a needed follower catches up with ${room}, and deletes go on`, () => {
    const logSizes = { segmentBytes: 8 << 20, preallocateBytes: 256 << 10 };
    const nodes = new SimulatedNodes({ count: 3, logSizes, limits: { diskReserveBytes } });
    const late = other(nodes, nodes.awaitLeader());
    for (let cycle = 0; cycle < 6; cycle++) {
      crashLater(nodes, late);
      const leader = nodes.awaitLeader();
      nodes.time.run(reportMs);
      assert.ok(answered(nodes, nodes.put(leader, "a", "x".repeat(100_000)))?.ok);
      for (const id of nodes.running) crashLater(nodes, id);
      for (const id of [leader, late]) {
        const { disk } = nodes.host(id);
        disk.capacityBytes = disk.usedBytes + freeBytes;
        disk.space = () => ({
          freeBytes: disk.capacityBytes - disk.usedBytes,
          totalBytes: 2 ** 40,
        });
        nodes.start(id);
      }
      nodes.time.run(5 * defaultLimits.electionTimeoutMs);
      assert.is(read(nodes, late, "a")?.length, 100_000, `cycle ${cycle}`);
      assert.ok(answered(nodes, remove(nodes, late, "a"))?.ok);
      empty(nodes, leader);
      nodes.start(other(nodes, leader, late));
      nodes.time.run(reportMs);
    }
  });
}

test("after a restart on low disks, a follower with a full database serves until its log is full too", () => {
  const { nodes, leader } = started({ diskFreeBytesMin: 500_000 });
  const late = other(nodes, leader);
  nodes.crash(late);
  add(nodes, leader, 20);
  for (const id of nodes.running) nodes.crash(id);
  nodes.host(late).machine.file.isFull = true;
  for (const id of nodes.ids) {
    shrink(nodes, id, 100_000);
    nodes.start(id);
  }
  nodes.time.run(defaultLimits.flushMs + 3 * reportMs);
  const { info } = nodes.replica(late);
  assert.equal([info.disk.room, info.isCaughtUp], ["full", true]);
  assert.ok(answered(nodes, remove(nodes, late, "k19"))?.ok);
  nodes.host(late).disk.capacityBytes = 0;
  for (const key of keysOf(100)) assert.ok(answered(nodes, remove(nodes, leader, key))?.ok);
  assert.ok(info.isLeftBehind);
});

test("room that is kept lets a delete pass on a disk that others have filled", () => {
  const { nodes, leader } = started({ diskReserveBytes: 4_096 });
  nodes.time.run(reportMs);
  for (const id of nodes.ids) {
    assert.ok(nodes.host(id).disk.exists("group/reserve"));
    fill(nodes, id, 0);
  }
  nodes.time.run(reportMs);
  assert.equal(answered(nodes, nodes.put(leader, "b", "2")), refused);
  for (let i = 0; i < 30; i++) assert.ok(answered(nodes, remove(nodes, leader, "a"))?.ok);
  empty(nodes, ...nodes.ids);
  nodes.time.run(reportMs + defaultLimits.leaderlessHoldMs);
  assert.ok(answered(nodes, nodes.put(leader, "b", "2"))?.ok);
  for (const id of nodes.ids) assert.ok(nodes.host(id).disk.exists("group/reserve"), "kept again");
});

test("a node with entries that its full log rejected does not campaign, and votes as if it lacked them", () => {
  const { nodes, leader } = started();
  const full = other(nodes, leader);
  const behind = other(nodes, leader, full);
  nodes.time.run(reportMs);
  fill(nodes, full, 0);
  nodes.onMessage = (_, to) => (to === behind ? "lost" : 1);
  nodes.put(leader, "b", "2".repeat(100_000));
  nodes.time.run(10);
  const { lastLogIndex, stableLogIndex } = nodes.replica(full).info;
  assert.is(lastLogIndex, stableLogIndex + 1, "the entry is only in memory");

  nodes.crash(leader);
  const campaigning = new Set<NodeId>();
  nodes.onMessage = (from, _, { type }) => {
    if (type === "preVote") campaigning.add(from);
    return "lost";
  };
  nodes.time.run(5 * defaultLimits.electionTimeoutMs);
  assert.equal([...campaigning], [behind]);
  nodes.onMessage = () => 1;
  assert.is(nodes.awaitLeader(), behind);
});

test("a leader without room to begin a snapshot releases its reserve, and reports it until it has room", () => {
  const { nodes, leader } = started({ ...shortLog, diskReserveBytes: 4_096 });
  const [late, { machine, disk }] = [other(nodes, leader), nodes.host(leader)];
  nodes.crash(late);
  add(nodes, leader, 250);
  const prepare = machine.prepareSnapshot.bind(machine);
  machine.prepareSnapshot = () => "full";
  nodes.start(late);
  const { info } = nodes.replica(leader);
  nodes.time.until(() => info.lacksRoomForSnapshot, 5_000);
  machine.prepareSnapshot = () => (disk.exists("group/reserve") ? "full" : prepare());
  awaitReturn(nodes, late);
  assert.not(info.lacksRoomForSnapshot);
});

test.run();
