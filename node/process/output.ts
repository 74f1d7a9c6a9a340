/** Writes to standard output and standard error. The disk may be full, or the reader may be gone. */

import type { Report } from "./exit.ts";

/** Standard output did not accept the answer. The exit code must show this to a script. */
export class OutputError extends Error {
  override name = "OutputError";

  readonly #code: string;

  constructor(code: string, answer?: string) {
    const said = answer === undefined ? "" : `: ${answer}`;
    super(`the answer cannot be written to standard output (${code})${said}`);
    this.#code = code;
  }

  /** The error after a successful write. Its message contains the answer, which is otherwise lost. */
  afterWrite(answer: string): OutputError {
    return new OutputError(this.#code, answer);
  }
}

/**
 * Resolves with true after `stream` has accepted `text`. Resolves with false if the reader is gone, as in
 * `kv list | head -1`, which is not an error. Otherwise rejects with an `OutputError`.
 */
export function write(stream: NodeJS.WritableStream, text: string | Uint8Array): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const done = (error?: Error | null): void => {
      stream.off("error", done);
      const code = codeOf(error);
      if (code === null || code === "EPIPE") resolve(code === null);
      else reject(new OutputError(code));
    };
    stream.once("error", done);
    try {
      stream.write(text, done);
    } catch (error) {
      // Deno writes synchronously, and throws.
      done(error as Error);
    }
  });
}

/** Prints the result of a command and ends the process with its exit code. */
export async function report({ lines, code }: Report): Promise<never> {
  await write(process.stdout, lines.map((line) => `${line}\n`).join(""));
  process.exit(code);
}

/** Writes a line to standard error. Never throws, because an error could not be reported either. */
export function printStderr(line: string): void {
  try {
    process.stderr.write(`${line}\n`);
  } catch {
    // The disk is full, or the reader is gone.
  }
}

function codeOf(error: Error | null | undefined): string | null {
  if (!error) return null;
  return (error as NodeJS.ErrnoException).code ?? error.name;
}
