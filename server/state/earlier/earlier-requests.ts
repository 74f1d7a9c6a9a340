/** Stored requests (`../keys/once.ts`) before the features `joined-results` (1.0.0) and `lasting-requests` (0.3). */

import {
  addAfter,
  dropOutdated,
  emptyAt,
  exceeds,
  remember,
  requestsBytesMax,
  type NewRecord,
} from "../keys/once.ts";
import { dayLife, requestBytes, requestCount, type RequestStore } from "../port/stored-requests.ts";

/** Maximum number of stored requests before the feature `lasting-requests`. */
export const requestsMax = 250_000;
/** Maximum number of outdated records that a request deletes. */
const outdatedPerRequest = 64;

/** Each entry of a chain has a record of its own. */
export const rememberUnjoined: typeof remember = (requests, request, executed) =>
  remember(requests, request, { ...executed, before: null });

/** Stores each result with its key, all in one queue. Deletes the oldest keys early if there are too many, or too many bytes. */
export function rememberAsBefore(requests: RequestStore, request: NewRecord): void {
  const { keys } = dayLife;
  const newest = requests.newest(keys) ?? emptyAt(0);
  const roomBytes = requestsBytesMax - requestBytes(request);
  for (let countMax = outdatedPerRequest; ; requests.dropOldest(keys)) {
    countMax -= dropOutdated(requests, keys, { timeMs: request.timeMs, countMax });
    if (requestCount(requests, keys) < requestsMax && !exceeds(requests, keys, roomBytes)) break;
  }
  addAfter(requests, newest, request);
}
