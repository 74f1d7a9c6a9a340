/**
 * Builds the program with its runtime as one executable: `./kv`, or a file of a release for any platform.
 *
 * The executable holds bytecode, because parsing the source took most of the time until a node was ready. It is
 * built in a directory of its own, because Bun writes the source maps beside it, although it also embeds them.
 *
 * Bun must not optimize that bytecode. Its compilers make slower code of the result: the cipher of archives lost a third of its speed.
 */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { installedBun } from "./build-inputs.js";
import { commitFlag } from "./git-commit.js";

/** Bun would read these files in the current folder. `bunfig.toml` can name code to run, and `.env` other endpoints. */
const ignoredFiles = ["bunfig", "dotenv", "tsconfig", "package-json"];

/**
 * With these variables, Bun would run other code in place of kv or before it, or wait for a debugger. `BUN_INSPECT`
 * also stands for the names that begin with it.
 */
const ignoredVariables = ["BUN_BE_BUN", "BUN_OPTIONS", "BUN_INSPECT"];

/**
 * Bun reads `ignoredVariables` before the program starts, and has no flag against that. So their names are changed in
 * the file, to `BUN-OPTIONS` and so on, which no shell exports.
 */
function renameVariables(file: string): void {
  const bytes = readFileSync(file);
  for (const name of ignoredVariables) {
    for (let at = bytes.indexOf(name); at >= 0; at = bytes.indexOf(name, at)) {
      bytes.write(name.replace("_", "-"), at);
    }
  }
  writeFileSync(file, bytes);
}

interface BuildOptions {
  /** The name of a platform in Bun. Default: this one. */
  readonly target?: string | undefined;
  /** The executable of Bun for `target`. Default: Bun downloads it. */
  readonly runtime?: string | undefined;
  /** The platform of the binary of `better-sqlite3` that takes the place of `bun:sqlite`. Default: only for macOS. */
  readonly ownSqlite?: string | undefined;
  /** Leaves out the bytecode, with which a profiler cannot name most functions. */
  readonly isForProfile?: boolean;
}

/** Returns what went wrong, or null. */
export function buildExecutable(file: string, options: BuildOptions = {}): string | null {
  const { target, runtime, isForProfile = false } = options;
  const system = target ?? `${process.platform}-${process.arch}`;
  const { ownSqlite = /darwin-\w+/.exec(system)?.[0] } = options;
  const directory = mkdtempSync(join(dirname(file), ".build-"));
  try {
    const built = join(directory, "kv");
    const { status, stdout, stderr, error } = spawnSync(
      installedBun,
      [
        "build",
        "cmd/kv.ts",
        "--compile",
        ...(isForProfile ? [] : ["--bytecode", "--no-optimize-bytecode"]),
        "--format=esm",
        "--splitting",
        // The start links each chunk, so small ones are merged.
        "--min-chunk-size=16384",
        "--sourcemap=inline",
        commitFlag(),
        '--define=globalThis.kvEmbeddedRuntime="bun"',
        ...(ownSqlite === undefined
          ? []
          : [`--define=globalThis.kvOwnSqlite="better-sqlite3/${ownSqlite}"`]),
        ...(runtime === undefined ? [] : [`--compile-executable-path=${runtime}`]),
        ...ignoredFiles.map((kind) => `--no-compile-autoload-${kind}`),
        "--compile-exec-argv=--smol",
        "--outfile",
        built,
        ...(target === undefined ? [] : [`--target=${target}`]),
      ],
      { encoding: "utf8", env: { ...process.env, NO_COLOR: "1" } },
    );
    if (error !== undefined) return error.message;
    if (status !== 0) return (stderr + stdout).trim();
    // On macOS the change would break the signature of the file, and on Windows it is not tested.
    if (system.includes("linux")) renameVariables(built);
    const suffix = /windows|win32/.test(system) ? ".exe" : "";
    renameSync(built + suffix, file.endsWith(suffix) ? file : file + suffix);
    return null;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

if (import.meta.main) {
  const problem = buildExecutable("kv");
  if (problem !== null) {
    console.error(problem);
    process.exitCode = 1;
  }
}
