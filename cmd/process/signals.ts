/** The signals that end the process, and the meaning of SIGHUP. */

import type * as childProcess from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { readSystemFile } from "../../node/process/system-file.ts";
import { cFunctions } from "../../storage/disk/c-library.ts";

export type ShutdownSignal = "SIGINT" | "SIGTERM" | "SIGHUP";

let isHangupIgnored: boolean | null = null;

/**
 * The signals that end the process. `nohup` starts a program with SIGHUP ignored. A listener would change
 * that, so SIGHUP is then not in the list.
 */
export function shutdownSignals(): readonly ShutdownSignal[] {
  return ignoresHangup() ? ["SIGINT", "SIGTERM"] : ["SIGINT", "SIGTERM", "SIGHUP"];
}

/** Resolves when a signal ends the process. With `reload`, SIGHUP calls that function instead. */
export function signalled(reload: (() => void) | null): Promise<"signal"> {
  return new Promise((resolve) => {
    for (const signal of shutdownSignals()) {
      if (signal !== "SIGHUP" || reload === null) process.on(signal, () => resolve("signal"));
    }
    if (reload !== null) process.on("SIGHUP", reload);
  });
}

/** Whether SIGHUP was ignored when the process was started. If so, the first call keeps it ignored. */
export function ignoresHangup(): boolean {
  if (isHangupIgnored !== null) return isHangupIgnored;
  isHangupIgnored = isIgnoredHere() || (!isBun && hasIgnoringStart());
  // Without a listener, Node.js and Deno end the process.
  if (isHangupIgnored) process.on("SIGHUP", () => {});
  return isHangupIgnored;
}

/**
 * Whether SIGHUP tells this process that its terminal has closed. A process without a terminal, such as a service or a
 * container, gets SIGHUP from an operator only. By convention, that asks a server to read its files again.
 */
export const endsWithTerminal = (): boolean => !ignoresHangup() && hasTerminal();

/** Whether the process was started in a terminal, even if its standard streams lead elsewhere. */
function hasTerminal(): boolean {
  try {
    closeSync(openSync("/dev/tty", "r"));
    return true;
  } catch {
    return false;
  }
}

const isBun = process.versions["bun"] !== undefined;

/**
 * Node.js resets all signals at its start, and Deno installs its own handler for SIGHUP about half a second
 * later. After that, the process cannot tell whether SIGHUP was ignored. Two signs remain:
 *
 * - The parent process ignores SIGHUP, as a script under `nohup` does.
 * - Standard input is open for writing only. GNU `nohup` replaces a terminal by such a /dev/null.
 */
function hasIgnoringStart(): boolean {
  return isIgnoredBy(process.ppid) || isWriteOnly(0);
}

function isWriteOnly(descriptor: number): boolean {
  const flags = readSystemFile(`/proc/self/fdinfo/${descriptor}`)?.match(
    /^flags:\s*([0-7]+)$/m,
  )?.[1];
  return flags !== undefined && (Number.parseInt(flags, 8) & 3) === 1;
}

/** macOS has no /proc, and its `ps` shows no signals. So Bun asks the system there. */
function isIgnoredHere(): boolean {
  if (!isBun || process.platform !== "darwin") return isIgnoredBy(process.pid);
  try {
    const { sigaction } = cFunctions({
      sigaction: { args: ["i32", "ptr", "ptr"], returns: "i32" },
    });
    // Larger than `struct sigaction`, whose first field is the handler. SIGHUP and SIG_IGN are both 1.
    const action = new BigUint64Array(32);
    return sigaction(1, null, action) === 0 && action[0] === 1n;
  } catch {
    return false;
  }
}

/** Systems without /proc need `ps`. */
function isIgnoredBy(pid: number): boolean {
  const status = readSystemFile(`/proc/${pid}/status`);
  const mask = status === null ? ignoredMaskOf(pid) : /^SigIgn:\s*(\w+)$/m.exec(status)?.[1];
  // SIGHUP is signal 1, the lowest bit.
  return /^[0-9a-f]*[13579bdf]$/i.test(String(mask).trim());
}

function ignoredMaskOf(pid: number): string {
  const { spawnSync } = createRequire(import.meta.url)("node:child_process") as typeof childProcess;
  return spawnSync("ps", ["-o", "sigignore=", "-p", `${pid}`], { encoding: "utf8" }).stdout;
}
