/** The package on the oldest supported Node.js. */

import { test } from "uvu";
import { packedArchive } from "../package.ts";
import { scopedTest } from "../scope.ts";
import { installedOn } from "./installs.ts";
import { settingOfGate } from "./table.ts";
import { walk } from "./walk.ts";

scopedTest(`the walk passes on ${settingOfGate.name} without better-sqlite3`, async (scope) => {
  await walk(scope, await installedOn(scope, settingOfGate, await packedArchive(scope)));
});

test.run();
