/** The version of kv, which is that of the package. */

import { StartError } from "./exit.ts";
import manifest from "../../package.json" with { type: "json" };

export const version: string = manifest.version;

declare global {
  /** Each build defines it: see `scripts/git-commit.js`. */
  var kvGitCommit: string | null | undefined;
}

/** The commit that this program was built from. Null if the source runs without a build, or if the build had no commit. */
export const gitCommit: string | null = globalThis.kvGitCommit ?? null;

/** The version with the platform, the runtime and the commit. Bun and Deno also report a version of Node.js. */
export function versionLine(): string {
  const { versions, platform, arch } = process;
  const runtime = ["bun", "deno", "node"].find((name) => versions[name] !== undefined) ?? "node";
  const commit = `commit-${gitCommit ?? "unknown"}`;
  return `kv/${version} ${platform}-${arch} ${runtime}-v${versions[runtime] ?? "?"} ${commit}`;
}

/**
 * The oldest versions that pass the tests of `docs/start/install.md`. Bun and Deno also report a version of Node.js, so they come first.
 *
 * - Older versions of Bun cannot connect nodes with a secret, or release the lock of a directory.
 * - Older versions of Deno lack the unit of free space, or the hooks for the watchdog.
 * - The SQLite of Node.js 26.0.0 returns a text only up to its first NUL, with which hidden keys begin.
 */
const oldestRuntimes = [
  { id: "bun", name: "Bun", oldest: "1.4.0" },
  { id: "deno", name: "Deno", oldest: "2.9.10" },
  { id: "node", name: "Node.js", oldest: "26.1.0" },
];

const rankOf = (text: string): number =>
  text.split(".", 3).reduce((rank, part) => 1_000 * rank + Number.parseInt(part, 10), 0);

/** Throws a `StartError` if the runtime is too old to run a node. */
export function requireRuntime(versions: NodeJS.Dict<string> = process.versions): void {
  for (const { id, name, oldest } of oldestRuntimes) {
    const found = versions[id];
    if (found === undefined) continue;
    if (rankOf(found) >= rankOf(oldest)) return;
    throw new StartError(
      `${name} ${found} is too old to run a node; use ${name} ${oldest} or newer`,
    );
  }
}
