/** `kv import` reads files of any origin: each gives entries or a clear problem, however it is cut. */

import * as assert from "uvu/assert";
import { EntryReader } from "../../cmd/transfer/entry-reader.ts";
import { InputProblem, lineOf } from "../../cmd/transfer/entry.ts";
import { recordsOf } from "../../cmd/transfer/import.ts";
import { startBytes, TextSource } from "../../cmd/transfer/text-source.ts";
import { chunksOf } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const pieces = [
  "key,value\n",
  "key;value;note\r\n",
  "sep=;\r\n",
  "Title\n",
  "a,1\n",
  "a;1;\r\n",
  '"b ""q""\n",2\n',
  '"open',
  "\n",
  "\r",
  ",",
  ";",
  "\t",
  " ",
  '"',
  '{"key":"a","value":"1"}\n',
  '{"key":"b","valueBase64":"YQD/","contentType":null,"ttlMs":5}\n',
  '{"key":"c","value":{"n":1e400}}',
  '{"key":"k","value":"1","ttlMs":5,"kvExpiresAtMs":1000000000005}\n',
  '{"key":"l","value":"1","kvExpiresAtMs":9.9e11}\n',
  "key,value,kvExpiresAtMs\n",
  '{"key":"m","value":"1","kvExpiresAtMs":"2030-01-31 12:00:00+01"}\n',
  '{"__proto__":1}',
  '{"key":"d","flags":1,"value":"AP8="}\n',
  '{"Key":"e","Flags":0,"Value":null,"Session":"s"}\n',
  '{"header":{},"kvs":[{"key":"Zg==","value":"MQ==","lease":"7"}],"count":2}\n',
  '{"key":"g","value":"MQ","base64":true,"expiration":1000000060}\n',
  '{"key":"q/due/00000000000001-a","value":"{}","dueInMs":-6e4}\n',
  '{"h":{"value":"1"},"i":{"value":null}}',
  '{"items":[{"key":"j","value":1}]}',
  "\nSuccess!\n",
  ",key,value\n",
  'key\t"a\r\nb"\n',
  'a\t{"x":1}\n',
  "{",
  "[",
  "]",
  "}",
  "null",
  "ä",
  "😀",
  "\ufeff",
  "\0",
] as const;

/** Text after them is decoded in the pieces in which it comes. */
const longStarts: readonly string[] = [
  `{"key":"z","value":"${"x".repeat(startBytes)}"}\n`,
  `key,value\nz,${"x".repeat(startBytes)}\n`,
];

const names = { key: undefined, value: undefined, prefix: "" };

function drawFile(tape: Tape): Uint8Array {
  let text = "";
  for (let count = tape.below(20); count > 0; count--) text += tape.pick(pieces);
  const bytes = Buffer.from(text, tape.pick(["utf8", "utf8", "utf8", "utf16le", "latin1"]));
  if (tape.once(4) && bytes.length > 0) bytes[tape.below(bytes.length)] = tape.byte();
  return bytes;
}

async function* streamOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

/** The lines of an export with what was understood, and the problem at the end. */
async function read(chunks: readonly Uint8Array[], fromLine = 1): Promise<string[]> {
  const found: string[] = [];
  const wallMs = (): number => 1e12;
  const reader = new EntryReader({ names, wallMs });
  const columns = undefined;
  const options = { names, format: undefined, separator: undefined, columns, fromLine };
  try {
    const source = new TextSource(streamOf(chunks), undefined);
    for await (const record of recordsOf(source, {
      ...options,
      wallMs,
      note: () => {},
      noteUndecoded: () => {},
    })) {
      const put = reader.read(record);
      if (put === null) continue;
      assert.ok(put.key.length > 0 && !put.key.includes("\0"));
      found.push(lineOf(put));
    }
  } catch (error) {
    if (!(error instanceof InputProblem)) throw error;
    const { line, message } = error;
    assert.ok(message.length > 5 && message.length < 500, message);
    assert.ok(line === null || line >= 1);
    found.push(`problem in ${line}: ${message}`);
  }
  return found;
}

export async function checkImport(tape: Tape): Promise<void> {
  const start = tape.once(2) ? [Buffer.from(tape.pick(longStarts))] : [];
  const bytes = drawFile(tape);
  const whole = await read([Buffer.concat([...start, bytes])]);
  const cut = await read([...start, ...chunksOf(bytes, tape)]);
  assert.equal(cut, whole, "the cuts change nothing");
  const entries = whole.filter((line) => !line.startsWith("problem"));
  assert.equal(await read([Buffer.from(entries.join(""))]), entries, "an export reads back");
}
