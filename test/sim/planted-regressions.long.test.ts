/** Each regression test still fails when its bug is planted again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { regressions } from "./planted-regressions.ts";
import { proveRegression } from "./regression-proof.ts";

for (const bug of regressions) {
  test(`${bug.testFile} finds: ${bug.name}`, () => {
    const { isFound, message } = proveRegression(bug);
    assert.ok(isFound, message);
  });
}

test.run();
