/** Keeps the exceptions of one connection from the runtime, which would end the process. */

import type { Buffer } from "node:buffer";
import type { SocketEvents } from "./socket.ts";

/** The events of an accepted connection. `failed` gets each exception, and must close the connection. */
export function guardedEvents(
  events: SocketEvents,
  failed: (error: unknown) => void,
): SocketEvents {
  const guarded =
    <T = void>(handle: (given: T) => void) =>
    (given: T): void => {
      try {
        handle(given);
      } catch (error) {
        failed(error);
      }
    };
  return {
    data: guarded((chunk: Buffer) => events.data(chunk)),
    drained: guarded(() => events.drained()),
    ended: guarded(() => events.ended()),
    closed: guarded(() => events.closed()),
  };
}
