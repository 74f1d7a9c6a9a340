/**
 * An exclusive `flock` on a directory. It belongs to one open descriptor, so it lasts when the process closes other descriptors.
 * The system releases it when the process ends. It is in no file, so a copy is not locked, and it also holds between containers.
 *
 * `node:fs` lacks the call, so each runtime needs its own way.
 */

import { Buffer } from "node:buffer";
import { closeSync, constants, openSync } from "node:fs";
import type * as ffi from "bun:ffi";
import { cFunctions } from "./c-library.ts";

/** `unavailable`: the runtime, its permissions or the file system do not allow such a lock. */
export type FlockResult = { readonly close: () => void } | "held" | "unavailable";

export function flockDirectory(path: string): FlockResult {
  if (process.platform === "win32") return "unavailable";
  try {
    if ("Deno" in globalThis) return lockOnDeno(path);
    if ("Bun" in globalThis) return (lockOnBun ??= loadForBun())(path);
    return process.platform === "darwin" ? lockByOpening(path) : lockOnNode(path);
  } catch {
    return "unavailable";
  }
}

/** Closes the directory unless `tryLock` returns true. */
function keptIfLocked(close: () => void, tryLock: () => boolean): FlockResult {
  let isLocked = false;
  try {
    isLocked = tryLock();
    return isLocked ? { close } : "held";
  } finally {
    if (!isLocked) close();
  }
}

declare const Deno: {
  openSync(path: string): { tryLockSync(isExclusive: boolean): boolean; close(): void };
};

function lockOnDeno(path: string): FlockResult {
  const file = Deno.openSync(path);
  return keptIfLocked(
    () => file.close(),
    () => file.tryLockSync(true),
  );
}

/** `O_EXLOCK` of macOS. */
const openLocked = 0x20;

function lockByOpening(path: string): FlockResult {
  try {
    const descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | openLocked);
    return { close: () => closeSync(descriptor) };
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EAGAIN" ? "held" : "unavailable";
  }
}

function lockOnNode(path: string): FlockResult {
  const descriptor = openSync(path, "r");
  return keptIfLocked(
    () => closeSync(descriptor),
    () => lockByProgram(descriptor),
  );
}

/** The program `flock` of util-linux or BusyBox locks the descriptor that it inherits. The lock outlasts that program. */
function lockByProgram(descriptor: number): boolean {
  const { spawnSync } = process.getBuiltinModule("node:child_process");
  const { status, stderr } = spawnSync("flock", ["-n", "3"], {
    env: { PATH: `/usr/bin:/bin:${process.env["PATH"] ?? "/sbin"}` },
    stdio: ["ignore", "ignore", "pipe", descriptor],
  });
  if (status === 0) return true;
  // BusyBox ends with 1 after other errors too, but prints them.
  if (status === 1 && stderr.length === 0) return false;
  throw new Error("flock has failed");
}

/** `LOCK_EX | LOCK_NB`, and `LOCK_UN`. */
const [lockAtOnce, unlock] = [6, 8];

let lockOnBun: typeof flockDirectory | undefined;

function loadForBun(): typeof flockDirectory {
  const { read, toArrayBuffer } = process.getBuiltinModule("bun:ffi") as typeof ffi;
  const { EAGAIN } = process.getBuiltinModule("node:os").constants.errno;
  const name = process.platform === "darwin" ? "__error" : "__errno_location";
  const errno = cFunctions({ [name]: { args: [], returns: "ptr" } })[name]?.() as ffi.Pointer;
  const { opendir, dirfd, closedir, flock } = cFunctions({
    opendir: { args: ["ptr"], returns: "ptr" },
    dirfd: { args: ["ptr"], returns: "i32" },
    closedir: { args: ["ptr"], returns: "i32" },
    flock: { args: ["i32", "i32"], returns: "i32" },
  });
  return (path) => {
    const directory = opendir(Buffer.from(`${path}\0`));
    if (directory === null) return "unavailable";
    const descriptor = dirfd(directory);
    // Bun leaves the descriptors of a terminated worker open, but frees its buffers. So `closedir` is the deallocator of a buffer.
    const given = [directory, 0, 1, Reflect.get(closedir, "ptr")];
    const owner = Reflect.apply(toArrayBuffer, null, given) as ArrayBuffer;
    const close = (): void => {
      flock(descriptor, unlock);
      owner.transfer(0);
    };
    return keptIfLocked(close, () => {
      if (flock(descriptor, lockAtOnce) === 0) return true;
      if (read.i32(errno) === EAGAIN) return false;
      throw new Error("flock has failed");
    });
  };
}
