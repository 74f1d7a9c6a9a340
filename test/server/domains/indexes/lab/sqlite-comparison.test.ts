/** Queries give the results of SQLite. `sqlite-comparison.long.test.ts` has more seeds. */

import { test } from "uvu";
import { compareWithSqlite } from "./sqlite-comparison.ts";

for (const shards of [1, 3])
  test(`queries agree with SQLite, shards: ${shards}`, () =>
    compareWithSqlite({ seed: shards, shards, rounds: 12, keys: 60 }));

test.run();
