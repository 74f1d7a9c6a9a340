/**
 * The tutorial works as it is written, with the package from `npm pack` and from a git URL. The test follows the blocks
 * of the page from top to bottom, in an empty directory:
 *
 *   sh          before the first file: makes the project; later: each line starts a node in a terminal of its own
 *   typescript  is saved under the name in its first line
 *   console     each command prints the lines below it
 *   text        one of the terminals prints this line
 *
 * Only the ports, the process id and the git URL are replaced.
 */

import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { assertPutAndGet, startInstalledNode } from "./installed-package.ts";
import { finish, mustRun, packedArchive, sourceRepository, typeChecker } from "./package.ts";
import { freePorts } from "./ports.ts";
import { scenario, shared } from "./scope.ts";
import { followTutorial, save, tutorialBlocks } from "./tutorial.ts";

const blocks = tutorialBlocks();
const [newProject = "", fromGit = "", fromArchive = ""] = blocks.map(({ code }) => code);
const afterInstall = blocks.slice(3);

/** Not within a test, because the builds take long. The archive keeps the name that has the version of `package.json`. */
const projects = shared(async (scope) => {
  const source = await sourceRepository(scope);
  const archive = await packedArchive(scope);
  const installed = async (install: string): Promise<string> => {
    const directory = scope.temporaryDirectory();
    mkdirSync(join(directory, "kv"));
    copyFileSync(archive, join(directory, "kv", basename(archive)));
    await mustRun(scope, directory, ["sh", "-ec", newProject + install]);
    return join(directory, "seats");
  };
  return {
    "npm pack": await installed(fromArchive),
    "a git URL": await installed(fromGit.replace(/git\+https:\S+/, `git+file://${source}`)),
  };
});

for (const origin of ["npm pack", "a git URL"] as const) {
  scenario(`the tutorial works with the package from ${origin}`, async (scope) => {
    if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
    const project = projects()[origin];
    const free = { cluster: await Cluster.prepare(scope), ports: await freePorts(3) };
    await followTutorial(scope, project, { blocks: afterInstall, ...free });
    const form = await fetch(`http://127.0.0.1:${free.ports[0]}/`);
    assert.match(String(form.headers.get("Content-Type")), "text/html");
    assert.match(await form.text(), "<form");
  });
}

// This file has the test, so that the suite builds the package from a git URL only once.
scenario("npm builds the package from a git URL", async (scope) => {
  const project = projects()["a git URL"];
  const address = await startInstalledNode(scope, project);
  await assertPutAndGet(scope, { project, address, on: ["node", "deno"] });
});

const files = afterInstall.filter(({ language }) => language === "typescript");

scenario("the files of the tutorial compile", async (scope) => {
  const project = projects()["npm pack"];
  for (const { code } of files) save(project, code);
  await mustRun(scope, project, [
    ...[...typeChecker, "--ignoreConfig", "--noEmit", "--strict", "--allowImportingTsExtensions"],
    ...["--module", "nodenext", "--typeRoots", join(root, "node_modules/@types")],
    ...["--types", "node", "server.ts", "show.test.ts"],
  ]);
});

scenario("the test of the tutorial fails without the check of the seat", async (scope) => {
  const project = projects()["npm pack"];
  for (const { code } of files) save(project, code.replace(/^.*is taken.*\n/m, ""));
  const command = ["node", "--test", "--test-name-pattern", "one customer"];
  const { code, output } = await finish(scope, project, command);
  assert.is(code, 1);
  assert.match(output, /seed 1 failed [^]*3 !== 1[^]*KV_SEED=1/);
});

test.run();
