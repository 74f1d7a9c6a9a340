/** Reads standard input and files. */

import { createReadStream, fstatSync } from "node:fs";
import { UsageError } from "./exit.ts";

/**
 * - `terminal`: the user types.
 * - `pipe`: a pipe, a file or a socket, whose lines are commands.
 * - `none`: closed, or a device such as /dev/null.
 */
export type StandardInput = "terminal" | "pipe" | "none";

export function standardInput(): StandardInput {
  if (process.stdin.isTTY) return "terminal";
  try {
    const stat = fstatSync(0);
    return stat.isFIFO() || stat.isFile() || stat.isSocket() ? "pipe" : "none";
  } catch {
    return "none";
  }
}

/** `kv cluster` gives its nodes a token for its prompt, which is valid as long as they run. */
export const localTokenVariable = "KV_LOCAL_TOKEN";

/**
 * If this variable is `stdin`, standard input is a lifeline: a pipe without data. It closes when the
 * process that holds the other end has ended, even if that process was killed.
 */
export const lifelineVariable = "KV_LIFELINE";

/** Resolves when the lifeline closes. Never resolves if standard input is not a lifeline. */
export function lifelineEnd(): Promise<void> {
  if (process.env[lifelineVariable] !== "stdin") return new Promise(() => {});
  return new Promise((resolve) => {
    for (const event of ["end", "close", "error"]) process.stdin.once(event, () => resolve());
    process.stdin.resume();
  });
}

/** A path, or `-` for standard input. */
export type InputName = string;

export const standardInputName: InputName = "-";

interface Expected {
  /** The use of the bytes in messages, such as "a value". */
  readonly purpose: string;
  readonly bytesMax: number;
}

/** Reads all bytes. Throws a `UsageError` as soon as there are more than `bytesMax`. */
export async function readInput(
  name: InputName,
  { purpose, bytesMax }: Expected,
): Promise<Uint8Array> {
  if (name === "") throw new UsageError("the name of the file is empty; name a readable file");
  const isStandard = name === standardInputName;
  const shown = isStandard ? "standard input" : name;
  const input = isStandard ? process.stdin : createReadStream(name);
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of input as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > bytesMax) break;
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    throw new UsageError(`${shown} cannot be read (${code}); give a readable file`);
  }
  if (length <= bytesMax) return Buffer.concat(chunks);
  throw new UsageError(
    `${shown} has more than ${bytesMax} bytes, the maximum for ${purpose}; nothing was changed`,
  );
}
