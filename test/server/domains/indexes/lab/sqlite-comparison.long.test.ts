/** Queries give the results of SQLite. Each number of shards has 700 rounds, which are more than 2,500 results. */

import { test } from "uvu";
import { compareWithSqlite } from "./sqlite-comparison.ts";

for (const shards of [1, 3])
  for (const [at, keys] of [30, 60, 120, 200, 600].entries())
    test(`queries of ${keys} keys agree with SQLite, shards: ${shards}`, () =>
      compareWithSqlite({ seed: 10 * shards + at, shards, rounds: 140, keys }));

test.run();
