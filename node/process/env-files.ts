/**
 * Bun adds the variables of the `.env` files in the current folder to the environment before a program starts. Node.js,
 * Deno and the executable do not. Such a file belongs to another program, and must not choose the cluster that kv asks.
 */

import { readSystemFile } from "./system-file.ts";

/** Removes the variables that Bun has added. Files that the user has named with Bun's `--env-file` stay in effect. */
export function ignoreEnvFiles(): void {
  if (!("Bun" in globalThis) || Bun.isStandaloneExecutable || !Bun.isMainThread) return;
  if (process.execArgv.some((word) => word.startsWith("--env-file"))) return;
  // The variables with which the process was started.
  const entries = readSystemFile("/proc/self/environ")?.split("\0");
  if (entries === undefined) return;
  const given = new Set(entries.map((entry) => entry.slice(0, entry.indexOf("="))));
  for (const name of Object.keys(process.env)) if (!given.has(name)) delete process.env[name];
}
