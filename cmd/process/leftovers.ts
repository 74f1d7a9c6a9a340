/**
 * Removes the temporary directories of killed commands, and never the directory of a running command.
 *
 * A command locks its directory, and the system releases the lock when the process ends. Other machines may not see that lock.
 * So the command then writes the *scope* of the lock into the directory: the running kernel and the file system. A free lock
 * proves that the command has ended only within that scope. Without this proof, an old leftover only gets a warning.
 */

import { lstatSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { printStderr } from "../../node/process/output.ts";
import { readSystemFile } from "../../node/process/system-file.ts";
import { flockDirectory } from "../../storage/disk/flock.ts";

const scopeFile = "kv-lock-scope";
const directoryName = /^\.?kv-\w{6}$/;
const warningAgeMs = 3_600_000;

/** The paths that this process has warned of. */
const warned = new Set<string>();

function scopeOf(directory: string): string {
  const kernel = readSystemFile("/proc/sys/kernel/random/boot_id")?.trim() ?? hostname();
  const { dev, ino } = lstatSync(directory);
  return `${kernel} ${dev} ${ino}\n`;
}

/** Returns the function that releases the lock. */
export function lockTemporaryDirectory(directory: string): () => void {
  const lock = flockDirectory(directory);
  const isLocked = typeof lock === "object";
  ignoringErrors(() =>
    writeFileSync(join(directory, scopeFile), isLocked ? scopeOf(directory) : ""),
  );
  return isLocked ? lock.close : () => {};
}

/** Looks only at the files of this user that are directly in `parent`. Never throws. */
export function removeLeftovers(parent: string, warn = printStderr): void {
  for (const name of ignoringErrors(() => readdirSync(parent)) ?? []) {
    if (directoryName.test(name)) ignoringErrors(() => removeOrWarn(join(parent, name), warn));
  }
}

function removeOrWarn(path: string, warn: (text: string) => void): void {
  const found = lstatSync(path);
  if (found.uid !== (process.getuid?.() ?? found.uid) || found.isSymbolicLink()) return;
  // The read throws if kv has not made the directory, or has not locked it yet.
  const isInScope = readFileSync(join(path, scopeFile), "utf8") === scopeOf(path);
  const lock = isInScope ? flockDirectory(path) : "unavailable";
  if (lock === "held") return;
  if (lock !== "unavailable") {
    lock.close();
    rmSync(path, { recursive: true, force: true });
  } else if (Date.now() - found.mtimeMs > warningAgeMs && !warned.has(path)) {
    warned.add(path);
    warn(
      `kv: warning: ${path} has temporary data of an earlier command; delete it, unless that command still runs`,
    );
  }
}

/** The cleanup must not make a command fail. */
function ignoringErrors<T>(work: () => T): T | null {
  try {
    return work();
  } catch {
    return null;
  }
}
