/** Python uses a node with the client that `openapi-python-client` generates. */

import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../../harness/skipped.ts";
import { mustRun } from "../package.ts";
import { scenario, type Scope, shared } from "../scope.ts";
import { assertGeneratedClient, commandSucceeds, languageExample, startLoneNode } from "./scene.ts";

const heading = "A generated client for Python";

/** Imports every module of the package, and prints the number of operations. */
const importAll = `
import importlib, pkgutil, kv_client
names = [each.name for each in pkgutil.walk_packages(kv_client.__path__, "kv_client.")]
print(sum(hasattr(importlib.import_module(name), "sync_detailed") for name in names))
`;

function generatedScenarios(): void {
  const scene = shared(async (scope) => {
    const node = await startLoneNode(scope);
    const directory = scope.temporaryDirectory();
    const pip = [
      `PIP_CONSTRAINT=${join(import.meta.dirname, "constraints.txt")}`,
      "PIP_COMPILE=0",
      "PIP_QUIET=1",
    ];
    const { code } = languageExample(heading, "sh", node);
    await mustRun(scope, directory, ["env", ...pip, "sh", "-ec", code]);
    return { node, directory };
  });

  const python = (scope: Scope, args: readonly string[]): Promise<string> =>
    mustRun(scope, scene().directory, [".venv/bin/python", ...args]);

  scenario("the generated package imports, and has every operation", async (scope) => {
    const { text } = await scene().node.ask("GET", "/openapi.json");
    const count = text.match(/"operationId":/g)?.length;
    assert.is(await python(scope, ["-c", importAll]), `${count}\n`);
  });

  scenario("the generated client stores text and bytes, and runs a transaction", async (scope) => {
    const name = "generated-client.py";
    copyFileSync(join(import.meta.dirname, name), join(scene().directory, name));
    await assertGeneratedClient(scope, (args) => python(scope, [name, ...args]));
  });

  scenario("the manual's program with the generated client prints what it says", async (scope) => {
    const { code, output } = languageExample(heading, "python", scene().node);
    assert.is(await python(scope, ["-c", code]), output);
  });
}

if (commandSucceeds("python3", "-c", "import ensurepip, sys; assert sys.version_info >= (3, 11)"))
  generatedScenarios();
else
  test(heading, () => lacksProgram("there is no Python 3.11 with venv; Debian has python3-venv"));

test.run();
