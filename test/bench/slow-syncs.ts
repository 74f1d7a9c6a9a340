/**
 * Gives every sync of a node a minimum duration, by a library that is loaded before the C library. It needs `cc` and Linux.
 * The tests of faults delay syncs with strace, but a traced node is several times slower in everything else too.
 */

import { execFileSync } from "node:child_process";
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../e2e/cluster.ts";
import type { Scope } from "../e2e/scope.ts";

const source = `
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile struct { unsigned ms, count; } *shared;

__attribute__((constructor)) static void begin(void) {
  int file = open(getenv("SLOW_SYNCS_FILE"), O_RDWR);
  shared = mmap(0, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
}

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int slowly(long call, int file) {
  double start = now_ms(), left;
  int result = syscall(call, file);
  while ((left = start + shared->ms - now_ms()) > 0) usleep(1e3 * (left < 20 ? left : 20));
  __atomic_add_fetch(&shared->count, 1, __ATOMIC_RELAXED);
  return result;
}

int fsync(int file) { return slowly(SYS_fsync, file); }
int fdatasync(int file) { return slowly(SYS_fdatasync, file); }
`;

/** The syncs of all processes that start with `environment`. At first they have no delay. */
export class SlowSyncs {
  readonly environment: { readonly LD_PRELOAD: string; readonly SLOW_SYNCS_FILE: string };

  constructor(directory: string) {
    const [library, shared] = [join(directory, "slow.so"), join(directory, "slow-syncs")];
    execFileSync("cc", ["-shared", "-fPIC", "-o", library, "-x", "c", "-"], { input: source });
    writeFileSync(shared, new Uint32Array(2));
    this.environment = { LD_PRELOAD: library, SLOW_SYNCS_FILE: shared };
  }

  /** The number of syncs so far. */
  get count(): number {
    return readFileSync(this.environment.SLOW_SYNCS_FILE).readUInt32LE(4);
  }

  /** The duration also applies to pending syncs. */
  take(ms: number): void {
    const file = openSync(this.environment.SLOW_SYNCS_FILE, "r+");
    writeSync(file, Uint32Array.of(ms));
    closeSync(file);
  }
}

/** Syncs take at least 1 ms. Call it before the nodes start. The returned function counts the syncs of all nodes so far. */
export function slowSyncs(scope: Scope, cluster: Cluster): () => number {
  const syncs = new SlowSyncs(scope.temporaryDirectory());
  syncs.take(1);
  for (const node of cluster.nodes)
    node.environment = { ...node.environment, ...syncs.environment };
  return () => syncs.count;
}
