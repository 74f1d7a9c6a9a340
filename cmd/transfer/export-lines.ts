/** Turns the keys of an export into lines with boundaries (`export-boundaries.ts`). The newest key is held back, because it may be the last one. */

import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { lineOf, type Exported } from "./entry.ts";
import type { ExportBoundaries } from "./export-boundaries.ts";

type End = Omit<NonNullable<ExportBoundaries["kvExportEnd"]>, "keys">;

export class ExportLines {
  /** The number of lines that were returned. */
  count = 0;
  /** The key in the last of these lines. */
  last: string | null = null;
  readonly #start: ExportBoundaries["kvExportStart"];
  #held: Exported | null = null;

  constructor(start: ExportBoundaries["kvExportStart"]) {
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
      const boundaries = { kvExportStart: this.#start, kvExportEnd: { keys: 0, ...end } };
      return end.indexes === undefined ? "\n" : `${jsonLine(boundaries)}\n`;
    }
    return this.#heldLine({ kvExportEnd: { keys: this.count + 1, ...end } });
  }

  #heldLine(boundaries: ExportBoundaries): string {
    if (this.#held === null) return "";
    this.last = this.#held.key;
    return lineOf(
      this.#held,
      this.count++ === 0 ? { kvExportStart: this.#start, ...boundaries } : boundaries,
    );
  }
}
