/** Starting to write a part of a file does not wait long for a disk whose queue is full. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { inSlices } from "../../storage/disk/write-start.ts";

const mib = 1 << 20;

/** The offset and the size of each slice, in MiB. */
function slicesIf(sliceMs: number): string[] {
  const slices: string[] = [];
  const start = inSlices(
    (_, offset, bytes) => void slices.push(`${offset / mib}+${bytes / mib}`),
    () => slices.length * sliceMs,
  );
  start(0, 10 * mib, 2.5 * mib);
  return slices;
}

test("a fast disk gets the whole part", () =>
  assert.equal(slicesIf(1), ["10+1", "11+1", "12+0.5"]));

test("no slice follows a slice that has waited", () => assert.equal(slicesIf(30), ["10+1"]));

test.run();
