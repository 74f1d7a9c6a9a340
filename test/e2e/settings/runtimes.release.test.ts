/** The walk on the versions of Node.js, Bun, Deno and better-sqlite3 that the manual names. */

import { join } from "node:path";
import { test } from "uvu";
import { root } from "../executable.ts";
import { packedArchive } from "../package.ts";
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

test.run();
