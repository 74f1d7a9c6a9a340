/**
 * Measures text in the columns of a terminal. A character is what a person sees as one (a grapheme cluster), such
 * as a letter with its accents or an emoji sequence. The package `string-width` knows its width.
 *
 * The package is slow to load and slow for each call. So it is loaded for the first character that is not ASCII,
 * and its answers are cached.
 */

import { createRequire } from "node:module";
import type stringWidth from "string-width";

/** The width of `text` in columns. The text must have passed through `shown`. */
export function columnsOf(text: string): number {
  let columns = 0;
  for (const character of charactersOf(text)) columns += columnsOfCharacter(character);
  return columns;
}

/** Code points that form a character with a neighbor: marks, joiners, skin tones, halves of flags, Hangul jamo. */
const joining = /[\p{M}\p{Cf}\p{Emoji_Modifier}\p{Regional_Indicator}\u1100-\u11ff]/u;
let segmenter: Intl.Segmenter | undefined;

/** The characters of `text` with their places. The first call creates the segmenter, which is slow. */
export function segmentsOf(text: string): Intl.Segments {
  segmenter ??= new Intl.Segmenter();
  return segmenter.segment(text);
}

/** Splits `text` into characters. The segmenter is slow, and most texts have one code point for each. */
export function charactersOf(text: string): Iterable<string> {
  if (!joining.test(text)) return text;
  return Array.from(segmentsOf(text), ({ segment }) => segment);
}

const cache = new Map<string, number>();
const cachedCharactersMax = 1 << 14;
/** Maximum UTF-16 units of a cached character. A letter can have any number of marks. */
const cachedUnitsMax = 16;

function columnsOfCharacter(character: string): number {
  if (character.length === 1 && (character <= "~" || character === "…")) return 1;
  const cached = cache.get(character);
  if (cached !== undefined) return cached;
  // The package does not count the vowel AM of Thai and Lao after a letter. Terminals give it one column.
  const columns = loadPackage().default(character.replaceAll(/[\u0e33\u0eb3]/g, "a"));
  if (cache.size >= cachedCharactersMax) cache.clear();
  if (character.length <= cachedUnitsMax) cache.set(character, columns);
  return columns;
}

/** The bundler follows only a plain `require`. Node.js and Deno do not have one when they run the source. */
const loadPackage = (): { readonly default: typeof stringWidth } =>
  typeof require === "function"
    ? require("string-width")
    : createRequire(import.meta.url)("string-width");
