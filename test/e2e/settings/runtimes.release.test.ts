/** The walk on the versions of Node.js, Bun, Deno and better-sqlite3 that the manual names. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../executable.ts";
import { mustRun, packedArchive } from "../package.ts";
import { scopedTest, shared } from "../scope.ts";
import { installedOn, runtimeOf } from "./installs.ts";
import { runtimeSettings, settingNamed, settingOfGate } from "./table.ts";
import { walk } from "./walk.ts";

const archive = shared(packedArchive);

for (const setting of runtimeSettings.filter((each) => each !== settingOfGate)) {
  scopedTest(`the package on ${setting.name}, SQLite: ${setting.sqlite}`, async (scope) => {
    await walk(scope, await installedOn(scope, setting, archive()));
  });
}

const ofSource = settingNamed("from source");
scopedTest(ofSource.name, async (scope) => {
  await walk(scope, [...(await runtimeOf(scope, ofSource)), join(root, "cmd/kv.ts")]);
});

scopedTest("on an older Bun, a single node warns, and still stops and restarts", async (scope) => {
  const bun = await runtimeOf(scope, { ...settingNamed("Bun"), name: "Bun 1.3.14" });
  const program = `
    import { startNode } from "${join(root, "node/start-node.ts")}";
    for (const _ of [1, 2]) {
      await using node = await startNode({ single: true, dataDir: "data" });
      console.log("count", (await node.kv.incr("n")).value);
    }`;
  const output = await mustRun(scope, scope.temporaryDirectory(), [...bun, "-e", program]);
  for (const text of ["Bun 1.3.14 is too old", "count 2"]) assert.match(output, text);
});

test.run();
