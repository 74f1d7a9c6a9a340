/**
 * Estimates at how many distant places the next flush changes an index. It sees only the changed keys, in the order
 * of their changes, and reads nothing. A key is assumed to share a page with another changed key in two cases:
 *
 * - It sorts after a sample of earlier keys, as keys do that begin with a time.
 * - It differs from an earlier key only in its end, as the counters of one client do.
 */

/** A sample is the first keys of a period. */
const sampleKeys = 64;
/**
 * Keys are compared with the sample of the previous period. A period has more keys than arrive in a second, because
 * the keys of the client library are in random order within a second.
 */
const periodKeys = 1 << 16;
/** Texts are neighbours if they differ only in this many last characters. */
const endCharacters = 3;
/** Deadlines are neighbours if they are in the same span of this length. */
const spanMs = 256;

export class KeyScatter<Key extends string | number = string> {
  /** The places that were changed since the last `freeze`. */
  readonly #places = new Set<string | number>();
  /** Number of places that the current flush changes. */
  #frozenCount = 0;
  #keyCount = 0;
  /** The highest key in the sample of the current period. */
  #highest: Key | null = null;
  /** The highest key in the sample of the previous period. The first period uses its own sample. */
  #earlier: Key | null = null;

  /** Number of distant places whose changes are not flushed. */
  get count(): number {
    return this.#places.size + this.#frozenCount;
  }

  /** Notes a key that is added to the index or removed from it. A number is a deadline in milliseconds. */
  add(key: Key): void {
    if (this.#earlier !== null && key < this.#earlier) this.#places.add(placeOf(key));
    const at = this.#keyCount++ % periodKeys;
    if (at === 0) {
      this.#earlier = this.#highest;
      this.#highest = null;
    }
    if (at >= sampleKeys) this.#earlier ??= this.#highest;
    else if (this.#highest === null || key > this.#highest) this.#highest = key;
  }

  /** Begins a flush. */
  freeze(): void {
    this.#frozenCount = this.#places.size;
    this.#places.clear();
  }

  /** The transaction of the flush is committed. */
  flushed(): void {
    this.#frozenCount = 0;
  }
}

const placeOf = (key: string | number): string | number =>
  typeof key === "number" ? Math.floor(key / spanMs) : key.slice(0, -endCharacters);
