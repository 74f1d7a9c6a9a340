/**
 * Shows on standard error that a read goes on while it has nothing to print. A terminal has one row that changes. Anywhere
 * else it is a line every few seconds. A short read shows nothing.
 */

import { printStderr } from "../../node/process/output.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { renderKey, shorten } from "../../server/store/format/terminal-text.ts";
import { keyInGroupOf } from "../../server/state/keys/page-place.ts";
import { TransferProgress } from "./transfer-progress.ts";

const rowDelayMs = 1_000;
const lineIntervalMs = 5_000;

export class ReadProgress {
  readonly #row = new TransferProgress();
  readonly #mode: Mode;
  /** The time of the last output. */
  #printedMs = performance.now();

  /** With the mode `json`, a program may parse standard error, so only a terminal shows the progress. */
  constructor(mode: Mode) {
    this.#mode = mode;
  }

  show(text: string): void {
    const quietMs = performance.now() - this.#printedMs;
    if (process.stderr.isTTY) {
      if (quietMs >= rowDelayMs) this.#row.show(() => `${text} …`);
    } else if (this.#mode !== "json" && quietMs >= lineIntervalMs) {
      this.#printedMs = performance.now();
      printStderr(`kv: ${text} …`);
    }
  }

  /** A listing has got an empty page, and continues after `place`. */
  showSearch(place: string): void {
    this.show(`searching, now at ${renderKey(shorten(keyInGroupOf(place) ?? place))}`);
  }

  /** Call it before any other output. */
  clear(): void {
    this.#row.end();
    this.#printedMs = performance.now();
  }
}
