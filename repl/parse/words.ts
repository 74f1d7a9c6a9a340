/**
 * Splits a line into words as a shell does. Spaces and tabs separate words. Text in single quotes is
 * literal, text in double quotes may contain escapes, and a backslash outside quotes makes the next
 * character literal. There are no comments, variables or continuation lines. A word consists of bytes,
 * because `\xHH` can stand for any byte.
 *
 * So quotes and backslashes disappear from a word. If the user has probably meant them as text, the word has a `slip`.
 */

import { keyBytesMax, valueBytesMax } from "../../server/state/commands/row.ts";

/** Maximum length of a line at the prompt: enough for a key and a value of maximum size with every byte as `\xHH`. */
export const lineBytesMax = 4 * valueBytesMax + 4 * keyBytesMax + 64;

/** Maximum words in a line. Without this limit, a megabyte of short words would become half a million objects. */
export const wordsMax = 256;

/** Quotes or a backslash that a word has lost. */
export interface Slip {
  readonly what: "quotes" | "backslash";
  /** Whether the line is rejected. Otherwise a script may mean them so, as it would in a shell. */
  readonly isCertain: boolean;
}

export interface Word {
  readonly bytes: Uint8Array;
  /** Offsets in the line, in UTF-16 units. They include the quotes; `end` is exclusive. */
  readonly start: number;
  readonly end: number;
  readonly slip?: Slip;
}

/** An error in a line, with its position and the correction. */
export interface Problem {
  readonly ok: false;
  /** In characters, from 1. Null if the problem concerns the whole line. */
  readonly column: number | null;
  readonly detail: string;
  readonly advice: string;
  /** The quote that is not closed at the end of the line. Completion needs it. */
  readonly openQuote?: '"' | "'";
}

export function renderProblem(problem: Problem): string {
  const where = problem.column === null ? "" : ` at column ${problem.column}`;
  return `error: ${problem.detail}${where} (${problem.advice})`;
}

export type Words = { readonly ok: true; readonly words: readonly Word[] } | Problem;

export const lineTooLong: Problem = {
  ok: false,
  column: null,
  detail: `the line is longer than ${lineBytesMax} bytes and was not executed`,
  advice: "store a large value from a file: kv put KEY --file FILE",
};

export function splitWords(line: string): Words {
  if (line.length > lineBytesMax) return lineTooLong;
  const words: Word[] = [];
  let offset = skipSpaces(line, 0);
  while (offset < line.length) {
    if (words.length === wordsMax) {
      return problemAt(line, offset, [
        `the line has more than ${wordsMax} words and was not executed`,
        "put quotes around a value that contains spaces",
      ]);
    }
    const read = new WordReader(line, offset).read();
    if (!read.ok) return read;
    words.push(read.word);
    offset = skipSpaces(line, read.word.end);
  }
  return { ok: true, words };
}

export function problemAt(line: string, offset: number, what: readonly [string, string]): Problem {
  let column = 1;
  for (let unit = 0; unit < offset; unit++) {
    const code = line.charCodeAt(unit);
    // The second half of a surrogate pair does not count as a character.
    if (code < 0xdc00 || code > 0xdfff) column++;
  }
  return { ok: false, column, detail: what[0], advice: what[1] };
}

function skipSpaces(line: string, from: number): number {
  let offset = from;
  while (line[offset] === " " || line[offset] === "\t") offset++;
  return offset;
}

type Read = { readonly ok: true; readonly word: Word } | Problem;

/** One-letter escapes inside double quotes. */
const letterEscapes: ReadonlyMap<string, string> = new Map([
  ["n", "\n"],
  ["t", "\t"],
  ["r", "\r"],
]);

class WordReader {
  readonly #line: string;
  readonly #start: number;
  #offset: number;
  readonly #bytes = new ByteBuilder();
  #hasQuotes = false;
  /** Whether the word has text outside quotes, other than the name of a flag. */
  #hasBareText = false;
  #backslashSlip: Slip | null = null;

  constructor(line: string, start: number) {
    this.#line = line;
    this.#start = start;
    this.#offset = start;
  }

  read(): Read {
    while (this.#offset < this.#line.length) {
      const character = this.#line[this.#offset];
      if (character === " " || character === "\t") break;
      const problem = this.#part(character);
      if (problem !== null) return problem;
    }
    const word = { bytes: this.#bytes.take(), start: this.#start, end: this.#offset };
    const slip = this.#slip();
    return { ok: true, word: slip === null ? word : { ...word, slip } };
  }

  #slip(): Slip | null {
    const first = this.#line.slice(this.#start, this.#start + 5);
    const isJson = this.#hasQuotes && /^[[{]/.test(first);
    if (isJson) return { what: "quotes", isCertain: true };
    if (this.#backslashSlip?.isCertain === true) return this.#backslashSlip;
    if (this.#hasQuotes && this.#hasBareText) return { what: "quotes", isCertain: true };
    if (this.#backslashSlip !== null) return this.#backslashSlip;
    // In a path of Windows, \t and \n are hardly meant as escapes.
    return /^"[A-Za-z]:\\[ntr]/.test(first) ? { what: "backslash", isCertain: false } : null;
  }

  #part(character: string | undefined): Problem | null {
    switch (character) {
      case "'":
        this.#hasQuotes = true;
        return this.#singleQuoted();
      case '"':
        this.#hasQuotes = true;
        return this.#doubleQuoted();
      case "\\":
        return this.#backslash();
      default: {
        this.#copyUntil(/[ \t'"\\]/g);
        this.#hasBareText ||= !/^--[a-z-]+=$/.test(this.#line.slice(this.#start, this.#offset));
        return null;
      }
    }
  }

  #copyUntil(stop: RegExp): void {
    stop.lastIndex = this.#offset;
    const end = stop.exec(this.#line)?.index ?? this.#line.length;
    this.#bytes.append(this.#line.slice(this.#offset, end));
    this.#offset = end;
  }

  #singleQuoted(): Problem | null {
    const open = this.#offset;
    const close = this.#line.indexOf("'", open + 1);
    if (close === -1) return this.#neverClosed(open, "'");
    this.#bytes.append(this.#line.slice(open + 1, close));
    this.#offset = close + 1;
    return null;
  }

  #doubleQuoted(): Problem | null {
    const open = this.#offset++;
    for (;;) {
      this.#copyUntil(/["\\]/g);
      const character = this.#line[this.#offset];
      if (character === undefined) return this.#neverClosed(open, '"');
      if (character === '"') {
        this.#offset++;
        return null;
      }
      // The line ends with a backslash inside the quotes.
      if (this.#offset + 1 === this.#line.length) return this.#neverClosed(open, '"');
      const problem = this.#escape();
      if (problem !== null) return problem;
    }
  }

  /** Outside quotes, a backslash makes the next character literal. */
  #backslash(): Problem | null {
    const next = this.#line.codePointAt(this.#offset + 1);
    if (next === undefined) {
      return problemAt(this.#line, this.#offset, [
        "the line ends with a backslash",
        "write \\\\ for a backslash",
      ]);
    }
    const character = String.fromCodePoint(next);
    if (!/[ \t'"\\]/.test(character) && this.#backslashSlip?.isCertain !== true) {
      // A shell needs a backslash before punctuation, and `printf %q` writes one.
      this.#backslashSlip = {
        what: "backslash",
        isCertain: /[\p{L}\p{N}_]/u.test(character),
      };
    }
    this.#bytes.append(character);
    this.#offset += 1 + character.length;
    return null;
  }

  /** Reads an escape inside double quotes. The backslash is not the last character of the line. */
  #escape(): Problem | null {
    const letter = this.#line[this.#offset + 1] ?? "";
    if (letter === "x") return this.#byteEscape();
    if (letter === "u") return this.#codePointEscape();
    const text = letterEscapes.get(letter) ?? (/[!-/:-@[-`{-~ ]/.test(letter) ? letter : null);
    if (text === null) {
      return problemAt(this.#line, this.#offset, [
        "unknown escape in double quotes",
        'use \\n \\t \\r \\\\ \\" \\xHH or \\u{HEX}; a backslash is \\\\',
      ]);
    }
    this.#bytes.append(text);
    this.#offset += 2;
    return null;
  }

  #byteEscape(): Problem | null {
    const digits = this.#line.slice(this.#offset + 2, this.#offset + 4);
    if (!/^[0-9a-fA-F]{2}$/.test(digits)) {
      return problemAt(this.#line, this.#offset, [
        "\\x needs two hexadecimal digits",
        'for example "\\x1b"',
      ]);
    }
    this.#bytes.appendByte(Number.parseInt(digits, 16));
    this.#offset += 4;
    return null;
  }

  #codePointEscape(): Problem | null {
    // The longest form, `u{10ffff}`, fits into ten characters.
    const match = /^u\{([0-9a-fA-F]{1,6})\}/.exec(
      this.#line.slice(this.#offset + 1, this.#offset + 11),
    );
    const code = Number.parseInt(match?.[1] ?? "", 16);
    const isSurrogate = code >= 0xd800 && code <= 0xdfff;
    if (match === null || code > 0x10ffff || isSurrogate) {
      return problemAt(this.#line, this.#offset, [
        "\\u needs a code point in braces",
        'for example "\\u{1f600}"; the maximum is 10ffff, and surrogates are not allowed',
      ]);
    }
    this.#bytes.append(String.fromCodePoint(code));
    this.#offset += 1 + match[0].length;
    return null;
  }

  #neverClosed(open: number, quote: '"' | "'"): Problem {
    const name = quote === '"' ? "double" : "single";
    return {
      ...problemAt(this.#line, open, [
        `the ${name} quote is not closed`,
        `end the word with ${quote}, or write \\${quote} for a literal quote`,
      ]),
      openQuote: quote,
    };
  }
}

const encoder = new TextEncoder();

/** Collects the bytes of a word. The buffer doubles when it is full, so a long word costs linear time. */
class ByteBuilder {
  #bytes = new Uint8Array(64);
  #length = 0;

  append(text: string): void {
    // A UTF-16 unit needs at most three bytes of UTF-8.
    this.#reserve(3 * text.length);
    this.#length += encoder.encodeInto(text, this.#bytes.subarray(this.#length)).written;
  }

  appendByte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = byte;
  }

  take(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }

  #reserve(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}
