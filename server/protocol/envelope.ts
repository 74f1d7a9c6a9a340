/**
 * `ask` and `answer` are envelopes for other messages. A node drops a body that it does not know, so a new message in an
 * envelope needs no feature. `server/replica/loop/enclosed-message.ts` lists the bodies.
 *
 *   envelope   request id   content
 *   `ask`      0            a notice, which gets no `answer`
 *   `ask`      above 0      a request
 *   `answer`   above 0      the response to that request
 *   `answer`   0            a pulse
 */

import type { Answer, Ask } from "./peer-message.ts";

export const noRequestId = 0;

const rangeSize = 2 ** 20;

/** Request ids count up from this number. It is random, so that no response from before a restart matches. */
export const drawRequestIds = (random: { fraction(): number }): number =>
  Math.floor(random.fraction() * 2 ** 31) * rangeSize;

/** Barriers use the upper half of the range of cluster requests. */
export const barrierIdsAfter = (clusterRequestIds: number): number =>
  clusterRequestIds + rangeSize / 2;

export function asRequest(requestId: number, body: Uint8Array): Ask {
  return { type: "ask", requestId, body };
}

export function asResponse(requestId: number, body: Uint8Array): Answer {
  return { type: "answer", requestId, body };
}

export const asNotice = (body: Uint8Array): Ask => asRequest(noRequestId, body);
