/** Answers to the client: whole, broken, and in pieces of any size. */

import * as assert from "uvu/assert";
import { Entry, KvError } from "../../client/client.ts";
import { calledIn, entriesIn, writtenIn } from "../../client/keys/batch.ts";
import { again } from "../../client/keys/call-queue.ts";
import { AnswerReader, SocketAnswer } from "../../client/sockets/answer.ts";
import { chunksOf, mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const fields = [
  "X-KV-Revision: 7",
  "Content-Type: text/plain",
  "Connection: keep-alive",
  "x-empty:",
  "X-Latin: \u00e9",
] as const;

/** What can stand in a broken answer. */
const donor = bytesOf(
  "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6\r\nTransfer-Encoding: chunked\r\n" +
    "Transfer-Encoding: gzip, chunked\r\nConnection: close\r\n folded\r\n\r\nffffffff\r\n0\r\n\r\n-1\r\n",
);

function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

interface Framed {
  readonly head: string;
  readonly body: string;
}

function framed(body: string, tape: Tape): Framed {
  const form = tape.below(3);
  if (form === 0) return { head: `Content-Length: ${body.length}\r\n`, body };
  if (form === 1) return { head: "", body };
  let chunks = "";
  for (let at = 0; at < body.length;) {
    const size = Math.min(body.length - at, 1 + tape.below(40));
    const extension = tape.once(4) ? ";a=b" : "";
    chunks += `${size.toString(16)}${extension}\r\n${body.slice(at, at + size)}\r\n`;
    at += size;
  }
  return { head: "transfer-encoding: Chunked\r\n", body: `${chunks}0\r\n\r\n` };
}

interface Reading {
  readonly status: number;
  readonly fields: readonly (readonly [string, string])[];
  readonly body: string;
  readonly isReusable: boolean;
}

/** What a client makes of these bytes and the end of the connection. */
function read(chunks: readonly Uint8Array[]): Reading | string {
  const reader = new AnswerReader();
  try {
    let answer = null;
    for (const [at, chunk] of chunks.entries()) {
      answer = reader.read(chunk);
      // The connection closes itself if more comes than was asked for.
      if (answer !== null) {
        if (at < chunks.length - 1) reader.isReusable = false;
        break;
      }
    }
    answer ??= reader.end();
    if (answer === null) return "incomplete";
    return {
      status: answer.status,
      fields: [...answer.headers.entries()],
      body: String.fromCharCode(...answer.bytes),
      isReusable: reader.isReusable,
    };
  } catch (error) {
    assert.instance(error, Error);
    return "broken";
  }
}

export function checkAnswer(tape: Tape): void {
  const status = tape.pick([200, 201, 404, 429, 503]);
  const body = String.fromCharCode(...tape.bytes(tape.below(200)));
  const own = fields.filter(() => tape.once(2)).map((field) => `${field}\r\n`);
  const form = framed(body, tape);
  const interim = tape.once(4) ? "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" : "";
  const text = `${interim}HTTP/1.1 ${status} Text\r\n${own.join("")}${form.head}\r\n${form.body}`;
  const whole = bytesOf(text);
  const answer = read(chunksOf(whole, tape));
  if (typeof answer === "string") throw new Error(`${answer}: ${JSON.stringify(text)}`);
  assert.is(answer.status, status);
  assert.is(answer.body, body);
  assert.is(answer.isReusable, form.head !== "");
  const broken = mutate(whole, tape, donor);
  // The place of the cuts changes nothing.
  assert.equal(read(chunksOf(broken, tape)), read([broken]));
}

/** What can stand in the line of a broken answer to a batch. */
const items = bytesOf('[[1],[7,1],[7,0,5],[7,0,-1],[7,0,1e99],[7,0,0.5],[[]],null,0,"x",{}]\n\n');

/** Broken answers to a batch of reads and a batch of writes. */
export function checkBatchAnswer(tape: Tape): void {
  const keys = ["a", "b", "c"].slice(0, 1 + tape.below(3));
  const values = keys.map(() => tape.bytes(tape.below(8)));
  const line = JSON.stringify(values.map((value) => [7, 0, value.length]));
  const whole = new Uint8Array(Buffer.concat([bytesOf(`${line}\n`), ...values]));
  const found = entriesIn(new SocketAnswer(200, [], whole), keys);
  assert.equal(
    found.map((entry) => entry instanceof Entry && [...entry.value]),
    values.map((value) => [...value]),
  );
  const broken = new SocketAnswer(200, [], mutate(whole, tape, items));
  for (const parse of [
    () => entriesIn(broken, keys).filter((entry) => entry !== undefined && entry !== again),
    () => writtenIn(broken, keys.length),
    () =>
      calledIn(
        broken,
        keys.map((key) => ({
          op: tape.pick(["put", "incr", "txn"] as const),
          key,
          value: "",
          json: "",
        })),
      ).filter(
        (result): result is { revision: number } =>
          typeof result === "object" && !KvError.is(result),
      ),
  ]) {
    try {
      for (const { revision } of parse())
        assert.ok(Number.isSafeInteger(revision) && revision >= 0);
    } catch (error) {
      if (!KvError.is(error, "protocol")) throw error;
    }
  }
}
