/** Describes the contents that fill the space of a shard, for a rejected write and for `kv keyspace show`. */

import type { RequestUse } from "../../state/port/stored-requests.ts";
import { byteSizeText } from "./byte-size.ts";
import { counted } from "./counted.ts";

/** `dataBytes` is the size that a quota counts. */
export function spaceUseText(dataBytes: number, requests: RequestUse | null): string {
  if (requests === null) return `keys and values take ${byteSizeText(dataBytes)}`;
  // The bytes of the requests are an estimate.
  const bytes = Math.min(dataBytes, requests.bytes);
  const keys = counted(requests.count, "idempotency key takes", "idempotency keys take");
  return (
    `keys and values take about ${byteSizeText(dataBytes - bytes)}, and ${keys} about ` +
    `${byteSizeText(bytes)}, which is ${freeAgainText(requests)}`
  );
}

export function freeAgainText({ firstFreeMs, allFreeMs }: RequestUse): string {
  const [first, last] = [timeText(firstFreeMs), timeText(allFreeMs)];
  return `free again in ${first === last ? last : `${first} to ${last}`}`;
}

/** Rounds up to minutes or hours. */
function timeText(ms: number): string {
  const minutes = Math.max(1, Math.ceil(ms / 60_000));
  return minutes <= 120 ? `${minutes} min` : `${Math.ceil(minutes / 60)} h`;
}
