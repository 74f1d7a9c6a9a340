/**
 * The order of keys, and ranges in it. Keys are ordered by their UTF-8 bytes. That is also the order of
 * their code points, and the order in which SQLite sorts text. JavaScript compares UTF-16 units, which
 * gives another order for characters above U+FFFF.
 */

import { textAfterPrefix } from "../../../client/wire/key-order.ts";
import { keyBytesMax } from "./row.ts";

export interface KeyRange {
  /** The first key of the range. An empty text begins with the first key of all. */
  readonly start: string;
  /** The end of the range, which is not part of it. */
  readonly end: string;
}

const lastCodePoint = "\u{10ffff}";
const lastCodePointBytes = 4;

/** A text that is greater than every key, because it is longer than the greatest one. */
export const afterEveryKey: string = lastCodePoint.repeat(
  Math.floor(keyBytesMax / lastCodePointBytes) + 1,
);

export { firstKey } from "../../../client/wire/key-order.ts";

/** The smallest text that is greater than every key that begins with `prefix`. */
export function afterPrefix(prefix: string): string {
  return textAfterPrefix(prefix) ?? afterEveryKey;
}

export const prefixRange = (prefix: string): KeyRange => ({
  start: prefix,
  end: afterPrefix(prefix),
});

/** The smallest possible key that is greater than `key`, because keys do not contain NUL. */
export const afterKey = (key: string): string => `${key}\u0001`;

/** Negative if `a` comes before `b`, 0 if they are equal, positive otherwise. */
export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const left = a.charCodeAt(at);
    const right = b.charCodeAt(at);
    if (left !== right) return rank(left) - rank(right);
  }
  return a.length - b.length;
}

const highUnit = /[\ud800-\uffff]/;

/** Tells which keys are not before `bound`. The order of JavaScript is faster, and differs only if both keys have a unit from U+D800 on. */
export const isFrom = (bound: string): ((key: string) => boolean) =>
  highUnit.test(bound) ? (key) => compareKeys(key, bound) >= 0 : (key) => key >= bound;

/** Ranks surrogates after all other UTF-16 units, because they encode the code points from U+10000. */
const rank = (unit: number): number =>
  unit >= 0xe000 ? unit - 0x800 : unit >= 0xd800 ? unit + 0x2000 : unit;
