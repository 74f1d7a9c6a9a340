/** A node inside another program leaves its secret file alone after it has stopped. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../e2e/scope.ts";
import { startSingleNode } from "./single-node.ts";

scenario("a stopped node does not read its secret file again", async (scope) => {
  const secretFile = join(scope.temporaryDirectory(), "secret");
  writeFileSync(secretFile, "the secret at the start", { mode: 0o600 });
  const repeated = new Set<() => void>();
  const { node, lines } = await startSingleNode(scope, {
    secretFile,
    clock: (own) => ({
      ...own,
      every(ms, run) {
        const timer = own.every(ms, run);
        repeated.add(run);
        return {
          cancel() {
            repeated.delete(run);
            timer.cancel();
          },
        };
      },
    }),
  });
  const changesSeenAfter = (secret: string): number => {
    writeFileSync(secretFile, secret);
    for (const run of repeated) run();
    return lines.filter((line) => line.includes("the shared secret has changed")).length;
  };
  assert.is(changesSeenAfter("the secret while it runs"), 1);
  await node.stop();
  assert.is(changesSeenAfter("the secret after the stop"), 1);
});

test.run();
