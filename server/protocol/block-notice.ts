/**
 * A *notice* tells the other nodes that the program around a node blocks its thread. The watchdog thread sends it, in the place of
 * the identity in a handshake (`node/watchdog/`). Notices only delay or fail calls and jobs, so a lost notice damages no data.
 */

import * as v from "valibot";
import { nodeIdShape, shaped } from "./peer-json.ts";

const milliseconds = v.pipe(v.number(), v.finite(), v.minValue(0));

const endedRun = v.object({
  /** Such as `cart.pay`. */
  method: v.string(),
  /** Such as `cart.pay of "cart/7"`. */
  label: v.string(),
  /** Names the call on every node. Null if no other node can get the call. */
  call: v.nullable(v.string()),
  timeoutMs: milliseconds,
  /** The labels of the last runs of this method that have returned. */
  served: v.optional(v.array(v.string())),
  /** The time since the end. Present if the notice repeats an end for a node that has connected, and says nothing about a block. */
  ageMs: v.optional(milliseconds),
});

const blockNotice = v.object({
  from: nodeIdShape,
  clusterId: v.string(),
  /** The time since the block has begun. */
  blockedMs: milliseconds,
  /** The label of the method or job that blocks the node. Empty if the block is over. */
  labels: v.array(v.string()),
  /** `known`: the only label is the cause. Otherwise any running job may be the cause, and `unlisted` means that some lack a label. */
  cause: v.picklist(["known", "listed", "unlisted"]),
  /** Present if a method is the cause. `isPending`: it runs as an alarm or a message. */
  run: v.optional(v.object({ method: v.string(), isPending: v.boolean() })),
  /** Present if the block is over because its method was ended. */
  ended: v.optional(endedRun),
});

export type EndedRun = v.InferOutput<typeof endedRun>;
export type BlockNotice = v.InferOutput<typeof blockNotice>;

/** Null if `value` is not a notice. Unknown fields are dropped. */
export const readBlockNotice = (value: unknown): BlockNotice | null => shaped(blockNotice, value);

/** The first notice is sent after this time, so it arrives before the other nodes elect a leader. It is repeated at the same interval. */
export const noticeMs = 400;
/** A block is logged after this time. */
export const loggedBlockMs = 1_000;
/** The labels of a notice have at most this size, so that it fits into a handshake. */
export const labelsBytesMax: number = 32 << 10;
