/**
 * The file `running-method` names the method that runs, so that the next start knows if a method has ended the process. It is
 * not synced, because the operating system keeps it when a process dies. A node works without it, so its errors are ignored.
 */

import { closeSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { objectIn } from "../../../client/values/error.ts";

export interface NotedRun {
  /** Such as `cart.pay of cart/7`. */
  readonly label: string;
  /** The key and the revision of the record, if it is a pending call. */
  readonly record: string | null;
}

export class MethodNote {
  /** The run during which the last process has ended. */
  readonly fatal: NotedRun | null;
  readonly #path: string;
  #file: number | null = null;
  #isWritten = false;
  #isClosed = false;

  /** The node must hold the lock of `directory`. */
  constructor(directory: string) {
    this.#path = `${directory}/running-method`;
    const [line = ""] = ignoringErrors(() => readFileSync(this.#path, "utf8"))?.split("\n") ?? [];
    const { label, record } = objectIn(line);
    this.fatal =
      typeof label === "string"
        ? { label, record: typeof record === "string" ? record : null }
        : null;
  }

  write(run: NotedRun): void {
    this.#isWritten = true;
    this.#writeLine(JSON.stringify(run));
  }

  clear(): void {
    if (this.#isWritten) this.#writeLine("");
    this.#isWritten = false;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    ignoringErrors(() => {
      if (this.#file !== null) closeSync(this.#file);
      rmSync(this.#path, { force: true });
    });
  }

  /** Only the first line counts, so the rest of a longer note may stay. */
  #writeLine(line: string): void {
    if (this.#isClosed) return;
    ignoringErrors(() =>
      writeSync((this.#file ??= openSync(this.#path, "w", 0o600)), `${line}\n`, 0),
    );
  }
}

function ignoringErrors<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}
