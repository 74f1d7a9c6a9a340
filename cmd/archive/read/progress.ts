/** Shows the progress of a restore or a verification: in one row of a terminal, and elsewhere in a line every few seconds. */

import { printStderr } from "../../../node/process/output.ts";
import { pausesForSignals } from "../../process/interruption.ts";
import { TransferProgress } from "../../remote/transfer-progress.ts";

const lineMs = 5_000;

export class ArchiveProgress {
  readonly #row = new TransferProgress();
  readonly #pause = pausesForSignals();
  #printedMs = performance.now();

  /** Also lets the process handle signals. */
  readonly show = (text: string): Promise<void> => {
    this.#row.show(() => text);
    if (!process.stderr.isTTY && performance.now() - this.#printedMs >= lineMs) {
      this.#printedMs = performance.now();
      printStderr(text);
    }
    return this.#pause();
  };

  end(): void {
    this.#row.end();
  }
}
