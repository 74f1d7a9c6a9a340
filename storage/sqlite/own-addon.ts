/**
 * An instance of the native code of `better-sqlite3` whose errors survive the end of a method.
 *
 * The native code creates an error with `new SqliteError(message, code)`. That executes JavaScript, which can abort the process
 * (`text-rows.ts`). This instance gets the built-in `Array` in place of that class, so it throws `[message, code]`.
 *
 * Other databases of the program use the package's own instance, and keep their errors. Both instances come from one library
 * file, so they share one SQLite and respect each other's locks.
 */

import { createRequire } from "node:module";
import type Database from "better-sqlite3";

interface Addon {
  readonly Database?: unknown;
  /** Version 12. */
  readonly setErrorConstructor?: (errors: unknown) => void;
  /** From version 13 on. */
  readonly initialize?: (errors: unknown, ...rest: unknown[]) => void;
}

/** The package chooses among several files, and does not say which. It is the module that has the class of a connection. */
function addonFileOf(database: Database.Database): string | undefined {
  const parts = Object.getOwnPropertySymbols(database).map((key) => Reflect.get(database, key));
  const { cache } = createRequire(import.meta.url);
  return Object.keys(cache).find((file) => {
    const Class = file.endsWith(".node") && (cache[file]?.exports as Addon | undefined)?.Database;
    return typeof Class === "function" && parts.some((part) => part instanceof Class);
  });
}

/** The options that open a database in a new instance. They are empty if the loader of modules does not list the file. */
export function ownAddonOptions(Class: typeof Database): Database.Options {
  // The package loads its native code with the first database.
  const file = addonFileOf(new Class(":memory:").close());
  // Only V8 aborts. On Bun, kv loads an entry of the package that takes no other instance.
  if (file === undefined || "Bun" in globalThis) return {};
  const module: { exports: Addon } = { exports: {} };
  process.dlopen(module, file);
  const { exports } = module;
  const addon: Addon = {
    ...exports,
    setErrorConstructor: () => exports.setErrorConstructor?.(Array),
    initialize: (_errors, ...rest) => exports.initialize?.(Array, ...rest),
  };
  // The package takes a path or an object, but its types have only the path.
  return { nativeBinding: addon as string };
}

/** Converts `[message, code]` to an error like those of the package. Other errors are returned unchanged. */
export function errorOfAddon(thrown: unknown): unknown {
  if (!Array.isArray(thrown)) return thrown;
  const [message, code] = thrown as string[];
  return Object.assign(new Error(message), { code });
}
