/** Builds what several long tests need, once for a run: `package DIRECTORY`, or `releases DIRECTORY`. A test that runs by itself builds its own. */

import { join } from "node:path";
import { lastRelease } from "../e2e/executable.ts";
import { packInto } from "../e2e/package.ts";
import { Scope } from "../e2e/scope.ts";
import { buildReleased, checkOutInto, whyNoHistory } from "../released/history.ts";

const [what, directory = ""] = process.argv.slice(2);
const scope = new Scope();
try {
  if (what === "package") await packInto(scope, directory);
  else if (whyNoHistory(lastRelease) === null) {
    checkOutInto(join(directory, lastRelease), lastRelease);
    buildReleased(scope, lastRelease);
  }
} finally {
  await scope.end();
}
