/** Writes go on beside one sick node, whatever its sickness and its role. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { cells, runCell } from "./cells.ts";

for (const [at, { name }] of cells.entries()) {
  test(name, async () => {
    const { failure, line } = await runCell(at + 1);
    assert.ok(failure === null, line);
  });
}

test.run();
