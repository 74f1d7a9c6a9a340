/**
 * Keys in order, in short lists, so that adding or deleting a key moves few others.
 *
 * The runtime may end a method at any point of its read. So `add` changes the lists in one step, and adding a key again does nothing.
 */

import { firstWhere } from "../../server/state/commands/first-where.ts";
import { compareKeys, isFrom, type KeyRange } from "../../server/state/commands/key-range.ts";

const listKeysMax = 64;
const beyondSurrogates = /[\ue000-\uffff]/;

export class SortedKeys {
  /** No list is empty. */
  #lists: string[][] = [];
  /**
   * A key has characters from U+E000 to U+FFFF. Only then may the order of JavaScript, which compares UTF-16 units and is
   * ten times as fast, differ from that of code points.
   */
  #hasHighKey = false;

  add(key: string): void {
    this.#hasHighKey ||= beyondSurrogates.test(key);
    const lists = this.#lists;
    const at = this.#listOf(key);
    const list = lists[at];
    if (list === undefined) return void lists.push([key]);
    const place = this.#placeIn(list, key);
    if (list[place] === key) return;
    if (list.length < listKeysMax) {
      if (place === list.length) list.push(key);
      else lists[at] = list.toSpliced(place, 0, key);
      return;
    }
    const [all, half] = [list.toSpliced(place, 0, key), listKeysMax / 2];
    this.#lists = lists.toSpliced(at, 1, all.slice(0, half), all.slice(half));
  }

  keepOnly(stays: (key: string) => boolean): void {
    this.#lists = this.#lists.map((list) => list.filter(stays)).filter((list) => list.length > 0);
  }

  #isBefore(a: string, b: string): boolean {
    return this.#hasHighKey ? compareKeys(a, b) < 0 : a < b;
  }

  /** The first list whose last key is not before `key`, or else the last list. New keys often come last. */
  #listOf(key: string): number {
    const lists = this.#lists;
    let to = lists.length - 1;
    if (to <= 0 || this.#isBefore(lastOf(lists[to - 1] as string[]), key)) return Math.max(0, to);
    let from = 0;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#isBefore(lastOf(lists[middle] as string[]), key)) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** The number of keys in `list` before `key`. */
  #placeIn(list: readonly string[], key: string): number {
    let to = list.length - 1;
    if (this.#isBefore(list[to] as string, key)) return to + 1;
    let from = 0;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#isBefore(list[middle] as string, key)) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** The list of the first key that is not before `bound`, and its place there. A bound may have any characters. No list before `from` has that key. */
  #positionOf(bound: string, from = 0): readonly [list: number, place: number] {
    const lists = this.#lists;
    const isBehind = isFrom(bound);
    const endsBehind = (each: number): boolean => isBehind(lastOf(lists[each] as string[]));
    // A short range ends in the list in which it begins.
    const at =
      from < lists.length && endsBehind(from) ? from : firstWhere(lists.length, endsBehind);
    const list = lists[at] ?? [];
    return [at, firstWhere(list.length, (each) => isBehind(list[each] as string))];
  }

  hasAnyIn({ start, end }: KeyRange): boolean {
    const [at, place] = this.#positionOf(start);
    const first = this.#lists[at]?.[place];
    return first !== undefined && compareKeys(first, end) < 0;
  }

  /** Change no keys during the iteration. */
  *within({ start, end }: KeyRange, reverse: boolean): Generator<string> {
    const lists = this.#lists;
    const [first, from] = this.#positionOf(start);
    const [last, to] = this.#positionOf(end, first);
    for (let count = 0; count <= last - first; count++) {
      const at = reverse ? last - count : first + count;
      const list = lists[at] ?? [];
      const [low, high] = [at === first ? from : 0, at === last ? to : list.length];
      if (reverse) for (let place = high - 1; place >= low; place--) yield list[place] as string;
      else for (let place = low; place < high; place++) yield list[place] as string;
    }
  }
}

const lastOf = (list: readonly string[]): string => list[list.length - 1] as string;
