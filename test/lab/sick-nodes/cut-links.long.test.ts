/** If a replica falls behind for good, the health of every node that serves says so. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { assertHealthTells, directions } from "./cut-links.ts";

const scenes = [
  ["while the nodes run", []],
  ["from a restart of one node on", [3]],
  ["from a restart of all nodes on", [1, 2, 3]],
] as const;

for (const [name, restarted] of scenes) {
  test(`all 64 combinations of directions are cut ${name}`, async () => {
    let compared = 0;
    for (let bits = 0; bits < 2 ** directions.length; bits++) {
      const cuts = directions.filter((_, at) => (bits >> at) % 2 === 1);
      compared += await assertHealthTells(cuts, restarted);
    }
    assert.ok(compared >= 64, `only ${compared} comparisons`);
  });
}

test.run();
