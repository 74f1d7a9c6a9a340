/**
 * Finds the foldings that a read applies to a field (`wire/foldings.ts`), by trial texts. A folding counts if a read respells a text
 * that the folding changes, and if no trial speaks against it: it changes no result of a read, and no text that a read returns.
 */

import { attempt } from "../values/attempt.ts";
import { isSpellingOf } from "../indexes/spellings.ts";
import { isDateText } from "../values/respelling.ts";
import { folderOf, foldingNames, type Folding } from "../wire/foldings.ts";

/** Returns no text, or throws, if the schema rejects the argument. */
export type TextReader = (text: string) => unknown;

/** True if the trials show the folding, and false if one contradicts it. */
export type Evidence = ReadonlyMap<Folding, boolean>;

export const trialTexts = [
  "quiz",
  "ada@example.org",
  "https://example.org/a",
  "abcdef00-0000-4000-8000-000000000000",
];

const variantsOf = (text: string): string[] => [
  ...[text, text.toLowerCase(), text.toUpperCase(), ` ${text}`, `${text} `],
  ...["\u00e9", "e\u0301", "\ufb01"].map((letter) => letter + text),
];

export function evidenceOf(
  readers: readonly TextReader[],
  texts: readonly unknown[],
  earlier?: Evidence,
): Evidence {
  const evidence = new Map(earlier);
  const bases = texts.filter((text) => typeof text === "string" && !isDateText(text)) as string[];
  const trials = new Set(bases.flatMap(variantsOf));
  for (const reader of readers) {
    const results = new Map<string, unknown>();
    const read = (text: string): unknown =>
      (results.has(text) ? results : results.set(text, attempt(() => reader(text))?.value)).get(
        text,
      );
    for (const name of foldingNames) {
      const fold = folderOf([name]);
      for (const text of trials) {
        if (evidence.get(name) === false) break;
        const shown = read(text);
        if (typeof shown !== "string") continue;
        if (fold(shown) !== shown || (read(fold(text)) ?? shown) !== shown)
          evidence.set(name, false);
        else if (fold(text) !== text && isSpellingOf(text, shown)) evidence.set(name, true);
      }
    }
  }
  return evidence;
}

export const foldingsIn = (evidence: Evidence): Folding[] =>
  foldingNames.filter((name) => evidence.get(name) === true);
