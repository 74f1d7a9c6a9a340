/**
 * Parses a line of the prompt, or the words of a shell command, into a `ReplCommand`:
 *
 *   1. `words.ts`            splits the line at spaces and resolves quotes and escapes
 *   2. `word-arguments.ts`   separates arguments from flags
 *   3. `declared-words.ts`   checks them by the fields of the command
 *
 * This file reads the commands that concern only the prompt, and the JSON of `txn`, which is not split into words. Every
 * problem names its column and a correction.
 */

import { textIfUtf8 } from "../../server/store/format/json-row.ts";
import { modes, type Mode } from "../../server/store/format/mode.ts";
import { renderKey, renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import { parseWithUniqueNames } from "../../server/store/format/unique-names.ts";
import { requestedTransactionOf } from "../../server/api/operations/requested-transaction.ts";
import { parseDeclared, withTransaction, type DeclaredQuestion } from "./declared-words.ts";
import { equivalentLines, nearestCommand } from "./misspellings.ts";
import { endOfJson, transactionText } from "./transaction-line.ts";
import { commandNames, usageOf } from "./usage.ts";
import { WordArguments } from "./word-arguments.ts";
import {
  splitWords,
  lineBytesMax,
  lineTooLong,
  problemAt,
  type Problem,
  type Word,
} from "./words.ts";

/** A question goes to the store; the other commands concern the prompt. */
export type ReplCommand =
  | DeclaredQuestion
  | { readonly name: "help"; readonly command: string | null }
  /** Null shows the current keyspace. */
  | { readonly name: "use"; readonly keyspace: string | null }
  /** Null shows the current mode. */
  | { readonly name: ".mode"; readonly mode: Mode | null }
  /** Null shows the current setting. */
  | { readonly name: ".timing" | ".bail"; readonly isOn: boolean | null }
  | { readonly name: "exit" };

/** `command` is null for a blank line or a comment. A `warning` says that a word may not mean what the user thinks. */
export type Parsed =
  | { readonly ok: true; readonly command: ReplCommand | null; readonly warning?: string }
  | Problem;

/** Time and memory are linear in the length of the line. A line over `lineBytesMax` is rejected unread. */
export function parseLine(line: string): Parsed {
  if (line.length > lineBytesMax) return lineTooLong;
  if (/^[ \t]*#/.test(line)) return { ok: true, command: null };
  const parsed = parseCommandLine(line);
  if (parsed.ok || !/[ \t{][“”„‘’]/.test(line)) return parsed;
  const advice = `${parsed.advice}; only the straight quotes " and ' count as quotes`;
  return { ...parsed, advice };
}

function parseCommandLine(line: string): Parsed {
  const transaction = transactionText(line);
  if (transaction !== null) return parseTransaction(line, transaction);
  const cut = splitWords(line);
  if (!cut.ok) return cut;
  const [first, ...rest] = cut.words;
  if (first === undefined) return { ok: true, command: null };
  const name = namedCommand(textIfUtf8(first.bytes) ?? "");
  if (name === null) return unknownCommand(line, first);
  const words = WordArguments.of(line, usageOf(name), rest);
  if (!(words instanceof WordArguments)) return words;
  const slip = slipProblem(line, rest);
  if (slip !== null) return slip;
  if (name === "txn") return words.problem(Infinity, ["txn needs JSON", transactionExample]);
  const parsed = parseCommand(words);
  if (!parsed.ok) return parsed;
  const warning = slipWarning(line, rest);
  return words.misplacedFlag() ?? (warning === null ? parsed : { ...parsed, warning });
}

function parseCommand(words: WordArguments): Parsed {
  const { name, usage } = words;
  if (usage.family !== undefined) return parseDeclared(words, usage.family);
  if (name === ".mode" || name === ".timing" || name === ".bail") return parseSetting(words, name);
  if (name === "use") return withAtMost(words, 1, { name, keyspace: words.texts()[0] ?? null });
  return name === "help" ? parseHelp(words) : withAtMost(words, 0, { name: "exit" });
}

/** The command, or the problem if there are more than `count` arguments. */
const withAtMost = (words: WordArguments, count: number, command: ReplCommand): Parsed =>
  words.tooMany(count) ?? { ok: true, command };

const transactionExample = `for example: ${usageOf("txn").example}`;

function parseTransaction(line: string, text: string): Parsed {
  const at = line.length - text.length;
  const length = endOfJson(text) ?? text.length;
  let json: unknown;
  try {
    json = parseWithUniqueNames(text.slice(0, length));
  } catch (error) {
    const detail = renderLine(error instanceof Error ? error.message : String(error));
    return problemAt(line, at, [`this is not JSON: ${detail}`, transactionExample]);
  }
  const read = requestedTransactionOf(json);
  if (!read.ok) return problemAt(line, at, [renderLine(read.detail), "nothing was changed"]);
  const words = wordsBehind(line, at + length);
  const parsed = words instanceof WordArguments ? parseCommand(words) : words;
  if (!parsed.ok || parsed.command?.name !== "declared") return parsed;
  return { ok: true, command: withTransaction(parsed.command, read.value) };
}

/** The words after the JSON of a transaction. */
function wordsBehind(line: string, offset: number): WordArguments | Problem {
  // Spaces replace the JSON, so that a problem is reported in the right column.
  const cut = splitWords(" ".repeat(offset) + line.slice(offset));
  return cut.ok ? WordArguments.of(line, usageOf("txn"), cut.words) : cut;
}

function parseHelp(words: WordArguments): Parsed {
  if (!words.has(0)) return { ok: true, command: { name: "help", command: null } };
  const topic = words.text(0);
  if (typeof topic !== "string") return topic;
  const command = namedCommand(topic);
  if (command === null) {
    const known = commandNames.join(", ");
    return words.problem(0, ["there is no such command", `the commands are ${known}`]);
  }
  return withAtMost(words, 1, { name: "help", command });
}

function parseSetting(words: WordArguments, name: ".mode" | ".timing" | ".bail"): Parsed {
  const [word] = words.texts();
  if (name !== ".mode") {
    if (word !== undefined && word !== "on" && word !== "off") {
      return words.problem(0, [`unknown setting ${renderKey(shorten(word))}`, "use on or off"]);
    }
    const isOn = word === undefined ? null : word === "on";
    return withAtMost(words, 1, { name, isOn });
  }
  const mode = modes.find((each) => each === word) ?? null;
  if (word !== undefined && mode === null) {
    const known = `the modes are ${modes.join(", ")}`;
    return words.problem(0, [`there is no mode ${renderKey(shorten(word))}`, known]);
  }
  return withAtMost(words, 1, { name, mode });
}

/** The dot commands are what SQLite's prompt calls them. */
const aliases: ReadonlyMap<string, string> = new Map([
  ["quit", "exit"],
  [".exit", "exit"],
  [".quit", "exit"],
  [".help", "help"],
]);

function namedCommand(text: string): string | null {
  return aliases.get(text) ?? commandNames.find((name) => name === text) ?? null;
}

/** Commands that exist only in a shell. They work with files, most of them while the node is stopped. */
const shellCommands: readonly string[] = [
  "shell",
  "export",
  "import",
  "backup",
  "restore",
  "check",
  "recover",
];

function unknownCommand(line: string, word: Word): Problem {
  const text = textIfUtf8(word.bytes) ?? "";
  if (text === "kv" || text === "./kv") {
    return problemAt(line, word.start, [
      `there is no command ${text}`,
      `leave out ${text} at the prompt; help lists the commands`,
    ]);
  }
  if (shellCommands.includes(text)) {
    return problemAt(line, word.start, [
      `${text} is not a command of the prompt`,
      `in a shell: kv ${text} --help`,
    ]);
  }
  const nearest = nearestCommand(text, commandNames);
  const example = equivalentLines.get(text.toLowerCase());
  const more = example === undefined ? "help lists all commands" : `for example: ${example}`;
  return problemAt(line, word.start, [
    `there is no command ${renderKey(shorten(textIfUtf8(word.bytes) ?? "\ufffd"))}`,
    nearest === null ? "help lists the commands" : `did you mean ${nearest}? ${more}`,
  ]);
}

const decoder = new TextDecoder();

const isTabOrLineBreak = (byte: number): boolean => byte === 0x09 || byte === 0x0a || byte === 0x0d;

/** The problem if a word certainly is not what the user means. Otherwise null. */
function slipProblem(line: string, words: readonly Word[]): Problem | null {
  const slipped = words.find(({ slip }) => slip?.isCertain === true);
  if (slipped === undefined) return null;
  // JSON with spaces may begin in an earlier word, and end in a later one.
  const endOf = ({ start }: Word): number => start + (endOfJson(line.slice(start)) ?? Infinity);
  const opensJson = (word: Word): boolean =>
    "[{".includes(line.charAt(word.start)) &&
    word.start <= slipped.start &&
    endOf(word) > slipped.start;
  const opening = slipped.slip?.what === "quotes" ? words.find(opensJson) : undefined;
  const word = opening ?? slipped;
  const jsonEnd = opening === undefined ? slipped.end : endOf(opening);
  const last = words.find(({ end }) => end >= jsonEnd);
  const typed = line.slice(word.start, last?.end);
  const isShown = last !== undefined && !typed.includes("'") && shorten(typed) === typed;
  const advice = `put single quotes around it${isShown ? `: '${renderLine(typed)}'` : ""}`;
  return problemAt(line, word.start, [
    `the word would lose its ${slipped.slip?.what}`,
    `the line was not executed; ${advice}`,
  ]);
}

/** The warning if a word has lost backslashes that the user may have meant as text. Otherwise null. */
function slipWarning(line: string, words: readonly Word[]): string | null {
  const word = words.find(({ slip }) => slip !== undefined);
  if (word === undefined) return null;
  const [typed, read] = [line.slice(word.start, word.end), decoder.decode(word.bytes)].map((text) =>
    renderLine(shorten(text)),
  );
  // A tab is shown as \t, which would look like the word that was typed.
  const how = word.bytes.some(isTabOrLineBreak) ? "with a tab or a line break" : `as ${read}`;
  return `${typed} is read ${how} (single quotes around the whole word keep its ${word.slip?.what})`;
}
