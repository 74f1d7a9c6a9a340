/** Ends a stream with the access that began it. */

/**
 * Passes `source` on until `ended` aborts, and then fails with its reason. It reads only what its own reader asks for. A
 * `TransformStream` would read a chunk ahead, which the budget of responses does not count.
 */
export function streamUntil(
  source: ReadableStream<Uint8Array>,
  ended: AbortSignal,
): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  // Node.js warns of many listeners on one signal.
  const own = AbortSignal.any([ended]);
  const over = new AbortController();
  return new ReadableStream<Uint8Array>(
    {
      start(controller) {
        const fail = (reason: unknown): void => {
          if (over.signal.aborted) return;
          over.abort();
          controller.error(reason);
          // A source that has failed rejects the cancellation.
          reader.cancel(reason).catch(() => {});
        };
        // The reader learns of a failure at once, also while it does not read.
        reader.closed.catch(fail);
        own.addEventListener("abort", () => fail(own.reason), { signal: over.signal });
        if (own.aborted) fail(own.reason);
      },
      async pull(controller) {
        const next = await reader.read();
        if (over.signal.aborted) return;
        if (!next.done) return controller.enqueue(next.value);
        over.abort();
        controller.close();
      },
      cancel(reason) {
        over.abort();
        return reader.cancel(reason);
      },
    },
    { highWaterMark: 0 },
  );
}
