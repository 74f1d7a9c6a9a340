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

test("a leader that loses packets mostly keeps the usual bound of a pause", async () => {
  const first = 1 + cells.findIndex(({ name }) => name === "leader, 20 % of peer packets lost");
  let count = 0;
  for (let run = 1; run <= 12; run++)
    if ((await runCell(first + run * cells.length)).isPrompt) count++;
  assert.ok(count > 6, `${count} of 12 runs`);
});

for (const [at, { name, role }] of cells.entries()) {
  if (role === "follower" || !name.includes("packets lost")) continue;
  test(`the client library keeps the usual bound of a pause: ${name}`, async () => {
    for (let run = 0; run < 3; run++) {
      const { failure, line } = await runCell(at + 1 + run * cells.length, "client");
      assert.ok(failure === null, line);
    }
  });
}

test.run();
