/** Turns the keys of an export into lines with marks (`export-marks.ts`). The newest key is held back, because it may be the last one. */

import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { lineOf, type Exported } from "./entry.ts";
import type { ExportMarks } from "./export-marks.ts";

type End = Omit<NonNullable<ExportMarks["kvExportEnd"]>, "keys">;

export class ExportLines {
  /** The number of lines that were returned. */
  count = 0;
  /** The key in the last of these lines. */
  last: string | null = null;
  readonly #start: ExportMarks["kvExportStart"];
  #held: Exported | null = null;

  constructor(start: ExportMarks["kvExportStart"]) {
    this.#start = start;
  }

  /** Returns the line of the previous key. */
  add(entry: Exported): string {
    const line = this.#heldLine({});
    this.#held = entry;
    return line;
  }

  /** Returns the last line. It is never empty, because an import takes an empty input for the output of a failed command. */
  end(end: End): string {
    if (this.#held === null) {
      const marks = { kvExportStart: this.#start, kvExportEnd: { keys: 0, ...end } };
      return end.indexes === undefined ? "\n" : `${jsonLine(marks)}\n`;
    }
    return this.#heldLine({ kvExportEnd: { keys: this.count + 1, ...end } });
  }

  #heldLine(marks: ExportMarks): string {
    if (this.#held === null) return "";
    this.last = this.#held.key;
    return lineOf(
      this.#held,
      this.count++ === 0 ? { kvExportStart: this.#start, ...marks } : marks,
    );
  }
}
