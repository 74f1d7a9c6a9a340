/** What the client reads of Deno KV, damaged: a value, a key or a message is read, or rejected with one kind of error. */

import * as assert from "uvu/assert";
import { failedChecksIn } from "../../client/deno/atomic-write.ts";
import { enqueuedIn } from "../../client/deno/enqueued.ts";
import { partsOfDenoKey } from "../../client/deno/key-parts.ts";
import { messageOf } from "../../client/deno/message.ts";
import { storedEntryIn } from "../../client/deno/stored-value.ts";
import { decodeV8 } from "../../client/v8/reader.ts";
import { encodeV8 } from "../../client/v8/writer.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const value = {
  list: [1, new Array(2), "text", "€"],
  map: new Map<unknown, unknown>([[{}, new Set([5n])]]),
  bytes: new Uint8Array([1, 2, 3]),
  growing: new ArrayBuffer(2, { maxByteLength: 8 }),
  when: new Date(7),
  pattern: /a+/g,
  error: new RangeError("far", { cause: "near" }),
};
const key = Uint8Array.from([2, 97, 0, 255, 0, 1, 0, 0, 21, 7, 33, 192, 0, 0, 0, 0, 0, 0, 0, 39]);
const message = messageOf([
  { number: 1, value: Uint8Array.from([1, 1, 0, 0, 0, 5, 255, 15, 48]) },
  { number: 2, value: 1_766_567_890_123 },
  { number: 3, value: key },
  { number: 4, value: Uint8Array.from([100, 200, 1]) },
]);

const readers: readonly (readonly [Uint8Array, (bytes: Uint8Array) => unknown])[] = [
  [encodeV8(value), decodeV8],
  [key, partsOfDenoKey],
  [message, enqueuedIn],
  [message, failedChecksIn],
  [message, storedEntryIn],
];

export function checkDenoClient(tape: Tape): void {
  const [bytes, read] = tape.pick(readers);
  try {
    read(mutate(bytes, tape));
  } catch (error) {
    // A regular expression may be damaged too.
    assert.ok(error instanceof TypeError || error instanceof SyntaxError, String(error));
  }
}
