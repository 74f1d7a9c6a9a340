/** Whole programs with the syncs of Bun on macOS, and a substitute for Apple's library. This proves nothing about a real drive. */

import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { Volume, whyNoVolumes } from "./volume.ts";

const program = [commandLineOf("bun")[0], join(import.meta.dirname, "macos-program.ts")];
const hasCompiler = spawnSync("cc", ["--version"]).status === 0;
const patienceMs = 60_000;

/** Only databases are still synced, because SQLite flushes the drive itself on macOS. */
const idleSyncs = `
int fsync(int file) {
  char link[64], path[4096] = {0};
  sprintf(link, "/proc/self/fd/%d", file);
  readlink(link, path, sizeof path - 1);
  return strstr(path, ".sqlite") ? syscall(SYS_fsync, file) : 0;
}
int fdatasync(int file) { return fsync(file); }`;

/** Returns the directory of the library. */
function compile(scope: Scope, name: string, source: string): string {
  const cwd = scope.temporaryDirectory();
  const headers = ["errno", "stdio", "string", "sys/syscall", "unistd"];
  const input = headers.map((each) => `#include <${each}.h>\n`).join("") + source;
  execFileSync("cc", ["-shared", "-fPIC", "-o", name, "-x", "c", "-"], { cwd, input });
  return cwd;
}

const systemLibrary = (scope: Scope, flush: string): string =>
  compile(
    scope,
    "libSystem.B.dylib",
    `int *__error(void) { return &errno; } int fcntl(int file, int command) { ${flush} }`,
  );

scopedTest("a node survives power losses although ordinary syncs do nothing", async (scope) => {
  const why = whyNoVolumes();
  if (why !== null) return skipped(why);
  if (!hasCompiler) return lacksProgram("cc");
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const node = cluster.node(1);
  node.program = program;
  node.environment = {
    LD_PRELOAD: join(compile(scope, "idle.so", idleSyncs), "idle.so"),
    LD_LIBRARY_PATH: systemLibrary(scope, "return command == 51 ? syscall(SYS_fsync, file) : 0;"),
  };
  const volume = new Volume(scope);
  volume.hold(node);
  node.start();
  await cluster.whole();
  for (const round of ["foreground", "background"]) {
    // With a second replica, a node syncs in the background however fast its disk is.
    if (round === "background") await createKeyspaceAt(node, { name: "second", replicas: 1 });
    const keys = Array.from({ length: 50 }, (_, at) => `${round}-${at}`);
    for (const key of keys) await node.mustPut(key, key);
    await node.kill();
    volume.cutPower();
    volume.restorePower();
    node.start();
    await cluster.whole();
    for (const key of keys) assert.is((await node.get(key)).text, key);
    assert.not.match(node.process.stderr, "cannot flush");
  }
});

scopedTest("a command warns once if its syncs cannot flush the drive", async (scope) => {
  if (process.platform !== "linux") return skipped("the substitute library needs Linux");
  if (!hasCompiler) return lacksProgram("cc");
  const cluster = await Cluster.start(scope, { size: 1 });
  const directory = scope.temporaryDirectory();
  const start = (words: readonly string[], libraries: string) =>
    new KvProcess(scope, {
      name: words.join(" "),
      command: [...program, ...words, "--endpoints", `127.0.0.1:${cluster.node(1).httpPort}`],
      input: "none",
      environment: { LD_LIBRARY_PATH: libraries },
    });
  const warningsOf = async (command: KvProcess): Promise<number> => {
    assert.is((await command.endsWithin(patienceMs)).code, 0, command.stderr);
    return command.stderr.split("cannot flush").length - 1;
  };
  assert.is(await warningsOf(start(["put", "key", "value"], "")), 0);
  assert.is(await warningsOf(start(["backup", join(directory, "backup")], "")), 1);
  const unsupported = systemLibrary(scope, "errno = ENOTSUP; return -1;");
  const archiver = start(["archive", "run", join(directory, "archive")], unsupported);
  await until("the archive has a state", patienceMs, async () =>
    (await cluster.node(1).ask("GET", "/v1/health")).text.includes("is up to"),
  );
  archiver.signal("SIGTERM");
  assert.is(await warningsOf(archiver), 1);
});

test.run();
