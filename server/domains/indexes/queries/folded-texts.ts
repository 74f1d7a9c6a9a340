/**
 * The stored texts that foldings (`client/wire/foldings.ts`) turn into a text of a range. They lie all over an index, but few
 * beginnings lead to them. So each entry that a search meets tells the next place at which such a text can be:
 *
 *   wanted "ada", lower case     seek "A"   meets "abe"
 *                                seek "ad"  meets "ada", because no entry begins with "aD" after "abe"
 *
 * The number of seeks grows with the logarithm of the number of entries.
 *
 * A normal form joins and reorders code points, so the beginning of a text does not tell the beginning of its form. The search then
 * compares *skeletons*, which lack marks and case, and it narrows only by the common beginning of the range.
 */

import { folderOf, isNormalForm, type Folding } from "../../../../client/wire/foldings.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";

/** It includes both ends. */
export interface TextRange {
  readonly least: string;
  readonly most: string;
}

type Fold = (text: string) => string;

const lastPoint = 0x10_ffff;

/** The end of the range of all texts that begin with `start`. */
export const lastWith = (start: string): string => start + "\u{10ffff}".repeat(300);

const isWithin = ({ least, most }: TextRange, text: string): boolean =>
  compareKeys(least, text) <= 0 && compareKeys(text, most) <= 0;

const caseless: Fold = (text) => text.toUpperCase().toLowerCase();

const skeletonOf: Fold = (text) =>
  caseless(caseless(text).normalize("NFKD"))
    .replace(/[\p{M}\t\n\r]/gu, "")
    .replaceAll("ς", "σ");

function skeletonsOf({ least, most }: TextRange): TextRange {
  const points = Array.from(least);
  const others = Array.from(most);
  const differing = points.findIndex((point, at) => point !== others[at]);
  const start = skeletonOf(differing < 0 ? least : points.slice(0, differing).join("")).trim();
  return { least: start, most: least === most ? start : lastWith(start) };
}

/** A code point that is white space, or that a fold changes. */
interface Change {
  readonly point: number;
  /** The first code point of the result. Undefined if the result is empty. */
  readonly first: number | undefined;
  readonly isBlank: boolean;
}

const changesByFold = new Map<string, readonly Change[]>();

/** The other code points have neither case, marks nor decompositions. */
const changingPoints = [
  [0, 0x2_0000],
  [0x2_f800, 0x2_fb00],
  [0xe_0100, 0xe_0200],
] as const;

/** In the order of their code points. */
function changesOf(fold: Fold): Change[] {
  const changes: Change[] = [];
  const offsets = [...Array(64).keys()];
  for (const [first, end] of changingPoints)
    for (let start: number = first; start < end; start += offsets.length) {
      const points = offsets.map((at) => start + at);
      const block = String.fromCodePoint(...points);
      if (fold(block) === block && !/\s/.test(block)) continue;
      for (const point of points) {
        const text = String.fromCodePoint(point);
        // A sigma has another lower case at the end of a word.
        for (const result of text === "Σ" ? [fold(text), fold("aΣ").slice(1)] : [fold(text)]) {
          const isBlank = /^\s/.test(result);
          if (isBlank || result !== text)
            changes.push({ point, first: result.codePointAt(0), isBlank });
        }
      }
    }
  return changes;
}

export class FoldedTexts {
  readonly #fold: Fold;
  readonly #range: TextRange;
  /** The fold and the range of the search, which may be coarser. */
  readonly #coarse: Fold;
  readonly #wide: TextRange;
  readonly #changes: readonly Change[];

  constructor(foldings: readonly Folding[], range: TextRange) {
    const isCoarse = foldings.some(isNormalForm);
    this.#fold = folderOf(foldings);
    this.#range = range;
    this.#coarse = isCoarse ? (text) => skeletonOf(text).trim() : this.#fold;
    this.#wide = isCoarse ? skeletonsOf(range) : range;
    const inner = foldings.filter((name) => !name.startsWith("trim"));
    const name = isCoarse ? "skeleton" : [...new Set(inner)].sort().join();
    this.#changes = changesByFold.get(name) ?? changesOf(isCoarse ? skeletonOf : folderOf(inner));
    changesByFold.set(name, this.#changes);
  }

  /** Whether the foldings change the text into a text of the range. */
  has(text: string): boolean {
    const folded = this.#fold(text);
    return folded !== text && isWithin(this.#range, folded);
  }

  /** If false, no text that begins with `start` folds into the range. */
  mayBegin(start: string): boolean {
    return this.#beginningsOf(start).length > 0 || isWithin(this.#wide, this.#coarse(start));
  }

  /** No text between `text` and the result folds into the range. Undefined if no later text does. */
  after(text: string): string | undefined {
    const points = Array.from(text);
    const starts = [""];
    for (const point of points) {
      const start = starts.at(-1) + point;
      if (!this.mayBegin(start)) break;
      starts.push(start);
    }
    for (const [at, start] of [...starts.entries()].toReversed()) {
      const next = this.#pointAfter(start, points[at]?.codePointAt(0) ?? -1);
      if (next <= lastPoint) return start + String.fromCodePoint(next);
    }
    return undefined;
  }

  /** The forms that `start` takes before a letter and before another character, if a text of the range can begin with them. */
  #beginningsOf(start: string): string[] {
    const { least, most } = this.#wide;
    const forms = new Set(["a", "0"].map((next) => this.#coarse(start + next).slice(0, -1)));
    return [...forms].filter(
      (form) =>
        compareKeys(form, most) <= 0 && (compareKeys(form, least) >= 0 || least.startsWith(form)),
    );
  }

  /** The first code point above `above` that may follow `start`, or infinity. */
  #pointAfter(start: string, above: number): number {
    const { least, most } = this.#wide;
    const ranges = this.#beginningsOf(start).map((form) => ({
      low: least.startsWith(form) ? (least.codePointAt(form.length) ?? 0) : 0,
      high: most.startsWith(form) ? (most.codePointAt(form.length) ?? -1) : lastPoint,
    }));
    const low = Math.min(...ranges.map((each) => each.low));
    const high = Math.max(...ranges.map((each) => each.high));
    const folded = this.#coarse(start);
    const dropsBlank =
      this.#coarse(`${start} a`) === this.#coarse(`${start}a`) ||
      (this.#coarse(`${start} `) === folded && isWithin(this.#wide, folded));
    const next = Math.max(low, above + 1);
    const unchanged = next > high ? Infinity : next >= 0xd800 && next < 0xe000 ? 0xe000 : next;
    for (const { point, first, isBlank } of this.#changes) {
      if (point >= unchanged) break;
      if (point <= above) continue;
      if (first === undefined || (first >= low && first <= high) || (isBlank && dropsBlank))
        return point;
    }
    return unchanged;
  }
}
