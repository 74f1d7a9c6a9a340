/**
 * A value in the queue of a Deno KV database. A job has it as the message `Enqueue` of KV Connect, as the client has sent
 * it:
 *
 *   1  payload              the value in the format of V8
 *   2  deadline_ms          used by the nodes
 *   3  keys_if_undelivered  keys that get the value if no handler returns
 *   4  backoff_schedule     pauses between the tries, in milliseconds
 *
 * Older clients put their pauses before the payload: the byte 1, their number, and 4 bytes for each.
 */

import type { DenoKey } from "./key-parts.ts";
import { fieldsIn, packedIn } from "./message.ts";

export interface EnqueueOptions {
  /** The time in milliseconds after which the value is delivered: at most 30 days. Default: 0. */
  readonly delay?: number;
  /** Keys that get the value if no handler has returned after all tries. */
  readonly keysIfUndelivered?: readonly DenoKey[];
  /** Pauses between the tries, in milliseconds: at most 5, each at most an hour. Default: 100 ms, 1, 5, 30 and 60 s. */
  readonly backoffSchedule?: readonly number[];
}

/** The limits of Deno, and its pauses. */
const [pausesMax, pauseMsMax, delayMsMax] = [5, 3_600_000, 30 * 86_400_000];
const pausesMsDefault = [100, 1_000, 5_000, 30_000, 60_000];

/** Throws a `TypeError` if the delay or a pause is outside its limits. */
export function scheduleOf(options?: EnqueueOptions): {
  readonly delayMs: number;
  readonly pausesMs: readonly number[];
} {
  const delay = options?.delay ?? 0;
  const backoffSchedule = options?.backoffSchedule ?? pausesMsDefault;
  if (!(Number.isFinite(delay) && delay >= 0 && delay <= delayMsMax)) {
    throw new TypeError(`\`delay\` is ${delay}; use 0 to ${delayMsMax} ms`);
  }
  if (backoffSchedule.length > pausesMax) {
    throw new TypeError(`Invalid backoffSchedule, max ${pausesMax} intervals allowed`);
  }
  const isPause = (ms: number): boolean => Number.isFinite(ms) && ms >= 0 && ms <= pauseMsMax;
  const wrong = backoffSchedule.findIndex((ms) => !isPause(ms));
  if (wrong === -1)
    return { delayMs: Math.floor(delay), pausesMs: backoffSchedule.map(Math.floor) };
  throw new TypeError(
    `Invalid backoffSchedule, interval at index ${wrong} is invalid; use 0 to ${pauseMsMax} ms`,
  );
}

export interface Enqueued {
  readonly payload: Uint8Array;
  readonly keysIfUndelivered: readonly Uint8Array[];
  readonly pausesMs: readonly number[];
}

/** The first byte of a payload with pauses. Values of V8 begin with 255. */
const pausesPrefix = 1;

/** Throws a `TypeError` if the bytes are not such a message. */
export function enqueuedIn(message: Uint8Array): Enqueued {
  let payload: Uint8Array = new Uint8Array();
  const keysIfUndelivered: Uint8Array[] = [];
  const pausesMs: number[] = [];
  for (const { number, value } of fieldsIn(message)) {
    const isBytes = typeof value !== "number";
    if (number === 1 && isBytes) payload = value;
    if (number === 3 && isBytes) keysIfUndelivered.push(value);
    if (number === 4) pausesMs.push(...(isBytes ? packedIn(value) : [value]));
  }
  if (payload[0] !== pausesPrefix) return { payload, keysIfUndelivered, pausesMs };
  const [, count = 0] = payload;
  const start = 2 + 4 * count;
  if (start > payload.length) throw new TypeError("the pauses of a queued value are incomplete");
  const view = new DataView(payload.buffer, payload.byteOffset + 2);
  const own = Array.from({ length: count }, (_, at) => view.getUint32(4 * at));
  return { payload: payload.slice(start), keysIfUndelivered, pausesMs: own };
}
