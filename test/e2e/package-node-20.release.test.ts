/** The package on Node.js 20, which has no SQLite and lacks some functions of later versions. */

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { finish, mustRun, packedArchive, projectWith, typeChecker } from "./package.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope, scopedTest, shared } from "./scope.ts";
import { compilingFor } from "./settings/installs.ts";

/** Node.js 20 has these, but for `ArrayBuffer.transfer`, and `Promise.withResolvers`, which the build replaces. */
const laterTypes = ["es2024.string", "es2024.arraybuffer", "esnext.disposable", "es2024.promise"];

scenario("the source calls no function of JavaScript that Node.js 20 lacks", async (scope) => {
  const directory = scope.temporaryDirectory();
  // The types of the runtimes would bring the newest language with them.
  const compilerOptions = { lib: ["es2023", "dom", "dom.iterable", ...laterTypes], types: [] };
  const include = ["client", "cmd", "lab", "node"].map((name) => join(root, name));
  const project = { extends: join(root, "tsconfig.json"), compilerOptions, include };
  writeFileSync(join(directory, "control.ts"), "Object.groupBy([], String);");
  include.push("control.ts");
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(project));
  const { output } = await finish(scope, directory, [...typeChecker, "--pretty", "false"]);
  const lacking = /^.*error (?:TS2550|TS2339: .* on type '\w*Iterator<).*/gm;
  const found = output.match(lacking) ?? [];
  assert.equal(
    found.map((line) => line.split("(")[0]),
    ["control.ts"],
    found.join("\n"),
  );
});

const embedding = `
import { connect } from "kv/client";
import { startNode } from "kv/node";
import { object } from "kv/service";
import { simulate } from "kv/testing";
const [cluster, dataDir, endpoint] = process.argv.slice(2);
const counter = object("counter", { value: 0 }, { add: (self) => ++self.state.value });
const node = await startNode({ id: 1, cluster, dataDir, log: () => {} });
await node.kv.put("greeting", "hello");
const kv = connect(endpoint);
console.log((await kv.get("greeting")).text(), await kv.object(counter, "a").add());
kv.close();
await node.stop();
await simulate({ objects: [counter], seeds: 1 }, async (lab) => {
  console.log(await lab.get(counter, "a").add());
});
`;

const hasHeaders = (prefix: string): boolean => existsSync(join(prefix, "include/node"));

/** `prefix` is the folder in which Node.js 20 is installed. */
function scenarios(prefix: string): void {
  const path = [join(prefix, "bin"), "/usr/bin", "/bin"].join(delimiter);
  const onNode20 = (...command: readonly string[]): string[] => ["env", `PATH=${path}`, ...command];
  const archive = shared(packedArchive);

  async function clusterCommand(scope: Scope): Promise<string[]> {
    const { dataDirectory, spec } = await Cluster.prepare(scope);
    return onNode20(
      "node_modules/.bin/kv",
      "cluster",
      "--data-dir",
      dataDirectory,
      "--cluster",
      spec,
    );
  }

  /** Returns the command that the error recommends. */
  async function advice(scope: Scope, project: string, problem: RegExp): Promise<string> {
    const { code, output } = await finish(scope, project, await clusterCommand(scope));
    assert.is(code, 1, output);
    assert.match(output, /^kv: [^\n]*\n$/);
    assert.match(output, problem);
    return /`(npm [^`]*)`/.exec(output)?.[1] ?? "";
  }

  const manual = readFileSync(join(root, "docs/start/install.md"), "utf8");
  const [install = ""] = /^npm install better-sqlite3\S*/m.exec(manual) ?? [];

  scenario("without a fitting SQLite, one line names the command of the manual", async (scope) => {
    const project = await projectWith(scope, ["npm", "install", archive()]);
    assert.is(await advice(scope, project, /Node\.js 20\S* has no SQLite/), install);
    const name = "node_modules/better-sqlite3";
    cpSync(join(root, name), join(project, name), { recursive: true });
    assert.is(
      await advice(scope, project, /better-sqlite3 \S* does not run on Node\.js 20/),
      install,
    );
  });

  scopedTest("with that package, the program and the libraries run nodes", async (scope) => {
    const canCompile = spawnSync("c++", ["--version"]).status === 0;
    if (!canCompile || !hasHeaders(prefix)) {
      return lacksProgram("better-sqlite3 12 needs a C++ compiler and the headers of Node.js 20");
    }
    const project = await projectWith(scope, ["npm", "install", archive()]);
    await mustRun(
      scope,
      project,
      onNode20(...install.split(" "), "--ignore-scripts", "--prefer-offline"),
    );
    const rebuild = await advice(scope, project, /better-sqlite3 cannot be loaded/);
    await mustRun(scope, project, onNode20(...compilingFor(prefix), ...rebuild.split(" ")));

    const command = await clusterCommand(scope);
    const prompt = new KvProcess(scope, {
      name: "kv cluster",
      command,
      directory: project,
      input: "pipe",
    });
    prompt.write('put greeting "hello world"\nget greeting\nexit\n');
    assert.is((await prompt.endsWithin(2 * formationMs)).code, 0);
    assert.match(prompt.stdout, /^created, revision \d+\nhello world\n$/);

    const one = await Cluster.prepare(scope, { size: 1 });
    writeFileSync(join(project, "embedding.mjs"), embedding);
    const words = [one.spec, one.dataDirectory, `127.0.0.1:${one.node(1).httpPort}`];
    assert.is(
      await mustRun(scope, project, onNode20("node", "embedding.mjs", ...words)),
      "hello 1\n1\n",
    );
  });
}

const prefixes = (process.env["PATH"] ?? "")
  .split(delimiter)
  .map((directory) => join(directory, "node"))
  .filter((file) => String(spawnSync(file, ["--version"]).stdout).startsWith("v20."))
  .map((file) => dirname(dirname(realpathSync(file))));
const node20 = prefixes.find(hasHeaders) ?? prefixes[0];
if (node20 === undefined)
  test("Node.js 20", () => lacksProgram("there is no Node.js 20 on the PATH"));
else scenarios(node20);

test.run();
