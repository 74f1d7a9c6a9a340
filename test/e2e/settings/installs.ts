/** Installs the runtimes and the SQLite of a setting. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import manifest from "../../../package.json" with { type: "json" };
import { buildExecutable } from "../../../scripts/executable.ts";
import { mustRun, nodePackage, projectWith } from "../package.ts";
import type { Scope } from "../scope.ts";
import { type Setting, versionIn } from "./table.ts";

const { platform, arch } = process;

/** The npm package of each runtime, its program, and the words before a script. */
const runtimes: Record<string, readonly string[]> = {
  "Node.js": [nodePackage, "bin/node"],
  Bun: [`@oven/bun-${platform}-${arch.replace("arm64", "aarch64")}`, "bin/bun"],
  Deno: [`@deno/${platform}-${arch}${platform === "linux" ? "-glibc" : ""}`, "deno", "run", "-A"],
};

/** Returns the folder of the package, which may be for another system. No script of it runs. */
export async function downloaded(scope: Scope, name: string, version?: string): Promise<string> {
  const install = ["npm", "install", "--force", "--ignore-scripts", `${name}@${version}`];
  return join(await projectWith(scope, install), "node_modules", name);
}

/** The words that run a script. */
export async function runtimeOf(scope: Scope, { name }: Setting): Promise<[string, ...string[]]> {
  const [npmName = "", file = "", ...words] = runtimes[name.split(" ")[0] ?? ""] ?? [];
  const program = join(await downloaded(scope, npmName, versionIn(name)), file);
  await mustRun(scope, ".", ["chmod", "+x", program]);
  assert.is(versionIn(await mustRun(scope, ".", [program, "--version"])), versionIn(name));
  return [program, ...words];
}

/** Returns the words that run `kv` from the archive of the package. */
export async function installedOn(
  scope: Scope,
  setting: Setting,
  archive: string,
): Promise<string[]> {
  const runtime = await runtimeOf(scope, setting);
  const better = versionIn(setting.sqlite);
  const packages = better === undefined ? [archive] : [archive, `better-sqlite3@${better}`];
  const project = await projectWith(scope, ["npm", "install", "--ignore-scripts", ...packages]);
  assert.is(existsSync(join(project, "node_modules/better-sqlite3")), better !== undefined);
  return [...runtime, join(project, "node_modules/kv/cmd/bin.js")];
}

/** Builds the executable for another platform, and returns its path. */
export async function builtFor(scope: Scope, name: string): Promise<string> {
  const npmName = `@oven/bun-${name.replace("arm64", "aarch64")}`;
  const runtime = join(await downloaded(scope, npmName, manifest.devDependencies.bun), "bin/bun");
  const file = join(scope.temporaryDirectory(), "kv");
  assert.is(buildExecutable(file, { target: `bun-${name}`, runtime }), null);
  return file;
}
