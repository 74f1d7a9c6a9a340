/** Streams before the feature `release-3`: only the operation that creates a stream gives it settings. */

import type { StreamOperation } from "../../domains/streams/state/stream.ts";
import type { RowReader } from "../rows/rows.ts";
import { headKey } from "../../domains/streams/state/stream-rows.ts";

export function withoutLaterSettings(rows: RowReader, operation: StreamOperation): StreamOperation {
  const { key, action, idleMs, dateMs, keepMs } = operation;
  if (action === "create" || (idleMs ?? dateMs ?? keepMs) === null) return operation;
  if (rows.get(headKey(key)) === null) return operation;
  return { ...operation, idleMs: null, dateMs: null, keepMs: null };
}
