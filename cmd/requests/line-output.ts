/** Prints the lines of a command such as `kv watch` or `kv stream follow`. */

import { Buffer } from "node:buffer";
import { printStderr, write } from "../../node/process/output.ts";
import type { StreamLine } from "../../server/api/operations/command.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import type { WatchOver } from "../../server/store/watching.ts";

function outputOf({ text, bytes, json }: StreamLine, mode: Mode): string | Uint8Array {
  if (mode === "json") return `${jsonLine(json)}\n`;
  if (text === null) return "";
  return bytes === undefined ? `${text}\n` : process.stdout.isTTY ? text : bytes;
}

/** Returns null after the last line, or if the reader of the output is gone. */
export async function printLines(
  batches: AsyncIterable<readonly (StreamLine | WatchOver)[]>,
  mode: Mode,
): Promise<Failure | null> {
  /** Whether the cursor of the terminal is within a line. */
  let isInLine = false;
  const endLine = async (): Promise<void> => {
    if (isInLine) await write(process.stdout, "\n");
    isInLine = false;
  };
  for await (const batch of batches) {
    const lines = batch.filter((event) => event.type === "line");
    const parts = lines.map((line) => Buffer.from(outputOf(line, mode)));
    const output = Buffer.concat(parts);
    if (output.length > 0) {
      if (!(await write(process.stdout, output))) return null;
      isInLine = process.stdout.isTTY && output.at(-1) !== 0x0a;
    }
    for (const event of batch) {
      if (event.type === "line" && (event.remark === undefined || mode === "json")) continue;
      await endLine();
      if (event.type === "over") return event.failure;
      if (event.voidsEarlier !== undefined && !process.stdout.isTTY) return event.voidsEarlier;
      printStderr(event.remark ?? "");
    }
  }
  await endLine();
  return null;
}
