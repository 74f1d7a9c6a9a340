/**
 * Makes everything that users install in `release`: executables for every platform, the npm package, and
 * checksums. `npm run release -- linux-arm64 package` makes only these two.
 *
 * An executable is a runtime with the program in it. Bun fetches the runtimes of other platforms from the
 * package registry, once, in its own version.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { checksums, writeChecksums } from "./checksums.ts";
import { buildExecutable } from "./executable.ts";

/** The name of each platform in kv's file names, and its target in Bun. */
const platforms: Readonly<Record<string, string>> = {
  "linux-x64": "bun-linux-x64",
  "linux-x64-baseline": "bun-linux-x64-baseline",
  "linux-x64-musl": "bun-linux-x64-musl",
  "linux-arm64": "bun-linux-arm64",
  "linux-arm64-musl": "bun-linux-arm64-musl",
  "darwin-arm64": "bun-darwin-arm64",
  "darwin-x64": "bun-darwin-x64",
  "windows-x64": "bun-windows-x64",
};

const directory = "release";

function fail(problem: string, code: number): never {
  console.error(`release: ${problem}`);
  process.exit(code);
}

/** Returns the name of the file. */
function build(platform: string, version: string): string {
  const name = `kv-${version}-${platform}${platform.startsWith("windows") ? ".exe" : ""}`;
  const problem = buildExecutable(join(directory, name), { target: platforms[platform] });
  if (problem !== null) {
    const why = problem.split("\n").at(-1) ?? "";
    fail(`${platform} was not built: ${why}; see that the package registry can be reached`, 1);
  }
  return name;
}

/** Returns the name of the file, which npm derives from the name of the package. */
function pack(): string {
  const words = ["pack", "--loglevel=error", "--pack-destination", directory];
  // On Windows, npm is a batch file, which needs a shell.
  const { status } = spawnSync(`npm ${words.join(" ")}`, {
    shell: true,
    stdio: ["ignore", "ignore", "inherit"],
  });
  const archive = readdirSync(directory).find((name) => name.endsWith(".tgz"));
  if (status !== 0 || archive === undefined) fail("npm pack failed", 1);
  return archive;
}

/** Deletes the files of the last release. Refuses to delete other files. */
function emptyDirectory(): void {
  const isFolder = statSync(directory, { throwIfNoEntry: false })?.isDirectory() ?? true;
  const names = isFolder && existsSync(directory) ? readdirSync(directory) : [];
  const listed = names.includes(checksums) ? readFileSync(join(directory, checksums), "utf8") : "";
  const isOwn = (name: string): boolean =>
    /^(?:kv|\.build)-/.test(name) || name === checksums || listed.includes(`  ${name}\n`);
  const other = names.find((name) => !isOwn(name));
  if (!isFolder || other !== undefined) {
    const path = join(directory, other ?? "");
    fail(`${path} is in the way, and no file of a release; move it to another folder`, 1);
  }
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
}

const all = [...Object.keys(platforms), "package"];
const chosen = process.argv.slice(2);
const unknown = chosen.find((name) => !all.includes(name));
if (unknown !== undefined) {
  fail(`there is no platform "${unknown}"; there are ${all.join(", ")}`, 2);
}

const { version } = JSON.parse(readFileSync("package.json", "utf8")) as { version: string };
emptyDirectory();
// The archive comes last, so that it is never left behind without its line in the checksums.
for (const name of all.filter((each) => chosen.length === 0 || chosen.includes(each))) {
  console.log(join(directory, name === "package" ? pack() : build(name, version)));
}
writeChecksums(directory);
console.log(join(directory, checksums));
