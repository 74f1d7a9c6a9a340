/**
 * The number of rows in an index, including changes that are not flushed. The limits of the state machine need
 * it exactly. The database does not store it, so the index is counted once, when the number is first needed.
 */

export class IndexCount {
  readonly #index: { count(): number };
  /** Rows after the last committed flush. Null until the index is counted. */
  #committed: number | null = null;
  /** Rows that the open transaction has added to the index. Negative if it has removed more. */
  #written = 0;
  /** Rows that were added since the state of the last committed flush. Negative if more were removed. */
  #unflushed = 0;

  constructor(index: { count(): number }) {
    this.#index = index;
  }

  get value(): number {
    this.#committed ??= this.#index.count() - this.#written;
    return this.#committed + this.#unflushed;
  }

  /** A row was changed in memory. The arguments say whether it belongs in the index. */
  changed(before: boolean, after: boolean): void {
    this.#unflushed += Number(after) - Number(before);
  }

  /** A flush has written a row. The arguments say whether it belongs in the index. */
  written(before: boolean, after: boolean): void {
    this.#written += Number(after) - Number(before);
  }

  flushed(): void {
    if (this.#committed !== null) this.#committed += this.#written;
    this.#unflushed -= this.#written;
    this.#written = 0;
  }

  flushFailed(): void {
    this.#written = 0;
  }
}
