/**
 * Each node has a history of its own. A node that started later, or has less space, has less of it. So a read of the past goes
 * on to the next node, and fails only if no node can answer it.
 *
 * A node of an older version rejects the parameter `revision`. It never answers with the current data.
 */

import { KvError } from "../values/error.ts";
import type { Call } from "./call.ts";

const pastPath = /^\/v1\/(?:history\?|kv\b[^?]*\?(?:.*&)?revision=)/;

const olderNode =
  "the nodes that answered have an older version of kv, which keeps no history; upgrade them";

/** The error of a node whose history lacks what the call reads. Null if another node would have the same error. */
export function historyGapIn(error: KvError, { path, write }: Call): KvError | null {
  if (write || !pastPath.test(path)) return null;
  const { code, field, message, status } = error;
  if (code === "compacted") return error;
  const isOlder =
    (field === "revision" && message.startsWith("there is no parameter")) ||
    (code === "not_found" && path.startsWith("/v1/history"));
  return isOlder ? new KvError("not_implemented", olderNode, { status, field: "revision" }) : null;
}

/** The error of the node whose history reaches further back. */
export function withMoreHistory(error: KvError, other: KvError | null): KvError {
  if (other === null || other.code === "not_implemented") return error;
  const from = ({ oldestRevision = Infinity }: KvError): number => oldestRevision;
  return from(error) < from(other) ? error : other;
}
