/**
 * Decodes a file or a pipe to text, piece by piece. The encoding is that of the flag, or that of the byte
 * order mark, or UTF-8. Encodings with one byte for each character look alike, so they are not guessed.
 */

import { archiveStart } from "../../storage/snapshots/backup-archive.ts";
import { Buffer } from "node:buffer";
import { BrokenEnd, InputProblem } from "./entry.ts";

/** The encoding is recognized from this many bytes. */
export const startBytes = 65_536;
/** The beginning of a longer line is passed on before its end has come. No record has such a line. */
const heldLengthMax = 8 << 20;

/** The first bytes of files that are not text, and what to do with them. */
const foreign: readonly (readonly [start: string, advice: string])[] = [
  ["1f8b", "is compressed; use: gunzip -c FILE | kv import"],
  ["28b52ffd", "is compressed; use: zstd -dc FILE | kv import"],
  ["504b0304", "is a workbook or another archive; save it as CSV (UTF-8) first"],
  ["d0cf11e0", "is a workbook of an old version of Excel; save it as CSV (UTF-8) first"],
  ["53514c69746520", "is a database of SQLite; a backup of kv is restored with kv restore"],
  [archiveStart, "is a backup of kv; it is restored with kv restore"],
];

/** Bytes 16 to 19 of a database of bbolt, in which etcd keeps its keys. */
const boltMark = "edda0ced";

export class TextSource {
  /** The error that ended the text before the end of the input. Null if there was none. */
  problem: InputProblem | null = null;
  bytesRead = 0;
  /** A guess about the input that the user should know. Null if there was none. */
  guess: string | null = null;
  readonly #input: AsyncIterable<Uint8Array>;
  readonly #encoding: string | undefined;
  /** The number of line ends in the text so far. */
  #lineEnds = 0;
  /** Whether the text so far ends with a CR, which may be the first half of a line end. */
  #isAfterReturn = false;

  /** `encoding` is a label that `TextDecoder` knows. */
  constructor(input: AsyncIterable<Uint8Array>, encoding: string | undefined) {
    this.#input = input;
    this.#encoding = encoding;
  }

  /**
   * Pieces end at the end of a line, so that no part of a wrong line is taken for a whole one. The first piece
   * comes from at least `startBytes` bytes, or is the whole text. Throws an `InputProblem`.
   */
  async *pieces(): AsyncGenerator<string> {
    let rest = "";
    for await (const piece of this.#decoded()) {
      const end = 1 + Math.max(piece.lastIndexOf("\n"), piece.lastIndexOf("\r"));
      if (end > 0) yield rest + piece.slice(0, end);
      rest = end > 0 ? piece.slice(end) : rest + piece;
      if (rest.length <= heldLengthMax) continue;
      yield rest;
      rest = "";
    }
    if (this.problem === null) yield rest;
  }

  async *#decoded(): AsyncGenerator<string> {
    let decode: ((chunk: Uint8Array, isLast: boolean) => string) | null = null;
    let start: Uint8Array = Buffer.alloc(0);
    for await (const chunk of this.#input) {
      this.bytesRead += chunk.length;
      const isStart = decode === null;
      if (isStart) start = Buffer.concat([start, chunk]);
      if (isStart && start.length < startBytes) continue;
      decode ??= this.#decoderFor(start);
      yield this.#counted(decode(isStart ? start : chunk, false));
      if (this.problem !== null) return;
    }
    const isShort = decode === null;
    decode ??= this.#decoderFor(start);
    yield this.#counted(decode(isShort ? start : Buffer.alloc(0), true));
  }

  #counted(text: string): string {
    this.#lineEnds += this.#lineEndsIn(text);
    if (text !== "") this.#isAfterReturn = text.endsWith("\r");
    return text;
  }

  #lineEndsIn(text: string): number {
    const isHalf = this.#isAfterReturn && text.startsWith("\n");
    return (text.match(/\r\n|\n|\r/g)?.length ?? 0) - (isHalf ? 1 : 0);
  }

  #decoderFor(start: Uint8Array): (chunk: Uint8Array, isLast: boolean) => string {
    const hex = Buffer.from(start.subarray(0, 16)).toString("hex");
    const advice = foreign.find(([first]) => hex.startsWith(first))?.[1];
    if (advice !== undefined) throw new InputProblem(null, advice);
    if (Buffer.from(start.subarray(16, 20)).toString("hex") === boltMark) {
      const dump = "etcdctl get --prefix '' -w json";
      throw new InputProblem(null, `is a snapshot of etcd; import the output of ${dump}`);
    }
    const encoding = this.#encoding ?? this.#recognized(start);
    if (/^utf-?8$/i.test(encoding)) return this.#utf8();
    const decoder = new TextDecoder(encoding, { fatal: true });
    return (chunk, isLast) => {
      try {
        return decoder.decode(chunk, { stream: !isLast });
      } catch {
        this.problem = new InputProblem(this.#lineEnds + 1, `or a later one is not ${encoding}`);
        return "";
      }
    };
  }

  #recognized(start: Uint8Array): string {
    const [first, second] = start;
    if (first === 0xff && second === 0xfe) return "utf-16le";
    if (first === 0xfe && second === 0xff) return "utf-16be";
    // Latin letters have a zero byte in UTF-16, and text has no other zero bytes.
    const zeros = [0, 0];
    start.forEach((byte, at) => byte === 0 && (zeros[at % 2] = (zeros[at % 2] ?? 0) + 1));
    const [even = 0, odd = 0] = zeros;
    if (
      even === odd ||
      Math.max(even, odd) * 4 < start.length ||
      Math.min(even, odd) * 20 > start.length
    ) {
      return "utf-8";
    }
    const guess = odd > even ? "utf-16le" : "utf-16be";
    this.guess = `read as ${guess}, because every other byte is zero`;
    return guess;
  }

  /** Decodes whole characters, so that a wrong byte can be found again in its chunk. */
  #utf8(): (chunk: Uint8Array, isLast: boolean) => string {
    const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    let rest: Uint8Array = Buffer.alloc(0);
    let isStart = true;
    return (chunk, isLast) => {
      const bytes = Buffer.concat([rest, chunk]);
      const end = isLast ? bytes.length : wholeLength(bytes);
      rest = bytes.subarray(end);
      const hasMark = isStart && bytes.subarray(0, 3).toString("hex") === "efbbbf";
      isStart = false;
      const whole = bytes.subarray(hasMark ? 3 : 0, end);
      try {
        return strict.decode(whole);
      } catch {
        return this.#untilWrongLine(whole, strict, isLast);
      }
    };
  }

  /** Returns the lines before the one that is not UTF-8, and sets `problem`. */
  #untilWrongLine(bytes: Buffer, strict: TextDecoder, isLast: boolean): string {
    let text = "";
    for (let start = 0; start < bytes.length;) {
      const length = bytes.subarray(start).findIndex((byte) => byte === 0x0a || byte === 0x0d);
      const end = length === -1 ? bytes.length : start + length + 1;
      const line = bytes.subarray(start, end);
      try {
        text += strict.decode(line);
      } catch {
        const number = this.#lineEnds + this.#lineEndsIn(text) + 1;
        const isCut = isLast && wholeLength(line) < line.length && length === -1;
        this.problem = new (isCut ? BrokenEnd : InputProblem)(number, notUtf8(line));
        break;
      }
      start = end;
    }
    return text;
  }
}

/** The length without an incomplete character at the end. */
function wholeLength(bytes: Uint8Array): number {
  for (let back = 1; back <= Math.min(3, bytes.length); back++) {
    const byte = bytes[bytes.length - back] ?? 0;
    if ((byte & 0xc0) === 0x80) continue;
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 1;
    return length > back ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}

/** Shows the word with the first wrong byte in the encoding of Windows, which is the most frequent one. */
function notUtf8(line: Uint8Array): string {
  const text = new TextDecoder("windows-1252").decode(line);
  const shown = /[^\s,;"]*[^\0-\x7f][^\s,;"]*/.exec(text)?.[0].slice(0, 30) ?? "";
  return (
    `is not UTF-8; if "${shown}" is right, it is Windows-1252: ` +
    "add --encoding windows-1252, or the name of another encoding"
  );
}
