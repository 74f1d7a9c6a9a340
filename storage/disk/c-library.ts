/** Functions of the system's C library, for Bun. */

import { createRequire } from "node:module";
import type * as ffi from "bun:ffi";

/** musl also responds to the name of glibc. */
const name = process.platform === "darwin" ? "libSystem.B.dylib" : "libc.so.6";

/** Throws on other runtimes, and if the library lacks a function. */
export function cFunctions<const Functions extends Record<string, ffi.FFIFunction>>(
  functions: Functions,
): ffi.Library<Functions>["symbols"] {
  const { dlopen } = createRequire(import.meta.url)("bun:ffi") as typeof ffi;
  return dlopen(name, functions).symbols;
}
