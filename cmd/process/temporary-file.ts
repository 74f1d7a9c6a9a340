/** Temporary files, which are removed when the command ends, even by a signal. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StartError } from "../../node/process/exit.ts";
import { cleanOnSignal } from "./interruption.ts";

/** Calls `run` with the path of a file that does not exist yet, in a new directory below `parent` or `TMPDIR`. */
export async function withTemporaryFile<T>(
  run: (path: string) => Promise<T>,
  parent?: string,
): Promise<T> {
  const directory =
    parent === undefined ? temporaryDirectory("kv-") : mkdtempSync(join(parent, ".kv-"));
  const keep = removeOnSignal(directory);
  try {
    return await run(join(directory, "backup.sqlite"));
  } finally {
    keep();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Creates a directory in `TMPDIR`. The caller removes it. */
export function temporaryDirectory(prefix: string): string {
  try {
    return mkdtempSync(join(tmpdir(), prefix));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new StartError(
      `the temporary directory ${tmpdir()} cannot be used (${code}); ` +
        "set TMPDIR to a writable directory",
    );
  }
}

/** Removes `path` when a signal ends the process, until the returned function is called. */
export const removeOnSignal = (path: string): (() => void) =>
  cleanOnSignal(() => rmSync(path, { recursive: true, force: true }));
