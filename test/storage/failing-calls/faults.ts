/** Controls `failing-calls.c`. Bun loads this file before the storage, because it replaces functions of `node:fs`. */

import type * as nodeFs from "node:fs";
import { createRequire } from "node:module";
import { constants } from "node:os";
import { dlopen } from "bun:ffi";

const calls = ["write", "sync", "growth"] as const;

export interface Fault {
  readonly call: (typeof calls)[number];
  readonly code: "ENOSPC" | "EIO";
  readonly n: number;
}

const { symbols } = dlopen(process.env["LD_PRELOAD"] ?? "", {
  arm: { args: ["ptr", "i32", "i32", "i32"] },
  disarm: {},
  write_error: { args: ["i32", "i32"], returns: "i32" },
  failed_path: { returns: "cstring" },
});

export function arm(directory: string, { call, code, n }: Fault): void {
  symbols.arm(Buffer.from(`${directory}\0`), calls.indexOf(call), n, constants.errno[code]);
}

export const disarm = (): void => symbols.disarm();

/** Empty until the fault has happened. */
export const failedPath = (): string => String(symbols.failed_path());

const fs = createRequire(import.meta.url)("node:fs") as typeof nodeFs;

const { writeSync } = fs;

Object.assign(fs, {
  /** Bun makes this system call without the C library. */
  writeSync(...given: [number, Uint8Array, number, number, number]): number {
    const [file, , , count, position] = given;
    const errno = symbols.write_error(file, position + count);
    if (errno === 0) return writeSync(...given);
    const code = errno === constants.errno.EIO ? "EIO" : "ENOSPC";
    throw Object.assign(new Error(`${code}: write`), { code, syscall: "write" });
  },
  /** Simulated time would not wait for another thread, and the order of the calls would vary. */
  fdatasync(file: number, done: (error: unknown) => void): void {
    try {
      fs.fdatasyncSync(file);
      setImmediate(done, null);
    } catch (error) {
      setImmediate(done, error);
    }
  },
});
