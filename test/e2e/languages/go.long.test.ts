/** Go uses a node with its standard library. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../../harness/skipped.ts";
import { mustRun } from "../package.ts";
import { scenario, shared } from "../scope.ts";
import { pageAt } from "../../style/manual.ts";
import { aimedExample, commandSucceeds, startLoneNode } from "./scene.ts";

const name = "the manual's program in Go prints what it says";

if (commandSucceeds("go", "version")) {
  // A first build also compiles the standard library, which may take longer than a test may.
  const built = shared(async (scope) => {
    const { text } = pageAt("examples/greeting.go");
    const { code, output } = aimedExample(text, await startLoneNode(scope));
    const directory = scope.temporaryDirectory();
    writeFileSync(join(directory, "main.go"), code);
    await mustRun(scope, directory, ["env", "CGO_ENABLED=0", "go", "build", "main.go"]);
    return { directory, output };
  });
  scenario(name, async (scope) => {
    assert.is(await mustRun(scope, built().directory, ["./main"]), built().output);
  });
} else test(name, () => lacksProgram("there is no go; Debian has golang-go"));

test.run();
