/**
 * Decides whether a later run gives `job.children` the values for which an earlier run has added the children. It does no I/O.
 *
 * A deployment may add, remove or reorder fields. So two values *match* if they share a field and agree in each shared field.
 * Nested objects follow the same rule. No value may gain the content that another value has lost, unless that value gains it too.
 * The earlier run stores a *summary* of its values, in the first of these forms that fits:
 *
 *   `hashes`    a hash of each field. If they are too many, a hash of each field at the top
 *   `encoded`   the stored values, for a codec of the program. It may encrypt, and the hash of a field would reveal a short secret
 *   `all`       one hash of all values, so only the order of their fields may change
 */

import { attempt } from "../values/attempt.ts";
import { strictTextOf } from "../values/bytes.ts";
import { bytesOfJson } from "../values/entry.ts";
import { storedJson } from "../values/stored-json.ts";
import { parseJsonText } from "../wire/json-names.ts";
import { shardHash } from "../wire/shard-key.ts";
import { parseJson, stringifyJson } from "../wire/users-json.ts";
import type { JobCodecs, StoredJson } from "./job-codecs.ts";

/** A value in which a hash stands for each part that has no fields. */
type Outline = string | readonly Outline[] | Fields;
type Fields = { readonly [name: string]: Outline };

type Summary =
  | {
      readonly depth: number;
      /** The different outlines as JSON, with 0 in place of each hash. */
      readonly shapes: readonly string[];
      /** For each value: the position of its shape. */
      readonly shapeAt: readonly number[];
      readonly hashes: string;
      /** The fields that a schema has added. They count only if a later run gives them, because a default may be random. */
      readonly defaults: readonly string[];
    }
  | { readonly encoded: readonly StoredJson[] }
  | { readonly all: string };

const depthMax = 8;
/** 30 bits. */
const hashUnits = 5;
const hashDigits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/** A summary takes its space from the results. Each unit has at most 3 bytes, or is ASCII in `hashes`. */
const [hashesUnitsMax, otherUnitsMax] = [128 << 10, 32 << 10];

const hasFields = (part: unknown): part is Fields =>
  typeof part === "object" && part !== null && !Array.isArray(part);

const sortedFields = (part: Fields): [string, unknown][] =>
  Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1));

function hashOf(part: unknown): string {
  const sorted = (_: string, each: unknown): unknown =>
    hasFields(each) ? Object.fromEntries(sortedFields(each)) : each;
  const hash = shardHash(stringifyJson(part, sorted));
  return Array.from({ length: hashUnits }, (_, at) => hashDigits[(hash >>> (6 * at)) & 63]).join(
    "",
  );
}

function outlineOf(part: unknown, depth: number): Outline {
  if (depth > 0 && hasFields(part))
    return Object.fromEntries(
      sortedFields(part).map(([name, each]) => [name, outlineOf(each, depth - 1)]),
    );
  const isSplit = depth > 0 && Array.isArray(part) && part.some(hasFields);
  return isSplit ? part.map((each) => outlineOf(each, depth - 1)) : hashOf(part);
}

/** The number of parts in which two outlines agree. -Infinity if they differ in a part, or have only different fields. */
function agreement(a: Outline, b: Outline): number {
  if (typeof a === "string" || typeof b === "string") return a === b ? 1 : -Infinity;
  if (Array.isArray(a) !== Array.isArray(b)) return -Infinity;
  const [names, count] = [Object.keys(a), Object.keys(b).length];
  if (Array.isArray(a) && names.length !== count) return -Infinity;
  if (names.length === 0 || count === 0) return Number(names.length === count);
  const shared = names.filter((name) => Object.hasOwn(b, name));
  let sum = shared.length === 0 ? -Infinity : 0;
  for (const name of shared) {
    sum += agreement((a as Fields)[name] as Outline, (b as Fields)[name] as Outline);
    if (sum < 0) break;
  }
  return sum;
}

/** The contents of the fields that `a` has and `b` lacks, and the contents of their parts. The two outlines match. */
function contentsBeyond(a: Outline, b: Outline | undefined): string[] {
  const own = b === undefined ? [JSON.stringify(a)] : [];
  if (typeof a === "string") return own;
  const inB = (name: string) =>
    typeof b === "object" && Object.hasOwn(b, name) ? (b as Fields)[name] : undefined;
  return [...own, ...Object.entries(a).flatMap(([name, each]) => contentsBeyond(each, inB(name)))];
}

/** Null unless a content has left one value, and has appeared in another one. */
function moveOf(earlier: readonly Outline[], present: readonly Outline[]): string | null {
  const gained = present.map((value, at) => new Set(contentsBeyond(value, earlier[at])));
  const gainers = new Map(gained.flatMap((own, at) => [...own].map((each) => [each, at] as const)));
  for (const [at, value] of earlier.entries()) {
    const isMoved = (content: string) => gainers.has(content) && !gained[at]?.has(content);
    const moved = contentsBeyond(value, present[at]).find(isMoved);
    if (moved !== undefined)
      return `the content of a field has moved from the value ${at} to the value ${gainers.get(moved)}`;
  }
  return null;
}

/** Null if each value matches the value at its position, and no other value matches as well. Otherwise it says why not. */
function differenceOf(earlier: readonly Outline[], present: readonly Outline[]): string | null {
  const fit = (from: number, to: number): number =>
    agreement(earlier[from] as Outline, present[to] as Outline);
  const own = present.map((_, at) => fit(at, at));
  const other = own.findIndex((count) => count <= 0);
  if (other >= 0) return `the value ${other} differs`;
  const textsOf = (outlines: readonly Outline[]) => outlines.map((each) => JSON.stringify(each));
  const [then, now] = [textsOf(earlier), textsOf(present)];
  // If the field that tells two values apart has a new name, the values may have changed places.
  for (const [a, count] of own.entries()) {
    if (then[a] === now[a]) continue;
    for (const [b, otherCount] of own.entries()) {
      if (then[a] !== then[b] && now[a] !== now[b] && fit(a, b) + fit(b, a) >= count + otherCount)
        return `no shared field tells the values ${a} and ${b} apart`;
    }
  }
  return null;
}

const jsonOf = (value: unknown): string | undefined =>
  attempt(() => storedJson(value, undefined, { instances: true, smallBigints: true }))?.value;

/** Undefined unless the stored value is JSON. */
const parsed = (stored: StoredJson): unknown =>
  attempt(() => parseJson(strictTextOf(bytesOfJson(stored))))?.value;

/** The values of one call of `job.children`. */
export class ChildValues {
  readonly #codecs: JobCodecs;
  readonly #encoded: readonly StoredJson[];
  /** The values as the handler has given them, so without the defaults of a schema. Null if JSON cannot hold them. */
  readonly #json: readonly string[] | null;

  constructor(codecs: JobCodecs, given: readonly unknown[], encoded: readonly StoredJson[]) {
    this.#codecs = codecs;
    this.#encoded = encoded;
    const json = encoded.map((stored, at) => {
      const own = jsonOf(given[at]);
      if (own !== undefined || !codecs.storesPlainValues) return own;
      return jsonOf(parsed(stored) ?? stored.value ?? stored.valueBase64);
    });
    this.#json = json.every((each) => each !== undefined) ? json : null;
  }

  /** Whether the values can be compared without their encoded form. */
  get areComparable(): boolean {
    return this.#json !== null;
  }

  get haveFields(): boolean {
    return this.#json?.some((each) => /^[[{]/.test(each)) === true;
  }

  /** The summary as JSON. The values must be comparable. */
  summary(): string {
    for (const summary of this.#detailedSummaries()) {
      const json = JSON.stringify(summary);
      const hashes = "hashes" in summary ? summary.hashes.length : 0;
      if (hashes <= hashesUnitsMax && json.length - hashes <= otherUnitsMax) return json;
    }
    return JSON.stringify({ all: hashOf(this.#plain()) });
  }

  /** Null if the values match those of the summary. Otherwise it says why not. */
  differenceFrom(json: string): string | null {
    const found = attempt(() => this.#differenceFrom(parseJsonText(json) as Summary));
    return found === null ? "the values cannot be compared" : found.value;
  }

  *#detailedSummaries(): Generator<Summary> {
    if (this.#codecs.storesPlainValues) {
      for (const depth of [depthMax, 1]) yield this.#hashes(depth);
      return;
    }
    const encoded = this.#encoded.map(({ value = "", valueBase64 }) =>
      valueBase64 === undefined ? { value } : { valueBase64 },
    );
    // A codec may return something else than it has got.
    if (attempt(() => this.#differenceFrom({ encoded }))?.value === null) yield { encoded };
  }

  #plain(): unknown[] {
    if (this.#json === null) throw new TypeError("JSON cannot hold the values");
    return this.#json.map((each) => parseJson(each));
  }

  /** The values with the fields that a schema adds, if `isWanted` accepts their names. */
  #withDefaults(isWanted: (name: string) => boolean): unknown[] {
    return this.#plain().map((given, at) => {
      const stored = this.#codecs.storesPlainValues && parsed(this.#encoded[at] as StoredJson);
      // An empty value would share no field with its own defaults.
      if (!hasFields(given) || !hasFields(stored) || Object.keys(given).length === 0) return given;
      const isAdded = ([name]: [string, unknown]) => !Object.hasOwn(given, name) && isWanted(name);
      return { ...Object.fromEntries(Object.entries(stored).filter(isAdded)), ...given };
    });
  }

  #hashes(depth: number): Summary {
    const defaults = new Set<string>();
    const values = this.#withDefaults((name) => (defaults.add(name), true));
    const shapes = new Map<string, number>();
    let hashes = "";
    const withoutHash = (_: string, part: unknown): unknown =>
      typeof part === "string" ? ((hashes += part), 0) : part;
    const shapeAt = values.map((value) => {
      const shape = JSON.stringify(outlineOf(value, depth), withoutHash);
      if (!shapes.has(shape)) shapes.set(shape, shapes.size);
      return shapes.get(shape) as number;
    });
    return { depth, shapes: [...shapes.keys()], shapeAt, hashes, defaults: [...defaults] };
  }

  #differenceFrom(summary: Summary): string | null {
    if ("all" in summary) return summary.all === hashOf(this.#plain()) ? null : "a value differs";
    const depth = "depth" in summary ? summary.depth : depthMax;
    const outlinesWith = (isWanted: (name: string) => boolean): Outline[] =>
      this.#withDefaults(isWanted).map((value) => outlineOf(value, depth));
    const earlier = this.#outlinesIn(summary);
    const isNewDefault = (name: string) =>
      "defaults" in summary && !summary.defaults.includes(name);
    // A default that the schema still adds is not lost.
    const complete = outlinesWith(() => true);
    return differenceOf(earlier, outlinesWith(isNewDefault)) ?? moveOf(earlier, complete);
  }

  #outlinesIn(summary: Exclude<Summary, { readonly all: string }>): Outline[] {
    if ("encoded" in summary) {
      const texts = summary.encoded.map((each) => jsonOf(this.#codecs.decodedValue(each)) ?? "");
      return texts.map((json) => outlineOf(parseJson(json), depthMax));
    }
    const { shapes, shapeAt, hashes } = summary;
    let end = 0;
    const filled = (part: unknown): Outline => {
      if (part === 0) return hashes.slice(end, (end += hashUnits));
      if (Array.isArray(part)) return part.map(filled);
      const fields = Object.entries(part as object);
      return Object.fromEntries(fields.map(([name, each]) => [name, filled(each)]));
    };
    const outlines = shapes.map((shape) => parseJsonText(shape));
    return shapeAt.map((at) => filled(outlines[at]));
  }
}
