/** Shows how far a long command is, in one row of a terminal. Prints nothing anywhere else. */

const intervalMs = 200;
const eraseRow = "\r\x1b[2K";

export class TransferProgress {
  readonly #isShown: boolean;
  #shownMs = 0;

  /** Without `isWanted`, nothing is shown, because the terminal shows the data. */
  constructor(isWanted = true) {
    this.#isShown = isWanted && process.stderr.isTTY;
  }

  show(text: () => string): void {
    const nowMs = performance.now();
    if (!this.#isShown || nowMs - this.#shownMs < intervalMs) return;
    this.#shownMs = nowMs;
    process.stderr.write(`${eraseRow}${text()}`);
  }

  /** Removes the row, so that the next line begins at its start. */
  end(): void {
    if (this.#isShown && this.#shownMs > 0) process.stderr.write(eraseRow);
    this.#shownMs = 0;
  }
}
