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
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { stepsIn } from "./console.ts";
import { root } from "./executable.ts";
import { assertPutAndGet, startInstalledNode } from "./installed-package.ts";
import { ManualShell } from "./manual-shell.ts";
import {
  finish,
  mustRun,
  packedArchive,
  sourceRepository,
  toolsEnvironment,
  typeChecker,
} from "./package.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";

const page = readFileSync(join(root, "docs/start/tutorial.md"), "utf8");
const blocks = Array.from(page.matchAll(/^```(\w*)\n([^]*?)^```$/gm), ([whole, language, code]) => {
  return { whole, language, code: code ?? "" };
});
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

const withoutTimes = (text: string): string =>
  text.replaceAll(/[\d.]+(?=ms\))|(?<=duration_ms )[\d.]+/g, "N");

/** The terminals of a reader: one for each node, and one for commands. */
class Terminals {
  readonly #scope: Scope;
  readonly #project: string;
  readonly #cluster: Cluster;
  /** The port of this run for each web port of the page. */
  readonly #ports: ReadonlyMap<string, number>;
  readonly #shell: ManualShell;
  /** The newest process of each node, by its web port on the page. */
  readonly #nodes = new Map<string, KvProcess>();

  constructor(scope: Scope, project: string, free: { cluster: Cluster; ports: number[] }) {
    this.#scope = scope;
    this.#project = project;
    this.#cluster = free.cluster;
    this.#ports = new Map(free.ports.map((port, at) => [`300${at + 1}`, port]));
    const places = Array.from(this.#ports, ([manual, real]) => {
      return { manual: `127.0.0.1:${manual}/`, real: `127.0.0.1:${real}/` };
    });
    const options = { project, places, environment: toolsEnvironment };
    this.#shell = new ManualShell(scope, free.cluster.nodes, options);
  }

  /** Resolves when all these nodes serve. */
  async start(lines: readonly string[]): Promise<void> {
    const started = lines.map((line) => {
      const [, port = "", command = ""] = /^PORT=(\d+) (.*)$/.exec(line) ?? [];
      const own = { PORT: String(this.#ports.get(port)), KV_CLUSTER: this.#cluster.spec };
      const node = new KvProcess(this.#scope, {
        name: line,
        command: ["sh", "-c", `exec ${command}`],
        directory: this.#project,
        environment: { ...toolsEnvironment, ...own },
      });
      this.#nodes.set(port, node);
      return node;
    });
    for (const node of started) await node.says(/ serves /, { within: 2 * formationMs });
  }

  async run(command: string, prints: string): Promise<void> {
    const first = this.#nodes.get("3001");
    const [, pid = "none"] = /with PID (\d+)/.exec(first?.stdout ?? "") ?? [];
    const actual = await this.#shell.run(command.replace("PID", pid));
    assert.is(withoutTimes(actual), withoutTimes(prints), command);
    if (command.startsWith("kill")) {
      assert.equal(await first?.endsWithin(formationMs), { code: null, signal: "SIGKILL" });
    }
  }

  async untilPrinted(line: string): Promise<void> {
    const shown = ([port, node]: [string, KvProcess]): string[] =>
      node.stdout
        .replace(`:${this.#ports.get(port)}/`, `:${port}/`)
        .replace(`PID ${node.pid}`, "PID 4711")
        .split("\n");
    await until(`a node prints ${line}`, formationMs, () =>
      [...this.#nodes].flatMap(shown).includes(line),
    );
  }
}

function save(project: string, code: string): void {
  const [, name = ""] = /^\/\/ (\S+)\n/.exec(code) ?? [];
  writeFileSync(join(project, name), code);
}

for (const origin of ["npm pack", "a git URL"] as const) {
  scenario(`the tutorial works with the package from ${origin}`, async (scope) => {
    if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
    const project = projects()[origin];
    const free = { cluster: await Cluster.prepare(scope), ports: await freePorts(3) };
    const terminals = new Terminals(scope, project, free);
    for (const { whole, language, code } of afterInstall) {
      if (language === "typescript") save(project, code);
      else if (language === "sh") await terminals.start(code.trimEnd().split("\n"));
      else if (language === "text") await terminals.untilPrinted(code.trimEnd());
      else {
        assert.is(language, "console");
        for (const { command, prints } of stepsIn(whole)) await terminals.run(command, prints);
      }
    }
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
