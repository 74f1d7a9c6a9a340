/** A client with the default timeout keeps its pace beside a sick leader. `cells.ts` has the limits. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { cells, runCell } from "./cells.ts";

for (const [at, { name, role }] of cells.entries()) {
  // `progress.long.test.ts` has the client beside a leader that loses packets.
  if (role !== "leader" || name.includes("packets lost")) continue;
  test(name, async () => {
    const { failure, line } = await runCell(at + 1, "client");
    assert.ok(failure === null, line);
  });
}

test.run();
