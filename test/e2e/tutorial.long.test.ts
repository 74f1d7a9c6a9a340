/**
 * The tutorial works as it is written, with the package from `npm pack` and from a git URL. The test follows the blocks
 * of the page from top to bottom, in an empty directory:
 *
 *   sh          before the first file: makes the project; later: each line starts a node in a terminal of its own
 *   typescript  is saved under the name in its first line
 *   console     each command prints the lines below it
 *   text        one of the terminals prints this line
 *
 * Only the ports, the process id and the git URL are replaced, and the libraries get fixed versions. Further tests run
 * the application of the page under load, and in a browser.
 */

import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { assertPutAndGet, startInstalledNode } from "./installed-package.ts";
import { finish, mustRun, packedArchive, sourceRepository, typeChecker } from "./package.ts";
import { freePorts } from "./ports.ts";
import { scenario, type Scope, scopedTest, shared } from "./scope.ts";
import { Customers, letterTo } from "./tutorial-customers.ts";
import { followTutorial, save, Terminals, tutorialBlocks, withVersions } from "./tutorial.ts";
import { until, untilMoreWrites } from "./wait.ts";
import { browserPath, button, Pages, startBrowser } from "./web-page.ts";

const blocks = tutorialBlocks();
const [newProject = "", fromGit = "", fromArchive = ""] = blocks.map(({ code }) => code);
const afterInstall = blocks.slice(3);
const patienceMs = 60_000;

/** Not within a test, because the builds take long. The archive keeps the name that has the version of `package.json`. */
const projects = shared(async (scope) => {
  const source = await sourceRepository(scope);
  const archive = await packedArchive(scope);
  const installed = async (install: string): Promise<string> => {
    const directory = scope.temporaryDirectory();
    mkdirSync(join(directory, "kv"));
    copyFileSync(archive, join(directory, "kv", basename(archive)));
    await mustRun(scope, directory, ["sh", "-ec", withVersions(newProject) + install]);
    return join(directory, "bank");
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
    ...["--types", "node", "server.ts", "bank.test.ts"],
  ]);
});

scenario("the test of the tutorial fails without the unique index", async (scope) => {
  const project = projects()["npm pack"];
  for (const { code } of files) save(project, code.replace(/^.*unique: true.*\n/m, ""));
  const { code, output } = await finish(scope, project, ["node", "--test"]);
  assert.is(code, 1);
  assert.match(output, /seed 1 failed [^]*\+ +100,[^]*KV_SEED=1/);
});

const startLines =
  afterInstall
    .find(({ language }) => language === "sh")
    ?.code.trimEnd()
    .split("\n") ?? [];

/**
 * Prepares the three processes of the page, without data. If the expression `stopsIf` is true, a worker stops after the first
 * word of its letter. So a kill interrupts that letter on a machine of any speed.
 */
async function newBank(scope: Scope) {
  const project = projects()["npm pack"];
  rmSync(join(project, "kv-data"), { recursive: true, force: true });
  const free = { cluster: await Cluster.prepare(scope), ports: await freePorts(3) };
  const terminals = new Terminals(scope, project, free);
  const start = (lines: readonly string[], stopsIf?: string): Promise<void> => {
    const stop = `if (${stopsIf}) await new Promise(() => console.log("stops", name));`;
    const write = "letter.write(word);";
    for (const { code } of files)
      save(project, stopsIf === undefined ? code : code.replace(write, write + stop));
    return terminals.start(lines);
  };
  return { terminals, start, urls: free.ports.map((port) => `http://127.0.0.1:${port}`) };
}

scopedTest(
  "the bank loses and doubles nothing if its leader is killed under load",
  async (scope) => {
    const { terminals, start, urls } = await newBank(scope);
    await start(startLines, 'process.argv.at(-1) === "1" && name.startsWith("u")');
    const customers = new Customers(scope, urls);
    await customers.openAccounts();
    await terminals.run("npx kv transfer 1", "node 1 leads");

    customers.startTransfers();
    await untilMoreWrites(20, patienceMs, () => customers.transfersSent);
    customers.startSignUps();
    const leader = terminals.process("3001");
    await until("readers have the first word of three letters of the leader", patienceMs, () => {
      return (
        customers.lettersBegun.filter((name) => leader.stdout.includes(`stops ${name}\n`)).length >=
        3
      );
    });
    await leader.kill();
    await untilMoreWrites(5, patienceMs, () => customers.signedUp);
    customers.stopSignUps();
    await untilMoreWrites(20, patienceMs, () => customers.transfersSent);
    await customers.stop();

    const processes = ["3001", "3002", "3003"].map((port) => terminals.process(port));
    await start(startLines.slice(0, 1));
    processes.push(terminals.process("3001"));
    await customers.assertNothingLostOrDoubled();
    assert.ok(customers.lettersRestarted >= 3, "the interrupted letters have begun again");
    const mailed = (): string => processes.map(({ stdout }) => stdout).join("");
    for (const email of customers.addresses)
      await until(`a mail to ${email}`, patienceMs, () => mailed().includes(`mail to ${email}\n`));
  },
);

scopedTest("the page shows a letter once, after a reload and a killed worker", async (scope) => {
  const path = browserPath();
  if (path === null) return lacksProgram("no Chromium here (Debian: chromium)");
  const { terminals, start, urls } = await newBank(scope);
  await start(startLines, "true");
  const page = await (await Pages.of(await startBrowser(scope, path))).take(scope);
  const errors: unknown[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const shows = (text: string) =>
    until(`the page shows ${text}`, patienceMs, async () => {
      assert.is(await page.locator("#letter").textContent(), text);
      return true;
    });
  await page.goto(`${urls[1]}/`);
  await page.getByLabel("Name").fill("cy");
  await page.getByLabel("Address").fill("cy@example.org");
  await button(page, "Sign up").click();
  await shows("Dear");
  await page.reload();
  await shows("Dear");

  // Any of the three may have the job.
  await Promise.all(["3001", "3002", "3003"].map((port) => terminals.process(port).kill()));
  await start(startLines);
  await shows(letterTo("cy"));
  await terminals.run("curl 127.0.0.1:3001/accounts", "cy 100");
  assert.equal(errors, []);
});

test.run();
