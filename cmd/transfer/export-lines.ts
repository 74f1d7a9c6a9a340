/** Turns the streams and the keys of an export into lines with boundaries (`export-boundaries.ts`). The newest line is held back, because it may be the last one. */

import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { lineOf, type Exported } from "./entry.ts";
import type { ExportBoundaries } from "./export-boundaries.ts";
import type { StreamPart } from "./stream-lines.ts";

type End = Omit<NonNullable<ExportBoundaries["kvExportEnd"]>, "keys" | "streamLines">;

export class ExportLines {
  /** The number of keys whose lines were returned. */
  count = 0;
  /** The key in the last of these lines. */
  last: string | null = null;
  readonly #start: ExportBoundaries["kvExportStart"];
  #streamLines = 0;
  #held: Exported | StreamPart | null = null;

  constructor(start: ExportBoundaries["kvExportStart"]) {
    this.#start = start;
  }

  /** Returns the line of the previous entry. All streams come before the first key. */
  add(entry: Exported | StreamPart): string {
    const line = this.#heldLine(null);
    this.#held = entry;
    return line;
  }

  /** Returns the last line. It is never empty, because an import takes an empty input for the output of a failed command. */
  end(end: End): string {
    if (this.#held === null) {
      const boundaries = { kvExportStart: this.#start, kvExportEnd: { keys: 0, ...end } };
      return end.indexes === undefined ? "\n" : `${jsonLine(boundaries)}\n`;
    }
    return this.#heldLine(end);
  }

  #heldLine(end: End | null): string {
    const held = this.#held;
    if (held === null) return "";
    const kvExportStart = this.count + this.#streamLines === 0 ? this.#start : undefined;
    if ("kvStream" in held) this.#streamLines++;
    else [this.last, this.count] = [held.key, this.count + 1];
    const counts = { keys: this.count, streamLines: this.#streamLines || undefined };
    const boundaries = { kvExportStart, kvExportEnd: end ? { ...counts, ...end } : undefined };
    return "kvStream" in held
      ? `${jsonLine({ ...held, ...boundaries })}\n`
      : lineOf(held, boundaries);
  }
}
