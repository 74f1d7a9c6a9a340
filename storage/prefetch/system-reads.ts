/**
 * The ways in which each runtime and system reads a file without blocking.
 *
 * | | tests the cache | reads in parallel |
 * |---|---|---|
 * | Bun and Deno on Linux with glibc | `preadv2` with `RWF_NOWAIT` | `posix_fadvise` starts the reads, and two threads wait |
 * | Node.js, and Bun elsewhere | no | one read on each thread |
 * | Windows, and Deno elsewhere | no | no |
 *
 * Windows cannot replace a database while a read has it open. On Deno, an asynchronous call of `node:fs` may close a
 * duplicate of the descriptor, which drops SQLite's locks (`storage/disk/held-files.ts`).
 */

import { Buffer } from "node:buffer";
import { read } from "node:fs";
import { createRequire } from "node:module";
import type * as ffi from "bun:ffi";
import { cFunctions } from "../disk/c-library.ts";
import { pageBytes } from "../tables/schema.ts";

export interface FilePart {
  readonly descriptor: number;
  readonly offset: number;
  readonly bytes: number;
}

export interface SystemReads {
  /** Maximum calls of `read` in flight. It leaves threads of the pool to syncs and to the program around the node. */
  readonly threads: number;
  /** Reads on another thread. `done` gets the number of bytes, or -1. */
  readonly read: (part: FilePart, into: Buffer, done: (bytes: number) => void) => void;
  /** Starts to bring a part into the cache, without a thread. */
  readonly start: ((part: FilePart) => void) | null;
  /** Reads a page into `pageBuffer`. Returns -1 if the page is not cached, or if the file system cannot tell. */
  readonly readCached: ((descriptor: number, offset: number) => number) | null;
}

/** The page that was read last. Its own `ArrayBuffer` gives it an address that never changes. */
export const pageBuffer: Buffer = Buffer.from(new ArrayBuffer(pageBytes));

/** `RWF_NOWAIT` and `POSIX_FADV_WILLNEED` of Linux. */
const [noWait, willNeed] = [8, 3];

const readInPool: SystemReads["read"] = ({ descriptor, offset, bytes }, into, done) =>
  read(descriptor, into, 0, bytes, offset, (error, count) => done(error ? -1 : count));

interface Library {
  preadv2(...values: [number, BigUint64Array, number, number, number]): number;
  posix_fadvise(...values: [number, number, number, number]): number;
}

function onLinux(library: Library, address: bigint, wait: SystemReads["read"]): SystemReads {
  const vector = BigUint64Array.of(address, BigInt(pageBytes));
  return {
    threads: 2,
    read: wait,
    start: ({ descriptor, offset, bytes }) =>
      void library.posix_fadvise(descriptor, offset, bytes, willNeed),
    readCached: (descriptor, offset) => library.preadv2(descriptor, vector, 1, offset, noWait),
  };
}

function linuxOnBun(): SystemReads {
  const { ptr } = createRequire(import.meta.url)("bun:ffi") as typeof ffi;
  const symbols = cFunctions({
    preadv2: { args: ["i32", "ptr", "i32", "i64", "i32"], returns: "i32" },
    posix_fadvise: { args: ["i32", "i64", "i64", "i32"], returns: "i32" },
  });
  return onLinux(symbols, BigInt(ptr(pageBuffer)), readInPool);
}

/** The part of Deno's interface to C libraries that is used here. */
interface DenoLibraries {
  readonly UnsafePointer: { of(bytes: Buffer): unknown; value(pointer: unknown): bigint };
  dlopen(
    library: string,
    symbols: object,
  ): { symbols: Library & { pread(...values: [number, Buffer, number, number]): Promise<number> } };
}

function linuxOnDeno(deno: DenoLibraries): SystemReads {
  const { symbols } = deno.dlopen("libc.so.6", {
    preadv2: { parameters: ["i32", "buffer", "i32", "i64", "i32"], result: "i32" },
    posix_fadvise: { parameters: ["i32", "i64", "i64", "i32"], result: "i32" },
    pread: { parameters: ["i32", "buffer", "i64", "i64"], result: "i32", nonblocking: true },
  });
  const address = deno.UnsafePointer.value(deno.UnsafePointer.of(pageBuffer));
  return onLinux(symbols, address, ({ descriptor, offset, bytes }, into, finished) => {
    symbols.pread(descriptor, into, bytes, offset).then(finished, () => finished(-1));
  });
}

/** Null if this runtime cannot prefetch on this system. */
export function systemReads(): SystemReads | null {
  const { Deno: deno } = globalThis as { Deno?: DenoLibraries };
  const isBun = process.versions["bun"] !== undefined;
  try {
    if (process.platform === "linux" && isBun) return linuxOnBun();
    if (process.platform === "linux" && deno !== undefined) return linuxOnDeno(deno);
  } catch {
    // The system has another C library, or the program may not load one.
  }
  if (deno !== undefined || process.platform === "win32") return null;
  const pool = Math.min(64, Number(process.env["UV_THREADPOOL_SIZE"]) || 4);
  // Only the executable, which runs on Bun, syncs its logs in the pool (`storage/disk/background-sync.ts`).
  const threads = Math.max(1, Math.floor(pool * (isBun ? 1 / 4 : 3 / 4)));
  return { threads, read: readInPool, start: null, readCached: null };
}
