/**
 * A *pulse* tells a peer the figures of a node. It travels as an `answer` to the request 0, which no node makes. Earlier
 * versions drop such a message.
 */

import * as v from "valibot";
import { decodeJson } from "../../base/json.ts";
import { asResponse, noRequestId } from "../../protocol/envelope.ts";
import { encodeJson, nodeIdShape, shaped } from "../../protocol/peer-json.ts";
import type { Answer, PeerMessage } from "../../protocol/peer-message.ts";

/** The time between two pulses during an alert, and without one. */
export const [alertPulseMs, calmPulseMs] = [250, 5_000];

const amount = v.pipe(v.number(), v.finite(), v.minValue(0));

const pulseShape = v.object({
  // See `VitalFigures`.
  pendingMs: amount,
  overtakenMs: amount,
  longestSyncMs: amount,
  longestLoopMs: amount,
  slowSyncMs: amount,
  usualSyncMs: v.nullable(amount),
  slowLoopMs: amount,
  usualLoopMs: v.nullable(amount),
  lacksRoom: v.boolean(),
  /** The peers from which the sender gets no pulses. */
  silent: v.array(nodeIdShape),
  /** Names a peer once for each of its recent pulses that was late or lost. */
  late: v.array(nodeIdShape),
  /** How much longer the alert of the sender lasts. */
  alertMs: amount,
  /** The time since the previous pulse of this alert. Null if there was none. */
  afterMs: v.nullable(amount),
  /** The wall clock of the sender (`wall-clocks.ts`). */
  wallMs: v.optional(v.pipe(v.number(), v.safeInteger())),
  /** The sender has no current reading of the receiver's clock, and asks for a pulse. */
  wantsPulse: v.optional(v.boolean()),
});

export type Pulse = v.InferOutput<typeof pulseShape>;

export const isPulse = (message: PeerMessage): message is Answer & { readonly requestId: 0 } =>
  message.type === "answer" && message.requestId === noRequestId;

export const pulseMessage = (pulse: Pulse): Answer => asResponse(noRequestId, encodeJson(pulse));

/** Null if the message is invalid. Unknown fields are dropped. */
export const pulseIn = ({ body }: Answer): Pulse | null => shaped(pulseShape, decodeJson(body));
