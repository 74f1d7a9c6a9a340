/** Two state machines over one log: each command reaches its own, and nodes of the version before get none for series. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";
import { automaticFeatures } from "../../../../server/state/features/known-features.ts";
import { frameCommand, machineIn } from "../../../../server/state/commands/command-header.ts";
import {
  decodeSeriesCommand,
  encodeSeriesCommand,
  seriesMachineNumber,
} from "../../../../server/domains/series/state/series-codec.ts";
import {
  bucketOf,
  type SeriesCommand,
} from "../../../../server/domains/series/state/series-command.ts";
import { machineOf } from "../../../../server/state/machines.ts";
import { levelsKey } from "../../../../server/domains/series/state/series-levels.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { untilSettled, storeOf } from "../../simulated-store.ts";
import { TestMachine } from "../../test-machine.ts";

const bucket = { count: 3, min: -1, max: 2.5, sum: 2, squares: 8.25 };
const commands: readonly SeriesCommand[] = [
  { op: "delete", name: "cpu/", isPrefix: true },
  { op: "lengthen", levels: [{ stepMs: 10_000, keptMs: 7 * 86_400_000 }] },
  {
    op: "add",
    nowMs: 1_700_000_000_000,
    values: [
      { name: "cpu/web1", timeMs: null, isCount: false, bucket: bucketOf(0.72) },
      { name: "ä€😀", timeMs: 5, isCount: true, bucket },
    ],
  },
];

test("commands for series survive their encoding", () => {
  const once = { op: "once", requestKey: "r", fingerprint: new Uint8Array(32) } as const;
  for (const command of commands) {
    assert.equal(decodeSeriesCommand(encodeSeriesCommand(command)), command);
    const wrapped = { ...once, command };
    assert.equal(decodeSeriesCommand(encodeSeriesCommand(wrapped)), wrapped);
  }
});

test("the machines know which commands take room and which can be repeated", () => {
  const series = seriesMachineNumber;
  const bytes = commands.map(encodeSeriesCommand);
  const purposes = bytes.map(
    (each) => machineOf(series).effectOf(new TestMachine(), [each]).purpose,
  );
  assert.equal(purposes, ["neutral", "adds", "adds"]);
  assert.equal(bytes.map(machineOf(series).isRepeatable), [true, true, false]);
  assert.equal(
    [bytes[1], Uint8Array.of(0x93, 99, 0xc0, 0xc0)].map((each) =>
      machineOf(series).isNewer(each as Uint8Array, 0),
    ),
    [false, true],
  );
});

test("the number of the machine is the first byte of a command in the log", () => {
  const header = { origin: nodeId(1), runId: 2, sequence: 3 };
  const remove = encodeCommand({ op: "delete", key: "k" });
  assert.is(frameCommand(header, remove)[0], 1);
  assert.is(machineIn(frameCommand(header, new Uint8Array(), seriesMachineNumber)), 2);
});

const one = [{ name: "a", timeMs: null, isCount: false, bucket: bucketOf(2) }];

test("all nodes take values, and agree", async () => {
  const nodes = new SimulatedNodes({ count: 3, features: automaticFeatures });
  nodes.awaitLeader();
  nodes.time.run(2_000);
  for (const id of nodes.ids) {
    const added = await untilSettled(nodes, storeOf(nodes, id).ports.series.add(one));
    assert.ok(added.ok, "leaders and followers take values");
  }
  for (const id of nodes.ids) {
    const found = await untilSettled(nodes, storeOf(nodes, id).ports.series.read({ names: ["a"] }));
    const points = found.ok ? found.series[0]?.[1] : null;
    assert.is(
      points?.reduce((sum, each) => sum + each.sum, 0),
      6,
    );
  }

  const { series } = storeOf(nodes, nodeId(2)).ports;
  const longer = [{ stepMs: 10_000, keptMs: 7 * 86_400_000 }];
  assert.ok((await untilSettled(nodes, series.lengthen(longer))).ok);
  for (const id of nodes.ids) {
    const shown = await untilSettled(nodes, storeOf(nodes, id).ports.series.levels());
    const days = shown.ok ? shown.levels.map(({ keptMs }) => keptMs / 86_400_000) : shown;
    assert.equal(days, [7, 30, 730]);
  }
  const rows = nodes.ids.map((id) =>
    nodes.replica(id).machine.lookup({ type: "get", key: levelsKey }),
  );
  assert.equal(rows, [rows[0], rows[0], rows[0]], "all nodes delete from the same time on");
});

test.run();
