/**
 * Makes every sync of a node take at least 1 ms, by a library that is loaded before the C library. It needs `cc` and Linux.
 * The tests of faults delay syncs with strace, but a traced node is several times slower in everything else too.
 */

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../e2e/cluster.ts";
import type { Scope } from "../e2e/scope.ts";

const source = `
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static unsigned *count;

__attribute__((constructor)) static void begin(void) {
  int file = open(getenv("SYNC_COUNT_FILE"), O_RDWR);
  count = mmap(0, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
}

static int slowly(long call, int file) {
  struct timespec end;
  clock_gettime(CLOCK_MONOTONIC, &end);
  end.tv_nsec += 1000000;
  end.tv_sec += end.tv_nsec / 1000000000;
  end.tv_nsec %= 1000000000;
  int result = syscall(call, file);
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, 0) == EINTR) {}
  __atomic_add_fetch(count, 1, __ATOMIC_RELAXED);
  return result;
}

int fsync(int file) { return slowly(SYS_fsync, file); }
int fdatasync(int file) { return slowly(SYS_fdatasync, file); }
`;

/** Call it before the nodes start. The returned function counts the syncs of all nodes so far. */
export function slowSyncs(scope: Scope, cluster: Cluster): () => number {
  const directory = scope.temporaryDirectory();
  const [library, count] = [join(directory, "slow.so"), join(directory, "count")];
  execFileSync("cc", ["-shared", "-fPIC", "-o", library, "-x", "c", "-"], { input: source });
  writeFileSync(count, new Uint8Array(4));
  for (const node of cluster.nodes) {
    node.environment = { ...node.environment, LD_PRELOAD: library, SYNC_COUNT_FILE: count };
  }
  return () => readFileSync(count).readUInt32LE();
}
