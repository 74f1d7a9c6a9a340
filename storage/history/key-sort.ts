/** Sorts the keys of an index, at once or in short steps. The built-in order is several times faster than `compareKeys`, and differs only for surrogates. */

import { compareKeys } from "../../server/state/commands/key-range.ts";

const surrogate = /[\ud800-\udfff]/;
const hasSurrogate = (keys: readonly string[]): boolean => keys.some((key) => surrogate.test(key));

/** A step sorts or merges at most this many keys. */
const stepKeysMax = 512;
/** Merging this many keys takes as long as sorting one key. */
const mergedPerKey = 4;

/** Sorts `keys` in place. */
export const sortKeys = (keys: string[]): string[] =>
  hasSurrogate(keys) ? keys.sort(compareKeys) : keys.sort();

/** A merge sort. It yields the work of each step in keys, which is about twice the number of `keys` in all. */
export function* sortKeysInSteps(keys: readonly string[]): Generator<number, string[]> {
  const runs: string[][] = [];
  let isPlain = true;
  for (let at = 0; at < keys.length; at += stepKeysMax) {
    const run = keys.slice(at, at + stepKeysMax);
    isPlain &&= !hasSurrogate(run);
    runs.push(isPlain ? run.sort() : sortKeys(run));
    yield run.length;
  }
  while (runs.length > 1) {
    const [first = [], second = []] = runs.splice(0, 2);
    runs.push(yield* merge(first, second, isPlain));
  }
  return runs[0] ?? [];
}

/** `isPlain`: no key has a surrogate. */
function* merge(first: string[], second: string[], isPlain: boolean): Generator<number, string[]> {
  const merged: string[] = [];
  let [inFirst, inSecond] = [0, 0];
  while (inFirst < first.length && inSecond < second.length) {
    const a = first[inFirst] as string;
    const b = second[inSecond] as string;
    const isFirst = isPlain ? a < b : compareKeys(a, b) < 0;
    if (isFirst) inFirst++;
    else inSecond++;
    if (merged.push(isFirst ? a : b) % stepKeysMax === 0) yield stepKeysMax / mergedPerKey;
  }
  return merged.concat(first.slice(inFirst), second.slice(inSecond));
}
