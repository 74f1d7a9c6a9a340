/** A stream that ends with its access reads nothing ahead. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { streamUntil } from "../../../../server/api/access/stream-until.ts";

test("the source is read only on demand, and is cancelled when the access ends", async () => {
  const seen = { pulls: 0, isCancelled: false };
  const source = new ReadableStream<Uint8Array>(
    {
      pull: (controller) => controller.enqueue(Uint8Array.of(++seen.pulls)),
      cancel: () => void (seen.isCancelled = true),
    },
    { highWaterMark: 0 },
  );
  const access = new AbortController();
  const reader = streamUntil(source, access.signal).getReader();
  assert.equal((await reader.read()).value, Uint8Array.of(1));
  await new Promise((resolve) => setImmediate(resolve));
  access.abort("ended");
  assert.is(await reader.read().catch((reason: unknown) => reason), "ended");
  assert.equal(seen, { pulls: 1, isCancelled: true });
});

test.run();
