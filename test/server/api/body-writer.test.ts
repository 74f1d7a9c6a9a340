/** The writer of a streamed answer. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { BodyWriter } from "../../../server/api/http/body-writer.ts";

test("waiting for a slow client leaves nothing on the source, which may live for months", async () => {
  let parts = 100;
  let reactions = 0;
  const closed = new Promise<void>(() => {});
  const then = closed.then.bind(closed);
  void Object.defineProperty(closed, "then", {
    value: (...given: Parameters<typeof then>) => (reactions++, then(...given)),
  });
  const read = () => Promise.resolve({ done: parts-- === 0, value: Uint8Array.of(1) });
  const body = { getReader: () => ({ read, closed }) } as unknown as ReadableStream<Uint8Array>;
  const target = { waitingBytes: 1, write: () => queueMicrotask(() => writer.drained()) };
  const writer: BodyWriter = new BodyWriter(target, body, "length");
  await writer.write(0, () => {});
  assert.is(reactions, 1);
});

test.run();
