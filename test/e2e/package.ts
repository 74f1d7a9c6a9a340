/** kv as its users install it: the source as a git repository, the archive of `npm pack`, and projects. */

import { spawn } from "node:child_process";
import { cpSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { mkdirSync, rmSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import * as assert from "uvu/assert";
import { bundledPackages, packageSources } from "../../scripts/build-inputs.js";
import { cleanEnvironment, root } from "./executable.ts";
import type { Scope } from "./scope.ts";
import { inTime } from "./wait.ts";

/** What the package is made from. */
const sourceNames = [
  ...packageSources,
  ...[".gitignore", "docs", "examples", "README.md", "package.json", "package-lock.json"],
  ...["CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"],
];

/** The development tools that build the package, and the packages that become a part of it. */
const buildTools = ["bun", "typescript", ...bundledPackages];

/** The npm package with the executable of Node.js for this machine. */
export const nodePackage = `node-${process.platform === "darwin" && process.arch === "arm64" ? "bin-" : ""}${process.platform}-${process.arch}`;

/** An install of the development tools, on a busy machine. */
const commandMs = 200_000;

const quiet = ["--no-audit", "--no-fund", "--no-update-notifier", "--loglevel=error"];

/** The tools of this project are first on the path. `npx` never fetches the other package that is called `kv`. */
export const toolsEnvironment = {
  PATH: `${join(root, "node_modules/.bin")}${delimiter}${process.env["PATH"]}`,
  NO_COLOR: "1",
  npm_config_yes: "false",
  npm_config_audit: "false",
  npm_config_prefer_offline: "true",
  npm_config_update_notifier: "false",
};

/** Several checkers repeat each other's work, and the compiler's own declarations need no check. */
export const typeChecker = ["tsc", "--checkers", "1", "--skipDefaultLibCheck"];

export interface Finished {
  readonly code: number | null;
  readonly output: string;
}

/** Runs a command to its end, with the tools of this project first on the path. */
export async function finish(
  scope: Scope,
  directory: string,
  [program = "", ...args]: readonly string[],
): Promise<Finished> {
  const child = spawn(program, args, {
    cwd: directory,
    env: cleanEnvironment(toolsEnvironment),
    stdio: ["ignore", "pipe", "pipe"],
  });
  scope.onEnd(() => void child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => (output += text));
  }
  const ended = new Promise<number | null>((resolve) => child.once("close", resolve));
  const code = await inTime(`the end of ${program} ${args[0]}`, commandMs, ended);
  return { code, output };
}

/** The output of a command that has to succeed. */
export async function mustRun(
  scope: Scope,
  directory: string,
  command: readonly string[],
): Promise<string> {
  const { code, output } = await finish(scope, directory, command);
  assert.is(code, 0, `${command.join(" ")}:\n${output}`);
  return output;
}

/**
 * A copy of this checkout as a repository with one commit. Packing changes `package.json` for a moment,
 * which other tests read.
 */
export async function sourceRepository(scope: Scope): Promise<string> {
  const directory = scope.temporaryDirectory();
  for (const name of sourceNames) {
    cpSync(join(root, name), join(directory, name), { recursive: true });
  }
  // npm installs all development tools before it builds a package from a git URL. Most of them only serve tests.
  const manifestPath = join(directory, "package.json");
  const manifest = JSON.parse(readFileSync(manifestPath, "utf8")) as {
    devDependencies: Record<string, string>;
  };
  const tools = Object.entries(manifest.devDependencies);
  manifest.devDependencies = Object.fromEntries(
    tools.filter(([name]) => buildTools.includes(name)),
  );
  writeFileSync(manifestPath, `${JSON.stringify(manifest, null, 2)}\n`);
  // Older than the installed packages, so that the copy does not install its own.
  utimesSync(join(directory, "package-lock.json"), 0, 0);
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  await mustRun(scope, directory, ["git", "init", "--quiet"]);
  await mustRun(scope, directory, ["git", "add", "--all"]);
  await mustRun(scope, directory, ["git", ...author, "commit", "--quiet", "--message", "source"]);
  return directory;
}

/** A `sourceRepository` with the packages of this checkout. */
export async function installedSource(scope: Scope): Promise<string> {
  const source = await sourceRepository(scope);
  symlinkSync(join(root, "node_modules"), join(source, "node_modules"));
  return source;
}

/** Runs `npm pack`. Returns `directory`, which then has only the archive. */
export async function packInto(scope: Scope, directory: string): Promise<string> {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const source = await installedSource(scope);
  const manifest = (): string => readFileSync(join(source, "package.json"), "utf8");
  const before = manifest();
  await mustRun(scope, source, ["npm", "pack", ...quiet, "--pack-destination", directory]);
  assert.is(manifest(), before, "the manifest is back");
  return directory;
}

/** The path of the archive. `test/run.ts` packs once for all files, and names the directory in `PACKED_DIRECTORY`. */
export async function packedArchive(scope: Scope): Promise<string> {
  const directory =
    process.env["PACKED_DIRECTORY"] ?? (await packInto(scope, scope.temporaryDirectory()));
  const [archive = ""] = readdirSync(directory);
  return join(directory, archive);
}

/** An empty folder into which `command` installs kv. */
export async function projectWith(scope: Scope, command: readonly string[]): Promise<string> {
  const directory = scope.temporaryDirectory();
  const manifest = { name: "shop", private: true, type: "module" };
  writeFileSync(join(directory, "package.json"), JSON.stringify(manifest));
  const options = command[0] === "npm" ? [...quiet, "--prefer-offline"] : [];
  await mustRun(scope, directory, [...command, ...options]);
  return directory;
}
