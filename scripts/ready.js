/**
 * Prepares a checkout for every other script: installs the tools if the lock file has changed, and builds the console
 * and the license texts. This is JavaScript, because any version of Node.js may run it, in any shell.
 */

import { spawnSync } from "node:child_process";
import { existsSync, statSync, writeFileSync } from "node:fs";
import { installedBun } from "./build-inputs.js";

const isWindows = process.platform === "win32";
/** Its time is that of the last install. */
const readyFile = "node_modules/.ready";

/** @param {import("node:child_process").SpawnSyncReturns<unknown>} result */
function requireSuccess({ status, error }) {
  if (error !== undefined) console.error(`kv: ${error.message}`);
  if (status !== 0) process.exit(status ?? 1);
}

/** On Windows, npm is a batch file, which needs a shell. @param {string} words */
const npm = (words) =>
  spawnSync(`npm ${words} --loglevel=error`, { shell: true, stdio: "inherit" });

if (isWindows && process.env["npm_lifecycle_event"] === "start") {
  console.error("kv: nodes do not run on Windows itself; run `npm start` in WSL");
  process.exit(1);
}

if (
  !existsSync(readyFile) ||
  statSync(readyFile).mtimeMs <= statSync("package-lock.json").mtimeMs
) {
  requireSuccess(npm("ci --ignore-scripts --no-audit --no-fund"));
  requireSuccess(npm("rebuild bun node"));
  if (npm("rebuild deno").status !== 0)
    console.error("kv: continuing without Deno, which only tests and `npm run build:deno` need");
  writeFileSync(readyFile, "");
}

// The image of `deploy/Dockerfile` installs the tools before it has the source.
if (existsSync("console")) {
  requireSuccess(spawnSync(installedBun, ["scripts/console.ts"], { stdio: "inherit" }));
  requireSuccess(spawnSync(installedBun, ["scripts/licenses.ts"], { stdio: "inherit" }));
}
