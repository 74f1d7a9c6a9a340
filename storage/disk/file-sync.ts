/**
 * Syncs a file on the calling thread.
 *
 * On macOS, `fsync` and `fdatasync` leave the data in the cache of the drive. Only `fcntl` with `F_FULLFSYNC` flushes it.
 * Node.js and Deno make that call themselves. Bun does not, so there kv calls the library of the system.
 */

import { closeSync, fdatasyncSync, fsyncSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { constants } from "node:os";
import type * as ffi from "bun:ffi";

/** Plain data, because the program of `sync-threads.ts` makes the same call. */
export const driveFlush = {
  library: "libSystem.B.dylib",
  symbols: {
    // Apple processors pass variadic arguments differently, and this command needs none.
    fcntl: { args: ["i32", "i32"], returns: "i32" },
    __error: { args: [], returns: "ptr" },
  },
  /** `F_FULLFSYNC`. */
  command: 51,
  /** With these codes, a file system says that it lacks the command. Any other code is a failed sync. */
  unsupported: ["ENOTSUP", "EOPNOTSUPP", "EINVAL", "ENOTTY"] as readonly string[],
} as const;

type Sync = (descriptor: number) => void;

let warning: string | null = null;

/** Null unless this process has found that it cannot flush the drive. */
export const driveFlushWarning = (): string | null => warning;

let listener: ((text: string) => void) | null = null;

/** Calls `warn` once, at the first sync that cannot flush the drive. */
export function onUnflushedSync(warn: (text: string) => void): void {
  listener = warn;
}

function plainSync(sync: Sync, descriptor: number): void {
  if (warning !== null) {
    listener?.(warning);
    listener = null;
  }
  sync(descriptor);
}

function noteUnflushed(reason: string, remedy: string): void {
  warning ??= `cannot flush the cache of the drive (${reason}), so a power loss can lose acknowledged writes; ${remedy}`;
}

const errorName = (errno: number): string =>
  Object.entries(constants.errno).find(([, each]) => each === errno)?.[0] ?? "EIO";

/** Null if the call cannot be loaded. */
function loadFlush(): Sync | null {
  try {
    const { dlopen, read } = createRequire(import.meta.url)("bun:ffi") as typeof ffi;
    const { fcntl, __error: errnoAddress } = dlopen(driveFlush.library, driveFlush.symbols).symbols;
    const errno = errnoAddress() as ffi.Pointer;
    return (descriptor) => {
      while (fcntl(descriptor, driveFlush.command) === -1) {
        const code = errorName(read.i32(errno));
        if (code === "EINTR") continue;
        if (!driveFlush.unsupported.includes(code))
          throw Object.assign(new Error(`${code}: F_FULLFSYNC failed`), { code, syscall: "fcntl" });
        noteUnflushed(code, "keep the data on a local APFS volume");
        plainSync(fsyncSync, descriptor);
        return;
      }
    };
  } catch {
    noteUnflushed(`${driveFlush.library} did not load`, "run kv with Node.js or Deno");
    return null;
  }
}

const { platform, versions } = process;
const flush = platform === "darwin" && versions["bun"] !== undefined ? loadFlush() : null;

/** Whether kv flushes the drive itself. Then no sync of `node:fs` is sufficient. */
export const flushesDrive: boolean = flush !== null;

/** Like `fdatasync`. */
export const syncFile: Sync = flush ?? ((descriptor) => plainSync(fdatasyncSync, descriptor));

/** Like `fsync`. */
export const syncWithMetadata: Sync = flush ?? ((descriptor) => plainSync(fsyncSync, descriptor));

/** Call it after `node:fs` has synced a file, for example by its option `flush`. Does nothing if that sync is sufficient. */
export function completeSync(path: string): void {
  if (flush === null) return;
  const descriptor = openSync(path, "r");
  try {
    flush(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
