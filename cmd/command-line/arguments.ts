/**
 * Prepares the arguments for the parser `cac`, so that values stay exactly as they were typed.
 *
 * cac alone reads `0123` as 123, and `parseArgs` reads `-1` as a flag.
 */

import { UsageError } from "../../node/process/exit.ts";
import { textIfUtf8 } from "../../server/store/format/json-row.ts";
import type { FlagTable, FlagValues } from "../../node/config/flag.ts";
import { switchWordProblem } from "../../repl/parse/switch-words.ts";

/** The names of all flags, without dashes. */
export interface KnownFlags {
  /** Flags that take a value. */
  readonly values: ReadonlySet<string>;
  /** Flags without a value. */
  readonly bare: ReadonlySet<string>;
  /** One-letter flags, and the long flags that they stand for. */
  readonly short: ReadonlyMap<string, string>;
  /** Flags that may be given several times. A NUL then separates their values. */
  readonly lists?: ReadonlySet<string>;
}

/** The parser reads flags before it knows the command, so it gets the flags of all commands. */
export function knownFlagsOf(tables: readonly FlagTable[]): KnownFlags {
  const [values, bare, lists] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const short = new Map<string, string>();
  for (const table of tables) {
    for (const name in table) {
      const flag = table[name] as FlagTable[string];
      (flag.value === undefined ? bare : values).add(name);
      if (flag.isList) lists.add(name);
      if (flag.short) short.set(flag.short, name);
    }
  }
  return { values, bare, lists, short };
}

const longFlag = /^(--?)([^=]+)(?:=([\s\S]*))?$/;
const shortFlag = /^-([a-zA-Z])(?:=?([\s\S]+))?$/;
/** A single dash and a negative number are arguments, not flags. */
const plainWord = /^(?!-)|^-$|^-\.?\d/;

/** Whether each word that looks like a flag names a flag of `table`, as `--output` or `-o`, and no flag is named twice. */
export function hasOnlyFlagsOf(words: readonly string[], table: FlagTable): boolean {
  const given = words
    .filter((word) => !plainWord.test(word) && word !== "--")
    .map((word) => word.split("=", 1)[0]);
  const found = Object.entries(table).filter(
    ([name, { short }]) => given.includes(`--${name}`) || (short && given.includes(`-${short}`)),
  );
  return found.length === given.length;
}

/**
 * `cac` changes arguments: `--data-dir 0123` becomes the number 123, a value that begins with a dash is
 * parsed as a flag, and `--repl=x` is a form of `--no-repl`. So this class checks the flags itself, and
 * passes a placeholder to `cac` for every value and argument. `text` returns the original.
 */
export class LiteralArguments {
  readonly words: readonly string[];
  readonly argv: string[] = [];
  /** The number of words after `--`; null if there is no `--`. */
  readonly wordsBehind: number | null = null;
  readonly #flags: KnownFlags;
  readonly #values: string[] = [];
  /** Flags without a value. They come last, because `cac` takes the word after `--dry-run` for its value. */
  readonly #bare = new Set<string>();
  /** The place of the value of each flag. */
  readonly #seen = new Map<string, number>();

  constructor(words: readonly string[], flags: KnownFlags) {
    this.words = words;
    this.#flags = flags;
    for (let i = 0; i < words.length; i++) {
      const word = words[i] ?? "";
      if (word === "--") {
        this.wordsBehind = words.length - i - 1;
        for (const rest of words.slice(i + 1)) this.argv.push(this.#hide(rest));
        break;
      }
      if (plainWord.test(word)) this.argv.push(this.#hide(word, word));
      else i += this.#takeFlag(word, words[i + 1]);
    }
    for (const name of this.#bare) this.argv.push(`--${name}`);
  }

  /** All given flags, whichever command has them. */
  get flags(): FlagValues {
    return Object.fromEntries([
      ...[...this.#bare].map((name) => [name, true] as const),
      ...[...this.#seen].map(([name, at]) => [name, this.#values[at] ?? ""] as const),
    ]);
  }

  /** The name of a flag as it was typed, and the text after it. A long flag may have one dash, as in Go. */
  #partsOf(word: string): {
    name: string | undefined;
    typed: string;
    attached: string | undefined;
  } {
    const { values, bare, short } = this.#flags;
    const [, dashes = "", long = "", value] = longFlag.exec(word) ?? [];
    if (dashes === "--" || values.has(long) || bare.has(long)) {
      return { name: long, typed: dashes + long, attached: value };
    }
    const [, letter = "", attached] = shortFlag.exec(word) ?? [];
    return { name: short.get(letter), typed: `-${letter}`, attached };
  }

  /** Returns the number of following words that belong to the flag: 0 or 1. */
  #takeFlag(word: string, next: string | undefined): number {
    const { name, attached } = this.#partsOf(word);
    if (name !== undefined && this.#flags.bare.has(name)) {
      if (attached !== undefined) throw new UsageError(`${word}: --${name} takes no value`);
      const problem = switchWordProblem(name, next);
      if (problem !== null) throw new UsageError(problem.join("; "));
      this.#bare.add(name);
      return 0;
    }
    if (name === undefined || !this.#flags.values.has(name)) {
      const shown = word.split("=")[0] ?? word;
      throw new UsageError(
        `unknown flag ${shown}; --help lists the flags, and words after -- are never flags`,
      );
    }
    const before = this.#seen.get(name);
    const isMore = before !== undefined && this.#flags.lists?.has(name) === true;
    if (before !== undefined && !isMore)
      throw new UsageError(`--${name} is given twice; use it once`);
    const value = attached ?? next;
    if (value === undefined) throw new UsageError(`--${name} needs a value after it`);
    if (isMore) {
      this.#values[before] += `\0${value}`;
      return attached === undefined ? 1 : 0;
    }
    this.#seen.set(name, this.#values.length);
    this.argv.push(`--${name}=${this.#hide(value)}`);
    return attached === undefined ? 1 : 0;
  }

  /** The text that a placeholder stands for. Other values are returned unchanged. */
  text(value: unknown): string {
    const word = String(value);
    const match = /^\0(\d+)$/.exec(word);
    return match ? (this.#values[Number(match[1])] ?? word) : word;
  }

  /** The flag as it was typed. `cac` reports it in camel case, and one-letter flags by their long name. */
  typedFlag(camelCased: string): string {
    const plain = (name: string): string => name.replaceAll("-", "").toLowerCase();
    for (const word of this.words) {
      const { name, typed } = this.#partsOf(word);
      if (name !== undefined && plain(name) === plain(camelCased)) return typed;
    }
    return `--${camelCased}`;
  }

  /** Returns a placeholder. A word that may be the name of a command is passed as `shown` and stays visible. */
  #hide(value: string, shown?: string): string {
    if (shown !== undefined && /^[a-z]+$/.test(shown)) return shown;
    this.#values.push(value);
    return `\0${this.#values.length - 1}`;
  }
}

/**
 * Throws if an argument is not valid UTF-8. The runtimes replace invalid bytes by U+FFFD, so kv would
 * store or read another key. `commandLine` has the original bytes, with a NUL after each word. It is null
 * if the system does not provide it. Invalid bytes are not detected then.
 */
export function requireUtf8(words: readonly string[], commandLine: Uint8Array | null): void {
  if (commandLine === null || !words.some((word) => word.includes("\ufffd"))) return;
  const raw = splitAtNul(commandLine).slice(-words.length);
  for (const [i, word] of words.entries()) {
    const bytes = raw[i];
    if (!bytes || !word.includes("\ufffd") || textIfUtf8(bytes) !== undefined) continue;
    throw new UsageError(
      `"${word}" is not valid UTF-8; keys are text, and --file reads a binary value`,
    );
  }
}

function splitAtNul(bytes: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = bytes.indexOf(0, start);
    parts.push(bytes.subarray(start, end < 0 ? bytes.length : end));
    start = end < 0 ? bytes.length : end + 1;
  }
  return parts;
}
