/** The programs in the manual, and what they promise to print. */

import { appendFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import * as assert from "uvu/assert";
import { codeBlocks, manualPages } from "../style/manual.ts";
import type { ClusterNode } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

/** What starts a program on each runtime. */
const programRuntimes = { node: [], bun: [], deno: ["run", "-A"] } as const;

/** Packages that programs in the manual import. */
export const libraries = [
  "@deno/kv",
  "better-auth",
  "express-session",
  "keyv",
  "rate-limiter-flexible",
  "zod",
];

interface Program {
  readonly name: string;
  readonly code: string;
  /** The comments behind `console.log`, or on the lines after it. */
  readonly prints: readonly string[];
}

/** Of the manual in `project`. */
export function readmePrograms(language: "ts" | "js" | "html", project = root): Program[] {
  return manualPages(project).flatMap(({ path, text }) =>
    codeBlocks(text, language).map((code, at) => ({
      name: `${basename(path, ".md")}-${at + 1}`,
      code,
      prints: code.split("\n").flatMap((line) => {
        const [, said] = /^(?:.*console\.log\(.*\); )?\/\/ (.*)$/.exec(line) ?? [];
        return said === undefined ? [] : [said];
      }),
    })),
  );
}

/** The code with the built-in cluster's addresses replaced by those of `nodes`. */
export function aimed(code: string, nodes: readonly ClusterNode[]): string {
  return nodes.reduce(
    (text, { id, httpPort }) => text.replaceAll(`localhost:800${id}`, `127.0.0.1:${httpPort}`),
    code,
  );
}

export interface ProgramsOptions {
  readonly runtime: keyof typeof programRuntimes;
  readonly nodes: readonly ClusterNode[];
  /** The directory whose `kv/client` the programs import. Default: this project. */
  readonly project?: string;
  readonly environment?: Record<string, string>;
}

/** Runs the programs one after the other in one process, and compares what each prints with its comments. */
export async function assertPrograms(
  scope: Scope,
  programs: readonly Program[],
  { runtime, nodes, project = root, environment = {} }: ProgramsOptions,
): Promise<void> {
  const directory = scope.temporaryDirectory();
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(project, join(directory, "node_modules/kv"));
  mkdirSync(join(directory, "node_modules/@deno"));
  for (const name of libraries) {
    symlinkSync(join(root, "node_modules", name), join(directory, "node_modules", name));
  }
  const { exports } = JSON.parse(readFileSync(join(project, "package.json"), "utf8")) as {
    exports: Record<string, string>;
  };
  const imports = Object.fromEntries(
    Object.entries(exports).map(([name, path]) => [`kv${name.slice(1)}`, join(project, path)]),
  );
  writeFileSync(join(directory, "deno.json"), JSON.stringify({ imports }));
  const dependencies = Object.fromEntries(["kv", ...libraries].map((name) => [name, "*"]));
  writeFileSync(join(directory, "package.json"), JSON.stringify({ dependencies }));
  const [nobodys = 0] = await freePorts(1);
  const all = join(directory, "all.ts");
  for (const { name, code } of programs) {
    const elsewhere = code.replaceAll("localhost:8009", `127.0.0.1:${nobodys}`);
    writeFileSync(join(directory, `program-${name}.ts`), aimed(elsewhere, nodes));
    const run = `console.log("program ${name}");\nawait import("./program-${name}.ts");\n`;
    appendFileSync(all, run);
  }
  const child = new KvProcess(scope, {
    name: `the programs on ${runtime}`,
    command: [join(root, "node_modules/.bin", runtime), ...programRuntimes[runtime], all],
    directory,
    environment,
  });
  const ending = await child.endsWithin(60_000);
  assert.equal(ending, { code: 0, signal: null }, child.stdout + child.stderr);
  const expected = programs.flatMap(({ name, prints }) => [`program ${name}`, ...prints]);
  assert.equal(child.stdout.trimEnd().split("\n"), expected);
}
