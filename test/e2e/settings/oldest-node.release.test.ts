/** The package on the first Node.js that has its own SQLite. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodePackage, packedArchive, projectWith } from "../package.ts";
import { scopedTest } from "../scope.ts";
import { walk } from "./walk.ts";

scopedTest("the walk passes on Node.js 22.13.0 without better-sqlite3", async (scope) => {
  const packages = [await packedArchive(scope), `${nodePackage}@22.13.0`];
  const modules = join(await projectWith(scope, ["npm", "install", ...packages]), "node_modules");
  assert.not.ok(existsSync(join(modules, "better-sqlite3")));
  await walk(scope, [join(modules, nodePackage, "bin/node"), join(modules, ".bin/kv")]);
});

test.run();
