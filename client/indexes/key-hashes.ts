/**
 * A set of keys in bounded memory. It stores a hash of 96 bits for each key, in a table with linear probing. Among a million
 * keys, two have the same hash with a probability of about 10^-17. The hash is not cryptographic.
 *
 * The table grows by a factor of 4. So all tables together take less than 4/3 of the last table, or 16 bytes for each of its
 * slots, and the bound does not depend on the garbage collector.
 */

/** The first word is never 0, which marks an empty slot. */
type Hash = readonly [number, number, number];

const slotWords = 3;
const growth = 4;
const allocatedSlotBytes = 16;
const slotsMin = 1024;
const loadMax = 3 / 4;

export class KeyHashes {
  readonly #slotsMax: number;
  #table = new Int32Array(0);
  #count = 0;

  /** `bytesMax` is a power of 2. */
  constructor(bytesMax: number) {
    this.#slotsMax = bytesMax / allocatedSlotBytes;
  }

  has(key: string): boolean {
    return this.#count > 0 && this.#table[this.#offsetOf(hashOf(key))] !== 0;
  }

  /** Returns false if the set is full. */
  add(key: string): boolean {
    const slots = this.#table.length / slotWords;
    if (this.#count >= slots * loadMax) {
      if (slots === this.#slotsMax) return false;
      this.#growBeyond(slots);
    }
    this.#insert(hashOf(key));
    return true;
  }

  #growBeyond(oldSlots: number): void {
    let slots = this.#slotsMax;
    while (slots / growth > Math.max(oldSlots, slotsMin)) slots /= growth;
    const old = this.#table;
    this.#table = new Int32Array(slots * slotWords);
    this.#count = 0;
    for (let at = 0; at < old.length; at += slotWords)
      if (old[at] !== 0) this.#insert([old[at], old[at + 1], old[at + 2]] as Hash);
  }

  #insert(hash: Hash): void {
    const at = this.#offsetOf(hash);
    if (this.#table[at] === 0) this.#count++;
    this.#table.set(hash, at);
  }

  /** The offset of the slot with this hash, or of the empty slot where it belongs. */
  #offsetOf([a, b, c]: Hash): number {
    const table = this.#table;
    let at = (c & (table.length / slotWords - 1)) * slotWords;
    while (table[at] !== 0 && (table[at] !== a || table[at + 1] !== b || table[at + 2] !== c))
      at = (at + slotWords) % table.length;
    return at;
  }
}

/** Each step is reversible, and spreads a character over all three words. */
function hashOf(key: string): Hash {
  let [a, b, c] = [1, 2, key.length];
  for (let at = 0; at < key.length; at++) {
    a = scrambled((a + c) ^ key.charCodeAt(at));
    b = scrambled(b + a);
    c = scrambled(c + b);
  }
  return [a || 1, b, c];
}

function scrambled(word: number): number {
  const product = Math.imul(word, 0x9e3779b1);
  return product ^ (product >>> 15);
}
