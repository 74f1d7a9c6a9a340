/**
 * Finds the watchers of a key. The cost grows with the number of watchers found, of different prefix lengths, and of
 * watched ranges, but not with the number of watchers.
 */

import { isHidden } from "../../state/rows/hidden-rows.ts";
import { compareKeys, prefixRange, type KeyRange } from "../../state/commands/key-range.ts";
import { isShownIn, placesOfKey, prefixesShownIn } from "../../state/rows/addressed-rows.ts";

/** The keys that a watcher follows. An empty prefix stands for all keys except hidden ones. */
export type Watched =
  | { readonly kind: "key"; readonly key: string }
  | { readonly kind: "keys"; readonly keys: ReadonlySet<string> }
  | { readonly kind: "prefix"; readonly prefix: string }
  /** No prefix is empty or begins with another one. */
  | { readonly kind: "prefixes"; readonly prefixes: readonly string[]; readonly asked?: KeyRange }
  | { readonly kind: "range"; readonly range: KeyRange }
  | { readonly kind: "ranges"; readonly ranges: readonly KeyRange[]; readonly asked: KeyRange };

/** Adds the hidden rows that stand for watched keys (`server/state/rows/addressed-rows.ts`). `asked` is the range without them. */
export function withAddressedRows(watched: Watched): Watched {
  if (watched.kind === "key") {
    const keys = placesOfKey(watched.key);
    return keys.length === 1 ? watched : { kind: "keys", keys: new Set(keys) };
  }
  if (watched.kind !== "prefix" && watched.kind !== "range") return watched;
  const [{ start, end }] = rangesOf(watched) as [KeyRange];
  const asked = { start, end };
  const prefixes = ["", ...prefixesShownIn(asked)];
  if (prefixes.length === 1) return watched;
  if (watched.kind === "prefix")
    return { kind: "prefixes", prefixes: prefixes.map((prefix) => prefix + watched.prefix), asked };
  const ranges = prefixes.map((prefix) => ({ start: prefix + start, end: prefix + end }));
  return { kind: "ranges", ranges, asked };
}

const isAskedFor = (watched: Watched, key: string): boolean =>
  !("asked" in watched) || isShownIn(watched.asked, key);

export function isWatched(watched: Watched, key: string): boolean {
  switch (watched.kind) {
    case "key":
      return key === watched.key;
    case "keys":
      return watched.keys.has(key);
    case "prefix":
      return key.startsWith(watched.prefix) && (watched.prefix !== "" || !isHidden(key));
    case "prefixes":
      return watched.prefixes.some((prefix) => key.startsWith(prefix)) && isAskedFor(watched, key);
    case "range":
      return isInRange(watched.range, key);
    case "ranges":
      return watched.ranges.some((range) => isInRange(range, key)) && isAskedFor(watched, key);
  }
}

/** Ranges that contain all watched keys, and perhaps others. */
export function rangesOf(watched: Watched): KeyRange[] {
  switch (watched.kind) {
    case "key":
      return [rangeOfKey(watched.key)];
    case "keys":
      return [...watched.keys].map(rangeOfKey);
    case "prefix":
      return [prefixRange(watched.prefix)];
    case "prefixes":
      return watched.prefixes.map((prefix) => prefixRange(prefix));
    case "range":
      return [watched.range];
    case "ranges":
      return [...watched.ranges];
  }
}

/** Hidden keys may contain NUL, so `afterKey` would let the ranges of two keys overlap. */
const rangeOfKey = (key: string): KeyRange => ({ start: key, end: `${key}\0` });

const isInRange = ({ start, end }: KeyRange, key: string): boolean =>
  compareKeys(key, start) >= 0 && compareKeys(key, end) < 0;

export class WatchIndex<W extends { readonly watched: Watched }> {
  readonly #byKey = new Map<string, Set<W>>();
  readonly #byPrefix = new Map<string, Set<W>>();
  /** Number of different prefixes of each length, in UTF-16 units. */
  readonly #lengths = new Map<number, number>();
  readonly #ranges = new Set<W>();

  add(watcher: W): void {
    const { watched } = watcher;
    if (watched.kind === "range" || watched.kind === "ranges") this.#ranges.add(watcher);
    else if (watched.kind === "key") insert(this.#byKey, watched.key, watcher);
    else if (watched.kind === "keys") {
      for (const key of watched.keys) insert(this.#byKey, key, watcher);
    } else {
      for (const prefix of watched.kind === "prefix" ? [watched.prefix] : watched.prefixes) {
        if (insert(this.#byPrefix, prefix, watcher)) this.#count(prefix, 1);
      }
    }
  }

  remove(watcher: W): void {
    const { watched } = watcher;
    if (watched.kind === "range" || watched.kind === "ranges") this.#ranges.delete(watcher);
    else if (watched.kind === "key") withdraw(this.#byKey, watched.key, watcher);
    else if (watched.kind === "keys") {
      for (const key of watched.keys) withdraw(this.#byKey, key, watcher);
    } else {
      for (const prefix of watched.kind === "prefix" ? [watched.prefix] : watched.prefixes) {
        if (withdraw(this.#byPrefix, prefix, watcher)) this.#count(prefix, -1);
      }
    }
  }

  /** Calls `found` with every watcher of `key`. */
  each(key: string, found: (watcher: W) => void): void {
    this.#byKey.get(key)?.forEach(found);
    for (const length of this.#lengths.keys()) {
      if (length === 0 && isHidden(key)) continue;
      const watchers = length <= key.length ? this.#byPrefix.get(key.slice(0, length)) : undefined;
      if (!isHidden(key)) watchers?.forEach(found);
      else for (const each of watchers ?? []) if (isAskedFor(each.watched, key)) found(each);
    }
    for (const watcher of this.#ranges) if (isWatched(watcher.watched, key)) found(watcher);
  }

  #count({ length }: string, by: 1 | -1): void {
    const count = (this.#lengths.get(length) ?? 0) + by;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }
}

/** Returns whether `watcher` is the first under `name`. */
function insert<W>(sets: Map<string, Set<W>>, name: string, watcher: W): boolean {
  const set = sets.get(name);
  if (set) set.add(watcher);
  else sets.set(name, new Set([watcher]));
  return set === undefined;
}

/** Returns whether `watcher` was the last under `name`. */
function withdraw<W>(sets: Map<string, Set<W>>, name: string, watcher: W): boolean {
  const set = sets.get(name);
  set?.delete(watcher);
  if (set?.size !== 0) return false;
  return sets.delete(name);
}
