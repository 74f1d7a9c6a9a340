/** A mistake in a service is found, and its seed shows the same run on every runtime. */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";

const runtimes = { node: [], bun: [], deno: ["run", "-A"] } as const;
const limitMs = 60_000;

test("a seed gives the same run on Node.js, Bun and Deno", async () => {
  const program = join(root, "test/lab/counting-in-memory.ts");
  const printed = await Promise.all(
    Object.entries(runtimes).map(async ([runtime, words]) => {
      const file = join(root, "node_modules/.bin", runtime);
      const { stdout } = await promisify(execFile)(file, [...words, program], { timeout: limitMs });
      return stdout;
    }),
  );
  const [first = ""] = printed;
  assert.match(first, /^seed \d+, [\d.]+ ms, [0-9a-f]{8}: Error: \d+ visits, 10 were answered\n$/);
  assert.equal(printed, [first, first, first]);
});

test.run();
