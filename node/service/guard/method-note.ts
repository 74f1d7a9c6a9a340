/**
 * The file `running-method` names the method that runs, so that the next start knows if a method has ended the process. It is
 * not synced, because the operating system keeps it when a process dies. A node works without it, so its errors are ignored.
 */

import { Buffer } from "node:buffer";
import { closeSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { objectIn } from "../../../client/values/error.ts";

export interface NotedRun {
  /** Such as `cart.pay of cart/7`. */
  readonly label: string;
  /** The key of the object. */
  readonly object: string | null;
  /** Names a pending call, or a direct call that is on trial (`trials.ts`). */
  readonly record: string | null;
}

/** The simulator keeps its notes in memory. */
export type RunNote = Pick<MethodNote, "clear" | "create" | "fatal" | "isLeftOver" | "write">;

export class MethodNote {
  /** The run during which the last process has ended. */
  readonly fatal: NotedRun | null;
  /** Whether the last process has left the file, so it has not stopped in order. */
  readonly isLeftOver: boolean;
  readonly #path: string;
  #file: number | null = null;
  #isWritten = false;
  #isClosed = false;

  /** The node must hold the lock of `directory`. */
  constructor(directory: string) {
    this.#path = `${directory}/running-method`;
    const text = ignoringErrors(() => readFileSync(this.#path, "utf8"));
    this.isLeftOver = text !== undefined;
    const { label, object, record } = objectIn(text?.split("\n", 1)[0] ?? "");
    this.fatal =
      typeof label === "string" ? { label, object: textIn(object), record: textIn(record) } : null;
  }

  create(): void {
    if (this.#file === null) this.#writeLine("");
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
    // With a string, Deno ignores the position 0 and appends.
    const bytes = Buffer.from(`${line}\n`);
    ignoringErrors(() =>
      writeSync((this.#file ??= openSync(this.#path, "w", 0o600)), bytes, 0, bytes.length, 0),
    );
  }
}

const textIn = (value: unknown): string | null => (typeof value === "string" ? value : null);

function ignoringErrors<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}
