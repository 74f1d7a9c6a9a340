/** The messages about words that lose quotes or backslashes which the user may have meant as text. */

import { renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import { problemAt, type Problem, type Word } from "./words.ts";

const decoder = new TextDecoder();

const isTabOrLineBreak = (byte: number): boolean => byte === 0x09 || byte === 0x0a || byte === 0x0d;

/** The problem if a word certainly is not what the user means. Otherwise null. */
export function slipProblem(line: string, words: readonly Word[]): Problem | null {
  const word = words.find(({ slip }) => slip?.isCertain === true);
  if (word === undefined) return null;
  const typed = line.slice(word.start, word.end);
  const isShown = !typed.includes("'") && shorten(typed) === typed;
  const advice = `put single quotes around it${isShown ? `: '${renderLine(typed)}'` : ""}`;
  return problemAt(line, word.start, [
    `the word would lose its ${word.slip?.what}`,
    `the line was not executed; ${advice}`,
  ]);
}

/** Null if no word has lost something. */
export function slipWarning(line: string, words: readonly Word[]): string | null {
  const word = words.find(({ slip }) => slip !== undefined);
  if (word === undefined) return null;
  const [typed, read] = [line.slice(word.start, word.end), decoder.decode(word.bytes)].map((text) =>
    renderLine(shorten(text)),
  );
  // A tab is shown as \t, which would look like the word that was typed.
  const how = word.bytes.some(isTabOrLineBreak) ? "with a tab or a line break" : `as ${read}`;
  return `${typed} is read ${how} (single quotes around the whole word keep its ${word.slip?.what})`;
}
