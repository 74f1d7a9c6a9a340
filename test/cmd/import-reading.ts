/** Reads a file as `kv import` does, without a cluster. */

import "../../server/app/domains.ts";
import { EntryReader } from "../../cmd/transfer/entry-reader.ts";
import { InputProblem, type Exported } from "../../cmd/transfer/entry.ts";
import { recordsOf, type RecordOptions } from "../../cmd/transfer/import.ts";
import { startBytes, TextSource } from "../../cmd/transfer/text-source.ts";

/** The wall clock of the import. */
export const importWallMs = 1_800_000_000_000;

interface Given extends Partial<RecordOptions> {
  readonly encoding?: string;
  readonly key?: string;
  readonly value?: string;
  readonly prefix?: string;
  readonly holdsDates?: boolean;
  readonly ttlColumn?: string;
  readonly leased?: "keep" | "skip";
}

interface Read {
  readonly puts: Exported[];
  readonly notes: string[];
}

/** The first bytes are decoded together in any case. */
async function* cut(bytes: Uint8Array, chunkBytes: number): AsyncGenerator<Uint8Array> {
  yield bytes.subarray(0, startBytes);
  for (let at = startBytes; at < bytes.length; at += chunkBytes)
    yield bytes.subarray(at, at + chunkBytes);
}

export async function readImport(
  input: string | Uint8Array,
  given: Given = {},
  chunkBytes = 7 + (input.length >> 8),
): Promise<Read> {
  const notes: string[] = [];
  const names = { key: given.key, value: given.value, prefix: given.prefix ?? "" };
  const note = (text: string): void => void notes.push(text);
  const none = { format: undefined, separator: undefined, columns: undefined, fromLine: 1 };
  const source = new TextSource(cut(Buffer.from(input), chunkBytes), given.encoding);
  const wallMs = (): number => importWallMs;
  const reader = new EntryReader({ ...given, names, wallMs });
  const puts: Exported[] = [];
  for await (const record of recordsOf(source, {
    ...none,
    names,
    note,
    noteUndecoded: note,
    wallMs,
    ...given,
  })) {
    const put = reader.read(record);
    if (put !== null) puts.push(put);
  }
  return { puts, notes: [...notes, ...reader.notes()] };
}

export async function importedPairs(
  input: string | Uint8Array,
  given: Given = {},
): Promise<string> {
  const { puts } = await readImport(input, given);
  return puts.map(({ key, value }) => `${key}=${Buffer.from(value).toString()}`).join(" ");
}

export async function importProblem(
  input: string | Uint8Array,
  given: Given = {},
  chunkBytes?: number,
): Promise<string> {
  try {
    await readImport(input, given, chunkBytes);
  } catch (error) {
    if (error instanceof InputProblem) return `${error.line ?? ""} ${error.message}`;
    throw error;
  }
  throw new Error("it was accepted");
}
