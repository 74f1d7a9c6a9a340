/** A response of a node without a port. No socket keeps the process alive while the program waits for it. */

import { withObservedBody } from "../http/observed-body.ts";
import { keepingAlive } from "../process/real-time.ts";

/** Keeps the process alive until the response begins, and during each read of its body. */
export async function heldResponse(pending: Promise<Response>): Promise<Response> {
  return withObservedBody(await keepingAlive(pending), { duringRead: keepingAlive });
}
