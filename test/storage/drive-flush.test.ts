/** The syncs of Bun on macOS, with a substitute for Apple's library. This proves the calls, and nothing about a real drive. */

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram, skipped } from "../harness/skipped.ts";

const common = `
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static int note(const char *call) {
  FILE *calls = fopen("calls", "a");
  fprintf(calls, "%s%s ", syscall(SYS_gettid) == getpid() ? "main:" : "", call);
  return fclose(calls);
}
`;
const libraries = {
  "plain.so": `
int fsync(int file) { return note("fsync"); }
int fdatasync(int file) { return note("fdatasync"); }`,
  "libSystem.B.dylib": `
int *__error(void) { return &errno; }
int fcntl(int file, int command) {
  static __thread int count;
  note(command == 51 ? "flush" : "other");
  errno = atoi(getenv("FLUSH_ERRNO"));
  return errno == 0 || (errno == EINTR && count++ % 2) ? 0 : -1;
}`,
};

const cwd = mkdtempSync(join(tmpdir(), "kv-flush-"));
const isLinux = process.platform === "linux";
const hasCompiler = spawnSync("cc", ["--version"]).status === 0;

test.before(() => {
  if (!isLinux || !hasCompiler) return;
  for (const [name, source] of Object.entries(libraries)) {
    const input = common + source;
    execFileSync("cc", ["-shared", "-fPIC", "-o", name, "-x", "c", "-"], { cwd, input });
  }
});
test.after(() => rmSync(cwd, { recursive: true }));

const plain = {
  file: "main:fdatasync ok",
  directory: "main:fsync ok",
  completion: "ok",
  log: "fdatasync ok",
  checkpoint: "fdatasync ok",
};

function everywhere(calls: string): typeof plain {
  const main = calls.replaceAll(/\w+ /g, "main:$&");
  return { file: main, directory: main, completion: main, log: calls, checkpoint: calls };
}

interface Case {
  readonly platform?: string;
  readonly lacksLibrary?: boolean;
  readonly code?: keyof typeof constants.errno;
  readonly ways: typeof plain;
  readonly warning?: RegExp;
}

function testCase(name: string, given: Case): void {
  const { platform = "darwin", lacksLibrary = false, code, ways, warning = /^null$/ } = given;
  test(name, () => {
    if (!isLinux) return skipped("the substitute library needs Linux");
    if (!hasCompiler) return lacksProgram("cc");
    const env = {
      ...process.env,
      LD_PRELOAD: join(cwd, "plain.so"),
      LD_LIBRARY_PATH: lacksLibrary ? "" : cwd,
      FLUSH_ERRNO: String(code ? constants.errno[code] : 0),
    };
    const bun = join(import.meta.dirname, "../../node_modules/.bin/bun");
    const program = join(import.meta.dirname, "drive-flush-program.ts");
    const options = { cwd: mkdtempSync(join(cwd, "run-")), env, timeout: 60_000 };
    const output = execFileSync(bun, [program, platform], options).toString();
    const seen = JSON.parse(output) as { ways: unknown; warning: string | null };
    assert.equal(seen.ways, ways);
    assert.match(String(seen.warning), warning);
  });
}

testCase("Linux uses plain syncs", { platform: "linux", ways: plain });
testCase("every sync on macOS flushes the drive", { ways: everywhere("flush ok") });
testCase("a failed flush is a failed sync", { code: "EIO", ways: everywhere("flush EIO") });
testCase("an interrupted flush is retried", { code: "EINTR", ways: everywhere("flush flush ok") });
testCase("without the library, syncs are plain, with a warning", {
  lacksLibrary: true,
  ways: plain,
  warning: /did not load/,
});
for (const code of ["ENOTSUP", "EINVAL", "ENOTTY"] as const) {
  testCase(`after ${code}, a plain sync follows, with a warning`, {
    code,
    ways: everywhere("flush fsync ok"),
    warning: /cannot flush the cache of the drive/,
  });
}

test.run();
