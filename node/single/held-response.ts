/** A response of a node without a port. No socket keeps the process alive while the program waits for it. */

import { keepingAlive } from "../process/real-time.ts";

/** Keeps the process alive until the response begins, and during each read of its body. */
export async function heldResponse(pending: Promise<Response>): Promise<Response> {
  const response = await keepingAlive(pending);
  if (response.body === null) return response;
  const reader = response.body.getReader();
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const read = await keepingAlive(reader.read());
        if (read.done) controller.close();
        else controller.enqueue(read.value);
      },
      cancel: (reason) => reader.cancel(reason),
    },
    // A stream that reads ahead would keep the process alive without a reader.
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}
