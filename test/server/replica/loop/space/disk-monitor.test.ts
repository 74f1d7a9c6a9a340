/** Which commands with an idempotency key a leader rejects while a disk has little space. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimDisk } from "../../../../../lab/world/disk.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { defaultLimits } from "../../../../../server/limits.ts";
import { configuration } from "../../../../../server/raft/configuration.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import { DiskMonitor } from "../../../../../server/replica/loop/space/disk-monitor.ts";
import { SpaceReserve } from "../../../../../server/replica/loop/space/space-reserve.ts";
import { encodeCommand } from "../../../../../server/state/commands/command-codec.ts";
import { machineNumbers } from "../../../../../server/state/commands/command-header.ts";
import type { Command, PlainCommand } from "../../../../../server/state/commands/command.ts";
import { transactionOf } from "../../../../../server/state/commands/transaction.ts";
import { ReservedSpace } from "../../../../../storage/disk/reserved-space.ts";
import { TestMachine } from "../../../test-machine.ts";

const self = nodeId(1);
const remove = { op: "delete", key: "k" } as const;
const get = { op: "get", key: "k" } as const;
const read = transactionOf([], get);

const forDay = (command: PlainCommand) =>
  ({ op: "once", requestKey: "r", fingerprint: new Uint8Array(32), command }) as const;
const forMinutes = (command: PlainCommand) => ({ ...forDay(command), isShortLived: true }) as const;

/** `freePart` is the free space as a part of the watermark. */
function monitorAt(freePart: number, machine = new TestMachine()): DiskMonitor {
  const freeBytes = freePart * defaultLimits.diskFreeBytesMin;
  return new DiskMonitor({
    limits: defaultLimits,
    machine,
    space: {
      measure: () => ({ freeBytes, totalBytes: 2 ** 40 }),
      reserve: () => "reserved",
      release: () => false,
    },
    warn: () => {},
  });
}

function ruleAt(freePart: number): (command: Command) => boolean {
  const members = [
    { id: self, role: "voter", raft: "a:1", http: "a:2", incarnation: "0" },
  ] as const;
  const machine = new TestMachine();
  machine.applied = {
    ...machine.applied,
    configuration: configuration(members, { features: ["lasting-requests"] }),
  };
  const { own, shortage } = monitorAt(freePart, machine);
  if (own === "ok") return () => false;
  const { appliedIndex } = machine.applied;
  return (command) => {
    const write = { command: encodeCommand(command), machineNumber: machineNumbers.keys };
    return !new SpaceReserve(machine, appliedIndex).admit([write], shortage, appliedIndex)[0];
  };
}

test("on a low disk, a transaction that only reads is rejected if its result would be stored", () => {
  const commands = [read, forDay(read), forMinutes(read)];
  assert.equal(commands.map(ruleAt(2)), [false, false, false]);
  assert.equal(commands.map(ruleAt(0.9)), [false, true, true]);
  assert.not.ok(ruleAt(0.9)(forDay(transactionOf([], get, remove))));
});

test("below half of the watermark, a delete is rejected if its key would be stored for a day", () => {
  const commands = [remove, forMinutes(remove), forDay(remove), { op: "expire" } as const];
  assert.equal(commands.map(ruleAt(0.6)), [false, false, false, false]);
  assert.equal(commands.map(ruleAt(0.4)), [false, false, true, false]);
});

test("a disk that is low again and again is logged twice, with the space that a checkpoint needs", () => {
  const lines: string[] = [];
  const machine = { dataBytes: 0, stateBytes: 0, reusableBytes: 0, unsyncedBytes: 0 };
  const monitor = new DiskMonitor({
    limits: defaultLimits,
    machine,
    space: {
      measure: () => ({ freeBytes: 10 << 20, totalBytes: 48 << 20 }),
      reserve: () => "reserved",
      release: () => false,
    },
    warn: (line) => void lines.push(line),
  });
  const states = () => lines.map((line) => (line.includes("space again") ? "ok" : "low"));
  let nowMs = 0;
  for (let nth = 1; nth <= 20; nth++) {
    machine.unsyncedBytes = (nth % 2) * (5 << 20);
    monitor.tick((nowMs += defaultLimits.diskCheckMs));
    assert.is(monitor.own, nth % 2 === 1 ? "low" : "ok");
  }
  assert.equal(states(), ["low", "ok", "low"]);
  assert.match(lines[0] ?? "", "(10240 KiB free, of which the next checkpoint needs 5120 KiB)");
  monitor.tick(nowMs + 60_000);
  assert.equal(states(), ["low", "ok", "low", "ok"]);
});

test("few inodes make a disk low, unless it reports no inodes, or creates files with 0 free", () => {
  const lines: string[] = [];
  const disk = new SimDisk(new SeededRandom(1));
  disk.makeDirectory("node");
  const monitor = new DiskMonitor({
    limits: { ...defaultLimits, diskReserveBytes: 0 },
    machine: new TestMachine(),
    space: new ReservedSpace(disk, "node"),
    warn: (line) => void lines.push(line),
  });
  const rooms = [null, 0, 64, 63, 70, 80].map((free, nth) => {
    const counts = free !== null && { inodes: { free, total: 1e6 } };
    disk.space = () => ({ freeBytes: 1e11, totalBytes: 1e12, ...counts });
    monitor.tick(nth * defaultLimits.diskCheckMs);
    return monitor.own;
  });
  assert.equal(rooms, ["ok", "ok", "ok", "low", "low", "ok"]);
  assert.match(lines[0] ?? "", "nearly full (free inodes: 63)");
  assert.equal(disk.list("node"), []);
});

for (const [behaviour, free, total, expected] of [
  ["grows with the largest pending checkpoint", 1_000, 2_000, [4, 7, 14, 14]],
  ["takes at most 1/32 of the disk", 200, 256, [4, 7, 8, 8]],
  ["does not grow on a disk that is almost low", 80, 2_000, [4, 4, 4, 4]],
] as const) {
  test(`the reserve ${behaviour}`, () => {
    const disk = new SimDisk(new SeededRandom(1));
    disk.makeDirectory("node");
    disk.space = () => ({ freeBytes: free << 20, totalBytes: total << 20 });
    const machine = new TestMachine();
    const space = new ReservedSpace(disk, "node");
    const monitor = new DiskMonitor({ limits: defaultLimits, machine, space, warn: () => {} });
    const sizes = [0, 3, 10, 0].map((pending, nth) => {
      machine.unsyncedBytes = pending << 20;
      monitor.tick(nth * defaultLimits.diskCheckMs);
      return disk.usedBytes >> 20;
    });
    assert.equal(sizes, expected);
  });
}

test.run();
