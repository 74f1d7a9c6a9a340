/**
 * Leases, and the queues of locks and elections, are stored as rows. Their keys begin with NUL, which is
 * not allowed in the keys of users. So users cannot read, list or watch these rows by accident.
 *
 * | key | value | deadline or lease |
 * |---|---|---|
 * | `\0lease/ID` | time to live in milliseconds | the deadline of the lease |
 * | `\0queue/NAME\0TOKEN` | value of the place | the lease that the place is attached to |
 *
 * A lease's id is the revision that granted it, and a place's token is the revision that created it. So
 * tokens only grow, and the first row of a queue is its oldest place. The client with that place holds the
 * lock, or is the leader.
 */

import type { Index } from "../../raft/entry.ts";
import { prefixRange } from "../commands/key-range.ts";
import type { RowReader } from "./rows.ts";

/** Name of a queue: `lock/NAME` or `election/NAME`. */
export type Queue = string;

/** While this row exists, no date passes. A restore for inspection writes it. */
export const heldDatesKey = "\0dates/held";

export const leasePrefix = "\0lease/";
/** Hex digits of a token, enough for 2^53. With a fixed length the keys are in the order of the tokens. */
const tokenDigits = 14;

export const isHidden = (key: string): boolean => key.charCodeAt(0) === 0;

export const leaseKey = (lease: number | string): string => leasePrefix + lease;

/** The id of the lease with this key. Null for all other keys. */
export const leaseOfKey = (key: string): number | null =>
  key.startsWith(leasePrefix) ? Number(key.slice(leasePrefix.length)) : null;

export const queuePrefix = (queue: Queue): string => `\0queue/${queue}\0`;

/** The name in a `queuePrefix`, without the kind. */
export const queueNameOf = (prefix: string): string =>
  prefix.slice(prefix.indexOf("/", prefix.indexOf("/") + 1) + 1, -1);

/** The queue of a `placeKey` or a `queuePrefix`. Null for all other keys. */
export function queueOfPlace(key: string): Queue | null {
  const [, name = "", token] = key.split("\0");
  return token !== undefined && name.startsWith("queue/") ? name.slice("queue/".length) : null;
}

export const placeKey = (queue: Queue, token: number): string =>
  queuePrefix(queue) + token.toString(16).padStart(tokenDigits, "0");

export const tokenOfPlace = (key: string): Index =>
  Number.parseInt(key.slice(-tokenDigits), 16) as Index;

/** The key of the first place. Null if the queue is empty. */
export function firstPlace(reader: RowReader, queue: Queue): string | null {
  const range = prefixRange(queuePrefix(queue));
  for (const { key } of reader.scan(range, { reverse: false, keysOnly: true })) return key;
  return null;
}

/** The token of the first place. 0 if the queue is empty. */
export function holderToken(reader: RowReader, queue: Queue): number {
  const first = firstPlace(reader, queue);
  return first === null ? 0 : tokenOfPlace(first);
}
