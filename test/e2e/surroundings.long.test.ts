/** Files in the current folder, and variables that are meant for Bun, do not change what kv does. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { commandLineOf, type ProgramForm } from "./executable.ts";
import { KvProcess, type KvProcessOptions } from "./process.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";

const isLinux = process.platform === "linux";

const endpoint = shared(async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  return `127.0.0.1:${cluster.node(1).httpPort}`;
});

const envFiles = {
  ".env": "KV_TOKEN_FILE=missing\nOF_FILE=1\nGIVEN=of the file\n",
  ".env.local": "KV_CA_FILE=missing\n",
};
const codeFiles = {
  "setup.js": 'console.log("foreign code"); process.exit(9);',
  "bunfig.toml": 'preload = ["./setup.js"]',
};
const resolverFiles = {
  "tsconfig.json": '{"compilerOptions": {"baseUrl": ".", "paths": {"*": ["./setup.js"]}}}',
  "package.json": '{"type": "module", "imports": {"#*": "./setup.js"}}',
};

function folderWith(scope: Scope, files: Readonly<Record<string, string>>): string {
  const directory = scope.temporaryDirectory();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  return directory;
}

async function outputOf(scope: Scope, options: Omit<KvProcessOptions, "name">): Promise<string> {
  const child = new KvProcess(scope, { name: "kv", ...options });
  assert.is((await child.endsWithin(formationMs)).code, 0, child.stdout + child.stderr);
  return child.stdout;
}

/** A command that prints variables while it holds a lock. */
const printing = (text: string): string[] => [
  ...["lock", "acquire", "printer", "--endpoints", endpoint()],
  ...["--", "sh", "-c", `echo "${text}"`],
];

async function assertIgnored(scope: Scope, form: ProgramForm, directory: string): Promise<void> {
  const command = [...commandLineOf(form), ...printing("$OF_FILE/$GIVEN")];
  const environment = { GIVEN: "given" };
  assert.is(await outputOf(scope, { command, directory, environment }), "/given\n", form);
}

scenario("kv reads no code and no settings from the current folder", async (scope) => {
  const directory = folderWith(scope, { ...envFiles, ...codeFiles, ...resolverFiles });
  for (const form of ["executable", "node", "deno"] as const) {
    await assertIgnored(scope, form, directory);
  }
});

scenario("on Bun, kv ignores .env files, except one that is named", async (scope) => {
  if (!isLinux) return skipped("only Linux shows the first environment of a process");
  await assertIgnored(scope, "bun", folderWith(scope, envFiles));
  const [bun, ...source] = commandLineOf("bun");
  const command = [bun, "--env-file=named", ...source, ...printing("$OF_FILE")];
  const directory = folderWith(scope, { named: "OF_FILE=named" });
  assert.is(await outputOf(scope, { command, directory }), "named\n");
});

scenario("on Bun, the nodes of kv cluster read nothing from the current folder", async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const [bun, ...source] = commandLineOf("bun");
  const words = ["cluster", "--data-dir", cluster.dataDirectory, "--cluster", cluster.spec];
  const command = [bun, "--no-env-file", "--config=/dev/null", ...source, ...words, "--no-repl"];
  const directory = folderWith(scope, { ...codeFiles, ".env": "KV_SECRET_FILE=missing" });
  const child = new KvProcess(scope, { name: "kv cluster", command, directory });
  await until("the node is ready", formationMs, () => cluster.node(1).isReady());
  child.signal("SIGTERM");
  assert.is((await child.endsWithin(formationMs)).code, 0);
});

scenario("the executable ignores the variables of Bun, and passes them on", async (scope) => {
  if (!isLinux) return skipped("only the executables for Linux ignore them");
  const directory = folderWith(scope, { "setup.js": codeFiles["setup.js"] });
  for (const [name, value] of [
    ["BUN_OPTIONS", "--preload ./setup.js"],
    ["BUN_INSPECT_PRELOAD", "./setup.js"],
    ["BUN_INSPECT", `ws+unix://${directory}/debugger?wait=1`],
    ["BUN_BE_BUN", "1"],
    ["NODE_OPTIONS", "--require ./setup.js"],
  ] as const) {
    const command = [...commandLineOf("executable"), ...printing(`$${name}`)];
    const environment = { [name]: value };
    assert.is(await outputOf(scope, { command, directory, environment }), `${value}\n`);
  }
});

test.run();
