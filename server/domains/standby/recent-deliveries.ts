/**
 * Finds out whether objects have recently sent messages or jobs between shards. Only such a keyspace can be hurt if its shards
 * end at different instants: an inconsistent cut has a step of a delivery without an earlier one (`client/objects/cut.ts`).
 */

import { Buffer } from "node:buffer";
import { index, type LogEntry } from "../../raft/entry.ts";
import type { LogReader } from "../../raft/log-view.ts";

const readBytes = 1 << 20;
/** The end of the key of an outgoing call, or of a receipt. */
const deliveryKeyEnd = /\/(?:outgoing|receipt)\/[0-9a-f]{32}/;

const isStep = ({ kind, data }: LogEntry): boolean =>
  kind === "command" &&
  deliveryKeyEnd.test(Buffer.from(data.buffer, data.byteOffset, data.length).toString("latin1"));

/** Whether the entries that the log has kept name the key of a delivery. */
export function hasDeliveries(log: LogReader): boolean {
  for (let next = log.firstIndex; next <= log.lastIndex;) {
    const entries = log.entries(next, log.lastIndex, readBytes);
    if (entries.some(isStep)) return true;
    next = index(next + entries.length);
  }
  return false;
}
