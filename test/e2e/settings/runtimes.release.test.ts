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

scopedTest(
  "on an older Bun, a node does not start, and names the version to use",
  async (scope) => {
    const bun = await runtimeOf(scope, { ...settingNamed("Bun"), name: "Bun 1.3.14" });
    const program = `
    import { startNode } from "${join(root, "node/start-node.ts")}";
    console.log(await startNode({ single: true, dataDir: "data" }).catch(String));`;
    const output = await mustRun(scope, scope.temporaryDirectory(), [...bun, "-e", program]);
    assert.match(output, "Bun 1.3.14 is too old to run a node; use Bun");
  },
);

test.run();
