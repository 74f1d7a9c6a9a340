/** The data directory of a single node without `dataDir`. It lasts until the node stops or the process exits. */

import { randomUUID } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { StartError } from "../process/exit.ts";

/** The directories that were created here. No other directory is ever removed. */
const created = new Set<TemporaryDirectory>();

function removeAll(): void {
  for (const directory of created) {
    try {
      directory.remove();
    } catch {
      // A leftover directory must not change the exit code of the program.
    }
  }
}

export class TemporaryDirectory {
  readonly path: string = resolve(tmpdir(), `kv-single-${randomUUID()}`);

  /** Throws if the directory exists already. */
  create(): void {
    try {
      mkdirSync(this.path, { mode: 0o700 });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      throw new StartError(`${this.path} cannot be created (${code}); set TMPDIR or --data-dir`);
    }
    if (created.size === 0) process.on("exit", removeAll);
    created.add(this);
  }

  remove(): void {
    if (!created.delete(this)) return;
    if (created.size === 0) process.off("exit", removeAll);
    rmSync(this.path, { recursive: true, force: true });
  }
}
