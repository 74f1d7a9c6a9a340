/** The space that a series takes on the disk when all its levels are full. */

import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { frameCommand } from "../../../../../server/state/commands/command-header.ts";
import {
  encodeSeriesCommand,
  seriesMachineNumber,
} from "../../../../../server/domains/series/state/series-codec.ts";
import {
  bucketOf,
  seriesValuesMax,
  type SeriesValue,
} from "../../../../../server/domains/series/state/series-command.ts";
import { levels } from "../../../../../server/domains/series/state/series-levels.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import { Scene } from "../../../../storage/store-scene.ts";

const bytesMax = 1.5e6;
/** For a series whose levels are as long as they can be. */
const longestBytesMax = 20e6;
const nowMs = Date.UTC(2026, 0, 1);
const header = { origin: nodeId(1), runId: 1, sequence: 1 };

/** Several values for each bucket, which take the most space, the oldest first. */
function valuesOf(name: string): SeriesValue[] {
  return levels.toReversed().flatMap(({ stepMs, keptMsMin: keptMs }) =>
    Array.from({ length: keptMs / stepMs }, (_, at) => ({
      ...{ name, isCount: false, bucket: { ...bucketOf(Math.sqrt(at)), count: 2 } },
      timeMs: nowMs - keptMs + at * stepMs,
    })),
  );
}

/** The size of a database that has got these values. */
function bytesAfter(values: readonly SeriesValue[], features: string[]): number {
  const directory = mkdtempSync(join(tmpdir(), "kv-series-"));
  try {
    const path = join(directory, "state.sqlite");
    const scene = new Scene(path);
    scene.bringIntoForce(features);
    for (let at = 0; at < values.length; at += seriesValuesMax) {
      const some = values.slice(at, at + seriesValuesMax);
      const command = encodeSeriesCommand({ op: "add", nowMs, values: some });
      const data = frameCommand(header, command, seriesMachineNumber);
      scene.store.apply({ ...scene.entry("command", data), timeMs: nowMs });
    }
    scene.store.close();
    return statSync(path).size;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const name = "rooms/cellar/degrees";
const withBlocks = ["series", "series-blocks"];

// With blocks, all series share the rows of their pending values.
for (const [features, names] of [
  [["series"], [name]],
  [withBlocks, [name, `${name}/2`]],
] as const) {
  test(`a series whose levels are full takes less than 1.5 MB, or 20 MB if they are lengthened: ${features.join(", ")}`, () => {
    const addedBytes = bytesAfter(names.flatMap(valuesOf), [...features]) - bytesAfter([], []);
    const size = addedBytes / names.length;
    assert.ok(size > bytesMax / 2 && size < bytesMax, `${size} bytes`);
    const longest = levels.reduce((sum, { stepMs, keptMsMax }) => sum + keptMsMax / stepMs, 0);
    const longestBytes = (size / valuesOf(name).length) * longest;
    assert.ok(longestBytes < longestBytesMax, `${longestBytes} bytes for ${longest} buckets`);
  });
}

test("a series of two values takes less than 150 bytes", () => {
  const series = 5_000;
  const values = [20_000, 10_000].flatMap((agoMs) =>
    Array.from({ length: series }, (_, at) => ({
      ...{ name: `${name}/${at}`, isCount: false, bucket: bucketOf(Math.sqrt(at)) },
      timeMs: nowMs - agoMs,
    })),
  );
  const size = bytesAfter(values, withBlocks);
  assert.ok(size < 150 * series, `${size} bytes`);
});

test.run();
