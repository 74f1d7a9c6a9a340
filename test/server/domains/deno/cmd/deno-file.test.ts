/** Reads a database that Deno itself has written. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { DenoFile } from "../../../../../cmd/transfer/deno-file.ts";
import { mustRun } from "../../../../e2e/package.ts";
import { scenario } from "../../../../e2e/scope.ts";

scenario("a file of Deno KV gives its rows and its queue", async (scope) => {
  const directory = scope.temporaryDirectory();
  const program = `using db = await Deno.openKv("db");
    await db.atomic().set(["a"], 1).set(["b"], 2).enqueue("later", { delay: 600_000 }).commit();`;
  await mustRun(scope, directory, ["deno", "eval", "--unstable-kv", program]);
  const file = await DenoFile.open(join(directory, "db"));
  scope.onEnd(() => file.close());
  assert.equal([file.count, [...file.rows()].length, file.queued().length], [2, 2, 1]);
});

test.run();
