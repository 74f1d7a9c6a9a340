/** `kv/testing` in the real Vitest. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";

/** Vitest's own start takes the most of it. A story that did not stop would take hours. */
const suiteMs = 120_000;

scenario("a story that times out fails alone", async (scope) => {
  const child = new KvProcess(scope, {
    name: "Vitest",
    command: [
      join(root, "node_modules/.bin/node"),
      join(root, "test/e2e/run-vitest.ts"),
      join(root, "test/e2e/timeout-suite.ts"),
    ],
    directory: root,
    environment: { KV_CACHE: scope.temporaryDirectory(), NO_COLOR: "1" },
  });
  await child.endsWithin(suiteMs);
  const counts: unknown = JSON.parse(child.stdout.trimEnd().split("\n").at(-1) ?? "");
  assert.equal(counts, { passed: 4, failed: 2, skipped: 0, errors: 0 });
  const failed = [...child.stderr.matchAll(/FAIL .* > (.*)\nError: Test timed out/g)];
  assert.equal(
    failed.map(([, name]) => name),
    ["times out without a signal", "times out with a signal"],
  );
});

test.run();
