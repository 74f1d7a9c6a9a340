/** The walk with the executable of this machine. The hosted workflow also runs it on macOS. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandLineOf } from "../executable.ts";
import { scopedTest } from "../scope.ts";
import { settings } from "./table.ts";
import { walk } from "./walk.ts";

scopedTest("the walk passes", (scope) => walk(scope, commandLineOf("executable")));

test("the manual says how each setting is tested", () => {
  assert.ok(settings.length > 10);
  for (const { status } of settings)
    assert.match(status, /^(?:run|emulated|imitated|not tested)\b/);
});

test.run();
