/**
 * The idempotency keys that the client makes for its own retries. The nodes keep a key for a day, unless it states a
 * short life by its prefix. Most calls end within seconds, so their keys state it, and cost the nodes little.
 */

/** The nodes keep a key with this prefix for 10 minutes. */
const shortLifePrefix = "kv-10m-";
/** A call gets a key with a short life if its time limit is at most this. */
const shortCallMsMax = 5 * 60_000;
/** A key with a short life is sent for at most this time. The rest of its life is for the request to arrive. */
const shortSendingMsMax = 6 * 60_000;
/** The maximum time for which a key of a day is sent. */
export const daySendingMsMax: number = 23 * 60 * 60_000;

/** The nodes keep a key with this end in time order under a token too (`server/api/access/key-scope.ts`). */
const timedSuffix = "~kvt";

const keyBytes = 12;
/** Random bytes for the next keys, because one call for many bytes is much faster than many calls. */
const randomBytes = new Uint8Array(64 * keyBytes);
let randomAt = randomBytes.length;
const hexTexts = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/**
 * A key for a call that is repeated for at most `callMs`: the time in seconds, and 96 random bits. With the time in
 * front, new keys are neighbours in the index of a node, so that it writes few pages for them. `crypto.randomUUID` is
 * missing on pages that were loaded over plain HTTP.
 */
export function newIdempotencyKey(callMs: number): string {
  if (randomAt === randomBytes.length) {
    crypto.getRandomValues(randomBytes);
    randomAt = 0;
  }
  let key = ((Date.now() / 1_000) >>> 0).toString(16).padStart(8, "0");
  for (const end = randomAt + keyBytes; randomAt < end; randomAt++) {
    key += hexTexts[randomBytes[randomAt] ?? 0];
  }
  return (callMs <= shortCallMsMax ? shortLifePrefix : "") + key + timedSuffix;
}

/** The time for which a request with this key may be sent again. Later the nodes might execute it a second time. */
export function sendingMsOf(key: string | undefined): number {
  if (key === undefined) return Infinity;
  return key.startsWith(shortLifePrefix) ? shortSendingMsMax : daySendingMsMax;
}
