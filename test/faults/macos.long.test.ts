/** Whole programs with the syncs of Bun on macOS, and substitutes for Apple's libraries. This proves nothing about a real drive. */

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest, type Scope } from "../e2e/scope.ts";
import { tinyLogFlags, writeUntilTrimmed } from "../e2e/trimmed-logs.ts";
import { until } from "../e2e/wait.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { buildFailingCalls } from "../storage/failing-calls/library.ts";
import { Scene } from "../storage/store-scene.ts";
import { Volume, whyNoVolumes } from "./volume.ts";

const [bun, entry = ""] = commandLineOf("bun");
const asMacos = ["--preload", join(import.meta.dirname, "as-macos.ts")];
const program = [bun, ...asMacos, entry];
const hasCompiler = spawnSync("cc", ["--version"]).status === 0;
const patienceMs = 60_000;

/** Only databases are still synced, because SQLite flushes the drive itself on macOS. */
const idleSyncs = `
static int is_of_sqlite(int file) {
  char link[64], path[4096] = {0};
  sprintf(link, "/proc/self/fd/%d", file);
  readlink(link, path, sizeof path - 1);
  return strstr(path, ".sqlite") != NULL;
}
int fsync(int file) { return is_of_sqlite(file) ? syscall(SYS_fsync, file) : 0; }
int fdatasync(int file) { return fsync(file); }`;

/** Apple's SQLite rejects all access to an open file that has got a second name, or has lost its name. */
const rejectedLinks = `
static int is_rejected(int file) {
  struct stat found;
  if (!is_of_sqlite(file) || fstat(file, &found) != 0 || found.st_nlink == 1) return 0;
  errno = EIO;
  return 1;
}
ssize_t pread64(int file, void *bytes, size_t count, off_t at) {
  return is_rejected(file) ? -1 : syscall(SYS_pread64, file, bytes, count, at);
}
ssize_t pwrite64(int file, const void *bytes, size_t count, off_t at) {
  return is_rejected(file) ? -1 : syscall(SYS_pwrite64, file, bytes, count, at);
}`;

/** Returns the directory of the library. */
function compile(scope: Scope, name: string, source: string): string {
  const cwd = scope.temporaryDirectory();
  const headers = ["errno", "stdio", "string", "sys/stat", "sys/syscall", "unistd"];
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

scopedTest("a node survives power losses without ordinary syncs and hard links", async (scope) => {
  const why = whyNoVolumes();
  if (why !== null) return skipped(why);
  if (!hasCompiler) return lacksProgram("cc");
  const cluster = await Cluster.prepare(scope, { size: 1, flags: tinyLogFlags });
  const node = cluster.node(1);
  node.program = program;
  node.environment = {
    LD_PRELOAD: join(compile(scope, "idle.so", idleSyncs + rejectedLinks), "idle.so"),
    LD_LIBRARY_PATH: systemLibrary(scope, "return command == 51 ? syscall(SYS_fsync, file) : 0;"),
  };
  const volume = new Volume(scope);
  volume.hold(node);
  node.start();
  await cluster.whole();
  for (const cycle of ["foreground", "background"]) {
    // With a second replica, a node syncs in the background however fast its disk is.
    if (cycle === "background") await createKeyspaceAt(node, { name: "second", replicas: 1 });
    const keys = Array.from({ length: 50 }, (_, at) => `${cycle}-${at}`);
    // Only the database has the first keys, and only the log has the last ones.
    for (const key of keys.slice(0, 40)) await node.mustPut(key, key);
    await writeUntilTrimmed(cluster);
    for (const key of keys.slice(40)) await node.mustPut(key, key);
    await node.kill();
    volume.cutPower();
    volume.restorePower();
    node.start();
    await cluster.whole();
    for (const key of keys) assert.is((await node.get(key)).text, key);
    assert.not.match(node.process.stderr, "cannot flush");
    // Linux cannot load the binary for macOS.
    assert.is(node.process.stderr.match(/cannot load kv's own SQLite/g)?.length, 1);
  }
});

scopedTest("a checkpoint without a link reports a failed sync, and loses no row", async (scope) => {
  if (process.platform !== "linux") return skipped("the preloaded library needs Linux");
  if (!hasCompiler) return lacksProgram("cc");
  const env = { LD_PRELOAD: buildFailingCalls(scope.temporaryDirectory()) };
  const script = join(import.meta.dirname, "macos-checkpoint.ts");
  for (const [at, file] of ["state-wal", "state"].entries()) {
    for (const ending of ["exit", "kill", "close", "return"]) {
      const path = join(scope.temporaryDirectory(), "state");
      const args = [...asMacos, script, path, String(at + 1), ending];
      const { stdout, stderr } = spawnSync(bun, args, { env, encoding: "utf8" });
      assert.is(stdout + stderr, `${file} SQLITE_IOERR_FSYNC\n`);
      const scene = new Scene(path);
      assert.is(new TextDecoder().decode(scene.get("k")?.value), "NEW", `${file}, ${ending}`);
      scene.store.close();
    }
  }
});

scopedTest("the library of the system tells whether SIGHUP is ignored", async (scope) => {
  if (process.platform !== "linux") return skipped("the substitute library needs Linux");
  if (!hasCompiler) return lacksProgram("cc");
  const script = join(import.meta.dirname, "../runtime/process/hangup.ts");
  const signalsWith = (flag: string, libraries: string): string =>
    execFileSync("env", [flag, `LD_LIBRARY_PATH=${libraries}`, bun, ...asMacos, script], {
      encoding: "utf8",
    }).trim();
  // The substitute takes `sigaction` from the C library, on which it depends.
  const libraries = systemLibrary(scope, "return 0;");
  assert.is(signalsWith("--ignore-signal=HUP", libraries), "SIGINT,SIGTERM");
  assert.is(signalsWith("--default-signal=HUP", libraries), "SIGINT,SIGTERM,SIGHUP");
  assert.is(signalsWith("--ignore-signal=HUP", ""), "SIGINT,SIGTERM,SIGHUP");
});

scopedTest("a node that cannot flush the drive starts only with --unsafe-disk", async (scope) => {
  if (process.platform !== "linux") return skipped("the substitute library needs Linux");
  if (!hasCompiler) return lacksProgram("cc");
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const node = cluster.node(1);
  node.program = program;
  const unsupported = systemLibrary(scope, "errno = ENOTSUP; return -1;");
  for (const libraries of ["", unsupported]) {
    node.environment = { LD_LIBRARY_PATH: libraries };
    node.start();
    assert.is((await node.process.endsWithin(patienceMs)).code, 2);
    assert.match(node.process.stderr, /cannot flush the cache of the drive.*--unsafe-disk/);
    assert.not.ok(existsSync(node.directory));
  }
  node.start({ flags: ["--unsafe-disk"] });
  await node.mustPut("k", "v");
  assert.match(node.process.stderr, "cannot flush the cache of the drive");
  await node.stop();
  node.environment = { LD_LIBRARY_PATH: systemLibrary(scope, "return 0;") };
  node.start();
  await node.mustPut("k", "w");
  assert.not.match(node.process.stderr, "cannot flush");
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
