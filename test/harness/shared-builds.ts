/** Builds what several long tests need, once for a run: `package DIRECTORY`, or `releases`. A test that runs by itself builds its own. */

import { releases } from "../e2e/executable.ts";
import { packInto } from "../e2e/package.ts";
import { Scope } from "../e2e/scope.ts";
import { buildReleased, whyNoHistory } from "../released/history.ts";

const [what, directory = ""] = process.argv.slice(2);
const scope = new Scope();
try {
  if (what === "package") await packInto(scope, directory);
  else for (const each of releases) if (whyNoHistory(each) === null) buildReleased(scope, each);
} finally {
  await scope.end();
}
