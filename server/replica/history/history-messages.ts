/**
 * The messages with which replicas copy their history. Each is the body of an `ask`: a line of JSON, and for a `part` its
 * bytes.
 */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { Network } from "../../ports.ts";
import { decodeJson } from "../../base/json.ts";
import { asNotice } from "../../protocol/envelope.ts";
import { nodeIdShape, shaped } from "../../protocol/peer-json.ts";
import { index, type NodeId } from "../../raft/entry.ts";

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const revision = v.pipe(count, v.transform(index));
const place = { offerId: count, segment: count, offset: count };

const offerShape = v.object({
  id: count,
  floor: revision,
  segments: v.array(v.object({ after: revision, bytes: count, wallMs: v.number() })),
});

const messageShape = v.variant("kind", [
  /** Asks for the generation that has the revision. `round` is the id of the inquiry. */
  v.object({ kind: v.literal("want"), round: count, through: revision }),
  /** Answers `want`. The offer is null if the history does not reach back that far. */
  v.object({ kind: v.literal("offer"), round: count, offer: v.nullable(offerShape) }),
  v.object({ kind: v.literal("read"), ...place }),
  /** Answers `read`. It has no bytes if the offer has ended. */
  v.object({ kind: v.literal("part"), ...place }),
  /** Asks how far back the history reaches. */
  v.object({ kind: v.literal("askFloor"), id: count }),
  v.object({ kind: v.literal("floor"), id: count, floor: count }),
  /** The sender copies history. `onlySource` is the only member that has offered the current generation. */
  v.object({ kind: v.literal("copying"), onlySource: v.nullable(nodeIdShape) }),
  /** The sender no longer copies history. */
  v.object({ kind: v.literal("idle") }),
]);

export type HistoryMessage = v.InferOutput<typeof messageShape>;
export type HistoryOffer = v.InferOutput<typeof offerShape>;
export type HistoryMessageOf<Kind> = Extract<HistoryMessage, { kind: Kind }>;

const start = Buffer.from("history ");
const lineEnd = 0x0a;

/** Returns false if the message was dropped. */
export function sendHistoryMessage(
  network: Pick<Network, "send" | "flush">,
  to: NodeId,
  { data, ...message }: HistoryMessage & { readonly data?: Uint8Array },
): boolean {
  const line = Buffer.from(`${JSON.stringify(message)}\n`);
  const body = Buffer.concat(data === undefined ? [start, line] : [start, line, data]);
  const isSent = network.send(to, asNotice(body));
  network.flush();
  return isSent;
}

export const isHistoryMessage = (body: Uint8Array): boolean =>
  start.equals(body.subarray(0, start.length));

export interface HistoryBody {
  readonly message: HistoryMessage;
  readonly data: Uint8Array;
}

/** Reads a body for which `isHistoryMessage` holds. Null if it is invalid. */
export function readHistoryMessage(body: Uint8Array): HistoryBody | null {
  const end = body.indexOf(lineEnd);
  const message =
    end < 0 ? null : shaped(messageShape, decodeJson(body.subarray(start.length, end)));
  return message && { message, data: body.subarray(end + 1) };
}
