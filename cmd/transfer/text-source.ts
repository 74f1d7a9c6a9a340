/**
 * Decodes a file or a pipe to text, piece by piece. The encoding is that of the byte order mark, or that
 * of the flag, or UTF-8. No encoding is guessed.
 */

import { tarStart } from "../../storage/snapshots/backup-tar.ts";
import { Buffer } from "node:buffer";
import { BrokenEnd, InputProblem } from "./entry.ts";

/** The format is recognized from this many bytes. */
export const startBytes = 65_536;
/** The beginning of a longer line is passed on before its end has come. No record has such a line. */
const heldLengthMax = 8 << 20;

/** The first bytes of files that are not text, and what to do with them. */
const foreign: readonly (readonly [start: string, advice: string])[] = [
  ["fffe0000", "is UTF-32; save it as UTF-8 first"],
  ["0000feff", "is UTF-32; save it as UTF-8 first"],
  ["1f8b", "is compressed; use: gunzip -c FILE | kv import"],
  ["28b52ffd", "is compressed; use: zstd -dc FILE | kv import"],
  ["504b0304", "is a workbook or another archive; save it as CSV (UTF-8) first"],
  ["d0cf11e0", "is a workbook of an old version of Excel; save it as CSV (UTF-8) first"],
  ["53514c69746520", "is a database of SQLite; a backup of kv is restored with kv restore"],
  [tarStart, "is a backup of kv; it is restored with kv restore"],
];

/** Bytes 16 to 19 of a database of bbolt, in which etcd keeps its keys. */
const boltMagic = "edda0ced";

export class TextSource {
  /** The error that ended the text before the end of the input. Null if there was none. */
  problem: InputProblem | null = null;
  bytesRead = 0;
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
    let decoder: StrictDecoder | null = null;
    for await (const chunk of this.#chunks()) {
      decoder ??= decoderFor(chunk, this.#encoding);
      const { text, isValid } = decoder.decode(chunk);
      this.#countLines(text);
      if (!isValid) this.problem = new InputProblem(this.#lineEnds + 1, decoder.problem);
      yield text;
      if (!isValid) return;
    }
    if (decoder?.end() === false) this.problem = new BrokenEnd(this.#lineEnds + 1, decoder.problem);
  }

  /** The first chunk has at least `startBytes` bytes, or is the whole input. */
  async *#chunks(): AsyncGenerator<Uint8Array> {
    const start: Uint8Array[] = [];
    for await (const chunk of this.#input) {
      const isStart = this.bytesRead < startBytes;
      this.bytesRead += chunk.length;
      if (!isStart) yield chunk;
      else if (this.bytesRead < startBytes) start.push(Buffer.from(chunk));
      else yield Buffer.concat([...start, chunk]);
    }
    if (this.bytesRead < startBytes) yield Buffer.concat(start);
  }

  #countLines(text: string): void {
    const isHalf = this.#isAfterReturn && text.startsWith("\n");
    this.#lineEnds += (text.match(/\r\n|\n|\r/g)?.length ?? 0) - (isHalf ? 1 : 0);
    if (text !== "") this.#isAfterReturn = text.endsWith("\r");
  }
}

const byteOrderMarks = [
  ["efbbbf", "utf-8"],
  ["fffe", "utf-16le"],
  ["feff", "utf-16be"],
] as const;

const otherEncoding = "name the encoding of the input, such as --encoding windows-1252";

/** Throws an `InputProblem` if `start` is not the beginning of a text. */
function decoderFor(start: Uint8Array, encoding: string | undefined): StrictDecoder {
  const hex = Buffer.from(start.subarray(0, 20)).toString("hex");
  const advice = foreign.find(([first]) => hex.startsWith(first))?.[1];
  if (advice !== undefined) throw new InputProblem(null, advice);
  if (hex.slice(32) === boltMagic) {
    const dump = "etcdctl get --prefix '' -w json";
    throw new InputProblem(null, `is a snapshot of etcd; import the output of ${dump}`);
  }
  const stated = byteOrderMarks.find(([first]) => hex.startsWith(first))?.[1];
  if (stated !== undefined) return new StrictDecoder(stated, "the input is damaged, or cut off");
  if (encoding !== undefined) return new StrictDecoder(encoding, otherEncoding);
  // UTF-16 without its mark can be valid UTF-8, so the decoder would accept it.
  if (start.subarray(0, 2).includes(0)) {
    const remedy = "name its encoding, such as --encoding utf-16le or --encoding utf-16be";
    throw new InputProblem(null, `has a zero byte at its start, and no byte order mark; ${remedy}`);
  }
  return new StrictDecoder("utf-8", otherEncoding);
}

const stream = { stream: true };

/** A `TextDecoder` does not say where the wrong byte is. So a second one stays a chunk behind, and repeats a chunk that fails. */
class StrictDecoder {
  /** The message for a line with a wrong byte. */
  readonly problem: string;
  readonly #ahead: TextDecoder;
  readonly #behind: TextDecoder;

  constructor(label: string, advice: string) {
    this.#ahead = new TextDecoder(label, { fatal: true });
    this.#behind = new TextDecoder(label, { fatal: true });
    this.problem = `is not ${this.#ahead.encoding.toUpperCase()}; ${advice}`;
  }

  /** If the chunk is not valid, `text` ends before the first wrong byte. */
  decode(chunk: Uint8Array): { readonly text: string; readonly isValid: boolean } {
    try {
      this.#ahead.decode(chunk, stream);
    } catch {
      return { text: this.#validStart(chunk), isValid: false };
    }
    return { text: this.#behind.decode(chunk, stream), isValid: true };
  }

  /** Returns false if the input ends within a character. */
  end(): boolean {
    try {
      this.#behind.decode();
      return true;
    } catch {
      return false;
    }
  }

  #validStart(chunk: Uint8Array): string {
    let text = "";
    try {
      for (const byte of chunk) text += this.#behind.decode(Uint8Array.of(byte), stream);
    } catch {
      // This is the wrong byte.
    }
    return text;
  }
}
