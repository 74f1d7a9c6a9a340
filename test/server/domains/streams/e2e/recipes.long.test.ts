/** With the recipes in `examples`, the protocol's own clients write and read while their node is killed. */

import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../client/client.ts";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import { commandSucceeds } from "../../../../e2e/languages/scene.ts";
import { mustRun } from "../../../../e2e/package.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { aimed } from "../../../../e2e/readme-programs.ts";
import { scenario, type Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";
import { missingPackage, toolModules } from "./packages.ts";
import { waitMs } from "./scene.ts";

const example = (name: string): string => readFileSync(join(root, "examples", name), "utf8");
const count = 300;
const numbers = Array.from({ length: count }, (_, at) => at);

interface Recipe {
  readonly directory: string;
  readonly command: readonly string[];
  readonly file: string;
  /** It appends all `numbers`, and prints each message that it reads. */
  readonly code: string;
  readonly stream: string;
}

/** Kills the first node while the program writes, and the second node while it waits for a message. The program ends with its stream. */
async function assertSurvives(scope: Scope, recipe: Recipe): Promise<void> {
  const { directory, command, file, code } = recipe;
  const cluster = await Cluster.start(scope);
  const kv = connect(cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`));
  scope.onEnd(() => kv.close());
  const stream = kv.stream(recipe.stream);
  writeFileSync(join(directory, file), aimed(code, cluster.nodes));
  const program = new KvProcess(scope, { name: file, command: [...command, file], directory });
  const printed = () => Array.from(program.stdout.matchAll(/^\d+$/gm), ([line]) => Number(line));
  await until("the stream exists", waitMs, async () => (await stream.info()) !== undefined);
  for await (const _ of stream.read()) break;
  await cluster.node(1).kill();
  assert.equal(printed(), [], "the program still writes");
  await until(
    "the program has read",
    waitMs,
    () => printed().length >= count || !program.isRunning,
  );
  cluster.node(1).start();
  await cluster.whole();
  await cluster.node(2).kill();
  await stream.append(count);
  await until("the last message", waitMs, () => printed().length > count || !program.isRunning);
  assert.equal(printed(), [...numbers, count], program.stderr);
  await stream.close();
  assert.is((await program.endsWithin(waitMs)).code, 0, program.stderr);
}

scenario("the recipe for TypeScript", async (scope) => {
  const missing = missingPackage("client");
  if (missing !== null) return lacksProgram(missing);
  const directory = scope.temporaryDirectory();
  symlinkSync(toolModules, join(directory, "node_modules"));
  const code = example("durable-streams.mjs")
    .replace(
      /^producer\.append.*/m,
      `for (let n = 0; n < ${count}; n++) { producer.append(String(n)); await producer.flush(); }`,
    )
    .replace("await producer.close();", "");
  const command = [process.execPath];
  await assertSurvives(scope, { directory, command, file: "main.mjs", code, stream: "events" });
});

scenario("the recipe for Python", async (scope) => {
  if (
    !commandSucceeds("python3", "-c", "import ensurepip, sys; assert sys.version_info >= (3, 10)")
  )
    return lacksProgram("there is no Python 3.10 with venv; Debian has python3-venv");
  const directory = scope.temporaryDirectory();
  const requirements = join(import.meta.dirname, "requirements.txt");
  await mustRun(scope, directory, ["python3", "-m", "venv", ".venv"]);
  await mustRun(scope, directory, [
    ".venv/bin/pip",
    "install",
    "-q",
    "--no-compile",
    "-r",
    requirements,
  ]);
  const code = example("durable_streams_client.py").replace(
    /^readings\.append.*/m,
    `for n in range(${count}): readings.append(n)`,
  );
  const command = [join(directory, ".venv/bin/python"), "-u"];
  await assertSurvives(scope, { directory, command, file: "main.py", code, stream: "readings" });
});

test.run();
