/**
 * Chooses the SQLite driver for the current runtime: `bun:sqlite` on Bun, and `better-sqlite3` on Node.js
 * and Deno.
 *
 * If kv is installed as a package, `better-sqlite3` may be missing or fail to load. Then Node.js uses its own module
 * `node:sqlite`. Deno's version of that module does not report SQLite's result codes, so it cannot be used.
 *
 * On macOS, `bun:sqlite` is Apple's library: it is old, rejects hard links, and does not flush the drive. So the executable and
 * a clone use the binary of `better-sqlite3` there. A user's own Bun program keeps Apple's library.
 */

import { existsSync } from "node:fs";
import type BetterDatabase from "better-sqlite3";
import { isError } from "../../client/wire/realms.ts";
import type { SqliteDriver } from "./port.ts";

/** Neither the runtime nor an installed package has an SQLite that works. The message says what to install. */
export class SqliteMissing extends Error {
  override name = "SqliteMissing";
}

export async function loadSqlite(): Promise<SqliteDriver> {
  if (process.versions["bun"] !== undefined) return (driverOfBun ??= loadOnBun());
  const better = await loadBetter();
  return better ?? builtIn();
}

declare global {
  /** The entry of `better-sqlite3` that an executable contains: see `scripts/executable.ts`. */
  var kvOwnSqlite: string | undefined;
}

let driverOfBun: Promise<SqliteDriver> | undefined;
let warn: ((text: string) => void) | undefined;

/** Calls `listener` once if kv cannot load its preferred SQLite. Call it before `loadSqlite`. */
export function onSqliteFallback(listener: (text: string) => void): void {
  warn = listener;
}

interface BetterModule {
  readonly default: typeof BetterDatabase;
}

/** Null if this program has no SQLite of its own. */
function importOwn(): Promise<unknown> | null {
  // The build replaces the global by its text, so the bundler follows this import.
  if (globalThis.kvOwnSqlite !== undefined) return import(globalThis.kvOwnSqlite);
  // A path, because Bun would download a missing package.
  const inClone = `${import.meta.dirname}/../../node_modules/better-sqlite3/lib/darwin-${process.arch}.js`;
  const isSource = import.meta.url.endsWith("/storage/sqlite/open.ts");
  return process.platform === "darwin" && isSource && existsSync(inClone)
    ? importUnbundled(inClone)
    : null;
}

async function loadOnBun(): Promise<SqliteDriver> {
  try {
    const own = (await importOwn()) as BetterModule | null;
    if (own !== null) return (await import("./better.ts")).betterDriver(own.default);
  } catch (error) {
    warn?.(
      `cannot load kv's own SQLite (${String(error).split("\n")[0]}), so the SQLite of the system is used, ` +
        "with which checkpoints pause a node; set TMPDIR to a writable directory that allows executable files",
    );
  }
  return (await import("./bun.ts")).bunDriver;
}

const installBetter = "npm install better-sqlite3@12";

/** Bundlers do not follow a name in a parameter. A package with native code does not work inside a bundle. */
const importUnbundled = (name: string): Promise<unknown> => import(name);

/** Null if the package is not installed. */
async function loadBetter(): Promise<SqliteDriver | null> {
  try {
    const { default: Database } = (await importUnbundled("better-sqlite3")) as BetterModule;
    return (await import("./better.ts")).betterDriver(Database);
  } catch (error) {
    if (isMissing(error)) return null;
    if (!isError(error)) throw error;
    const reason = error.message
      .replaceAll(/\s+/g, " ")
      .replace(/ (?:Tried:|Require stack:|Please try).*/, "");
    return replaceBetter(`the package better-sqlite3 cannot be loaded (${reason})`, error);
  }
}

/** Uses the SQLite of Node.js in place of a package that does not load. Throws if the runtime lacks SQLite. */
async function replaceBetter(problem: string, cause: Error): Promise<SqliteDriver> {
  // Version 13 has no install script that could compile it for an older C library.
  const command = /GLIBC/.test(problem) ? installBetter : "npm rebuild better-sqlite3";
  const advice = `allow its install script, and run \`${command}\``;
  const driver = await builtIn().catch(() => null);
  if (driver === null) throw new SqliteMissing(`${problem}; ${advice}`, { cause });
  warn?.(`${problem}, so the SQLite of Node.js is used; remove the package, or ${advice}`);
  warn = undefined;
  return driver;
}

/** The driver that needs no package. */
export async function builtIn(): Promise<SqliteDriver> {
  if ("Deno" in globalThis) {
    throw new SqliteMissing(
      "on Deno a node needs the package better-sqlite3: deno add npm:better-sqlite3",
    );
  }
  return (await import("./node.ts")).nodeDriver;
}

/** Jest has its own loader, whose code lacks `ERR_`. A missing file inside the package has that code too. */
function isMissing(error: unknown): boolean {
  const { code = "", message = "" } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (code === "MODULE_NOT_FOUND") return message.includes("module 'better-sqlite3'");
  return code === "ERR_MODULE_NOT_FOUND";
}
