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

/** The oldest versions that pass the tests of `docs/start/install.md`, with the faults of older ones. */
const oldestRuntimes = [
  { name: "Bun", oldest: "1.4.0", fault: "nodes with a secret cannot connect" },
  { name: "Deno", oldest: "2.7.14", fault: "syncs and encrypted connections can fail" },
];

/** Null if the runtime is new enough. This is no error, because some programs work on older versions. */
export function oldRuntimeWarning(versions: NodeJS.Dict<string> = process.versions): string | null {
  for (const { name, oldest, fault } of oldestRuntimes) {
    const found = versions[name.toLowerCase()];
    if (found !== undefined && rankOf(found) < rankOf(oldest))
      return `${name} ${found} is too old, so ${fault}; use ${name} ${oldest} or newer`;
  }
  return null;
}

const rankOf = (text: string): number =>
  text.split(".", 3).reduce((rank, part) => 1_000 * rank + Number.parseInt(part, 10), 0);

/** Throws a `StartError` on an old Node.js. The SQLite of 26.0.0 returns a text only up to its first NUL, with which hidden keys begin. */
export function requireRuntime(versions: NodeJS.Dict<string> = process.versions): void {
  const { node = "", bun, deno } = versions;
  if ((bun ?? deno) !== undefined || rankOf(node) >= rankOf("26.1.0")) return;
  throw new StartError(
    `Node.js ${node} is too old to run a node; use Node.js 26.1 or newer, or Bun`,
  );
}
