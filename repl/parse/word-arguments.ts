/** The words after a command's name, sorted into arguments and flags. */

import type { WordProblem } from "../../server/store/field.ts";
import { textIfUtf8 } from "../../server/store/format/json-row.ts";
import { keyBytesMax } from "../../server/state/commands/row.ts";
import { switchWordProblem } from "./switch-words.ts";
import { keyWordsNeeded, type PromptUsage } from "./family-usage.ts";
import { renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import { problemAt, type Problem, type Word } from "./words.ts";

const encoder = new TextEncoder();

/** The flags of one command line, by name. The value is true for a flag that takes none. */
export type GivenFlags = ReadonlyMap<string, string | true>;

export class WordArguments {
  readonly name: string;
  readonly usage: PromptUsage;
  readonly flags: GivenFlags;
  readonly #line: string;
  readonly #words: readonly Word[];
  /** The offset of each flag in the line, for error messages. */
  readonly #flagStarts: ReadonlyMap<string, number>;

  private constructor(
    at: { readonly line: string; readonly usage: PromptUsage },
    words: readonly Word[],
    flags: {
      readonly given: GivenFlags;
      readonly starts: ReadonlyMap<string, number>;
    },
  ) {
    this.#line = at.line;
    this.name = at.usage.name;
    this.usage = at.usage;
    this.#words = words;
    this.flags = flags.given;
    this.#flagStarts = flags.starts;
  }

  /** `words` are the words of `line` after the name. */
  static of(line: string, usage: PromptUsage, words: readonly Word[]): WordArguments | Problem {
    const known = usage.flags;
    const given = new Map<string, string | true>();
    const starts = new Map<string, number>();
    const plain: Word[] = words.slice(0, keyWordsNeeded(usage));
    for (let at = plain.length; at < words.length; at++) {
      const word = words[at] as Word;
      const [flag, attached] = flagIn(line, word);
      if (!Object.hasOwn(known, flag)) {
        plain.push(word);
        continue;
      }
      const { value, isList = false } = known[flag] ?? {};
      const wrong = (detail: string, advice: string): Problem =>
        problemAt(line, word.start, [detail, advice]);
      const before = given.get(flag);
      const isMore = before !== undefined && isList;
      if (before !== undefined && !isMore) return wrong(`--${flag} is given twice`, "give it once");
      starts.set(flag, word.start);
      if (value === undefined) {
        if (attached !== null) return wrong(`--${flag} takes no value`, `write --${flag} alone`);
        given.set(flag, true);
        // A word in quotes is always an argument.
        const typed = line.slice(words[at + 1]?.start ?? 0, words[at + 1]?.end ?? 0);
        const problem = switchWordProblem(flag, typed);
        if (problem !== null) return wrong(...problem);
        continue;
      }
      const next = attached === null ? words[++at] : undefined;
      const text = attached ?? (next === undefined ? null : (textIfUtf8(next.bytes) ?? "\ufffd"));
      if (text === null) return wrong(`--${flag} needs a value`, `write --${flag} ${value}`);
      given.set(flag, isMore ? `${before}\0${text}` : text);
    }
    return new WordArguments({ line, usage }, plain, { given, starts });
  }

  /** Makes the arguments of a shell command, whose flags are parsed already. A word may be the bytes of a file. */
  static ofShell(
    usage: PromptUsage,
    given: readonly (string | Uint8Array)[],
    flags: GivenFlags,
  ): WordArguments {
    const words = given.map((word) => {
      const bytes = typeof word === "string" ? encoder.encode(word) : word;
      return { bytes, start: 0, end: 0 };
    });
    return new WordArguments({ line: "", usage }, words, { given: flags, starts: new Map() });
  }

  has(position: number): boolean {
    return position < this.#words.length;
  }

  bytes(position: number): Uint8Array | null {
    return this.#words[position]?.bytes ?? null;
  }

  /** The arguments as text. A word that is not valid UTF-8 becomes U+FFFD, which no command accepts. */
  texts(): string[] {
    return this.#words.map(({ bytes }) => textIfUtf8(bytes) ?? "\ufffd");
  }

  /** The problem if an argument without quotes looks like a flag, otherwise null. */
  misplacedFlag(): Problem | null {
    const word = this.#words.find((each) => /^[a-z]/.test(flagIn(this.#line, each)[0]));
    if (word === undefined) return null;
    const text = renderLine(shorten(textIfUtf8(word.bytes) ?? ""));
    return problemAt(this.#line, word.start, [
      `the argument ${text} looks like a flag`,
      `put quotes around it, or see help ${this.name} for the flags, which come last`,
    ]);
  }

  wrongFlag(flag: string, what: WordProblem): Problem {
    const start = this.#flagStarts.get(flag) ?? this.#line.trimEnd().length;
    return problemAt(this.#line, start, what);
  }

  /** The argument at `position`, which must be there, as a key. */
  keyAt(position: number): string | Problem {
    if (this.bytes(position)?.length !== 0) return this.text(position);
    const advice = `a key has 1 to ${keyBytesMax} bytes`;
    return this.problem(position, ["a key cannot be empty", advice]);
  }

  /** An argument as a key or a prefix, which may be empty. */
  text(position: number): string | Problem {
    const bytes = this.bytes(position) ?? new Uint8Array();
    if (bytes.length > keyBytesMax) {
      return this.problem(position, [
        `the key has ${bytes.length} bytes, the maximum is ${keyBytesMax}`,
        "use a shorter key",
      ]);
    }
    const text = textIfUtf8(bytes);
    if (text === undefined) {
      return this.problem(position, [
        "the key is not valid UTF-8",
        "keys are text; write characters as \\u{HEX} instead of bytes as \\xHH",
      ]);
    }
    if (text.includes("\0")) {
      return this.problem(position, ["a key cannot contain a NUL character", "remove it"]);
    }
    return text;
  }

  /** The problem if there are more than `count` arguments, otherwise null. */
  tooMany(count: number): Problem | null {
    if (!this.has(count)) return null;
    const usage = `usage: ${this.usage.usage}`;
    const word = this.texts()[count] ?? "";
    if (word.startsWith("--")) {
      const flags = Object.keys(this.usage.flags).map((flag) => `--${flag}`);
      const known = flags.length === 0 ? "it has none" : `its flags are ${flags.join(", ")}`;
      return this.problem(count, [`${this.name} has no flag ${renderLine(shorten(word))}`, known]);
    }
    if (count === 0) return this.problem(count, [`${this.name} takes no arguments`, usage]);
    return this.problem(count, [
      `${this.name} takes ${count === 1 ? "one argument" : `${count} arguments`}`,
      `put quotes around a word that contains spaces; ${usage}`,
    ]);
  }

  /** Points to the argument at `position` (from 0, without the command), or to the end of the line if it is missing. */
  problem(position: number, what: WordProblem): Problem {
    return problemAt(this.#line, this.#words[position]?.start ?? this.#line.trimEnd().length, what);
  }
}

/** The name and value of an unquoted word that looks like a flag. The name is empty for other words. */
function flagIn(line: string, { bytes, start }: Word): [name: string, value: string | null] {
  if (line.slice(start, start + 2) !== "--") return ["", null];
  const [, name = "", value = null] =
    /^--([a-z-]+)(?:=([^]*))?$/.exec(textIfUtf8(bytes) ?? "") ?? [];
  return [name, value];
}
