/** Writes and reads the JSON that nodes send each other. A received value is unknown until it is checked. */

import * as v from "valibot";
import { isNodeId, type NodeId } from "../raft/entry.ts";

export const encodeJson = (value: unknown): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(value));

/** The value as `shape` describes it. Null if it has another shape. */
export function shaped<T>(shape: v.GenericSchema<unknown, T>, value: unknown): T | null {
  const { success, output } = v.safeParse(shape, value, { abortEarly: true });
  return success ? output : null;
}

export const nodeIdShape = v.custom<NodeId>(isNodeId);

export function objectOf(value: unknown): Record<string, unknown> | null {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return null;
  return value as Record<string, unknown>;
}
