/** Follows the blocks of a tutorial. `tutorial.long.test.ts` says what each kind of block means. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { pageAt } from "../style/manual.ts";
import { type Cluster, formationMs } from "./cluster.ts";
import { stepsIn } from "./console.ts";
import { root } from "./executable.ts";
import { ManualShell } from "./manual-shell.ts";
import { toolsEnvironment } from "./package.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

interface TutorialBlock {
  readonly whole: string;
  readonly language: string;
  readonly code: string;
}

export function tutorialBlocks(manual = root): TutorialBlock[] {
  const blocks = pageAt("docs/start/tutorial.md", manual).text.matchAll(
    /^```(\w*)\n([^]*?)^```$/gm,
  );
  return Array.from(blocks, ([whole, language = "", code = ""]) => ({ whole, language, code }));
}

const { devDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  devDependencies: Record<string, string>;
};
const versions: Record<string, string> = { ...devDependencies, "@hono/node-server": "2.2.0" };

/** Gives each package of `npm install` the version that the tests use. */
export const withVersions = (commands: string): string =>
  commands.replace(/(?<=^npm install ).*/m, (names) =>
    names.replaceAll(/\S+/g, (name) => `${name}@${versions[name]}`),
  );

const withoutTimes = (text: string): string =>
  text.replaceAll(/[\d.]+(?=ms\))|(?<=duration_ms )[\d.]+/g, "N");

/** The terminals of a reader: one for each node, and one for commands. */
export class Terminals {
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

  /** The newest process with this web port of the page. */
  process(port: string): KvProcess {
    return must(this.#nodes.get(port), `a node was started on port ${port}`);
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

export function save(project: string, code: string): void {
  const [, name = ""] = /^\/\/ (\S+)\n/.exec(code) ?? [];
  writeFileSync(join(project, name), code);
}

/** `project` has the package. The nodes get the ports of `cluster`, and their web servers get `ports`. */
export async function followTutorial(
  scope: Scope,
  project: string,
  { blocks, ...free }: { blocks: readonly TutorialBlock[]; cluster: Cluster; ports: number[] },
): Promise<void> {
  const terminals = new Terminals(scope, project, free);
  for (const { whole, language, code } of blocks) {
    if (language === "typescript") save(project, code);
    else if (language === "sh") await terminals.start(code.trimEnd().split("\n"));
    else if (language === "text") await terminals.untilPrinted(code.trimEnd());
    else {
      assert.is(language, "console");
      for (const { command, prints } of stepsIn(whole)) await terminals.run(command, prints);
    }
  }
}
