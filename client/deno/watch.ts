/**
 * Watches keys of Deno KV, over as many connections as it takes. Each message of a node has all keys, so a new
 * connection needs no place from which to continue, and a slow reader needs only the newest message.
 */

import { joined } from "../values/bytes.ts";
import { isOutage, KvError } from "../values/error.ts";
import { afterQuietly, pause } from "../values/time.ts";
import type { DenoConnection } from "./connection.ts";
import { checkLimit } from "./limits.ts";
import { bytesIn } from "./message.ts";
import { storedEntryIn, type DenoEntry, type StoredEntry } from "./stored-value.ts";

/** The entry of each watched key, or undefined if the key is missing. */
type State = readonly (StoredEntry | undefined)[];

/** A node sends a sign of life every 5 s. */
const silenceMsMax = 15_000;
/** The average pause between two connections. */
const pauseMs = 200;

/**
 * The stream begins with the entries as they are. It waits while no node answers, ends when the database is closed, and
 * fails with any other error. With `isRaw`, it may report a state that equals the one before.
 */
export function watchDenoKeys(
  connection: DenoConnection,
  keys: readonly Uint8Array[],
  isRaw: boolean,
): ReadableStream<DenoEntry[]> {
  connection.checkOpen();
  checkLimit("watchedKeys", keys.length);
  for (const key of keys) checkLimit("readKey", key.length);
  const cancelled = new AbortController();
  const signal = AbortSignal.any([connection.closed, cancelled.signal]);
  let newest: State | null = null;
  let reported: State | null = null;

  const report = (stream: ReadableStreamDefaultController<DenoEntry[]>): void => {
    const state = newest;
    if (state === null || signal.aborted || (stream.desiredSize ?? 0) <= 0) return;
    newest = null;
    if (!isRaw && reported?.every((entry, at) => isSame(entry, state[at])) === true) return;
    reported = state;
    stream.enqueue(keys.map((key, at) => connection.values.entryOf(key, state[at])));
  };
  const follow = async (stream: ReadableStreamDefaultController<DenoEntry[]>): Promise<void> => {
    if (keys.length > 0) {
      for await (newest of statesOf(connection, keys, signal)) report(stream);
    }
    if (!cancelled.signal.aborted) stream.close();
  };
  return new ReadableStream({
    start(stream) {
      follow(stream).catch((error: unknown) => stream.error(error));
    },
    pull(stream) {
      try {
        report(stream);
      } catch (error) {
        cancelled.abort();
        throw error;
      }
    },
    cancel: () => cancelled.abort(),
  });
}

/** A cluster that has taken over the addresses may have another value with the same versionstamp. */
function isSame(one: StoredEntry | undefined, other: StoredEntry | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  if (one.versionstamp !== other.versionstamp || one.value.length !== other.value.length)
    return false;
  return one.value.every((byte, at) => byte === other.value[at]);
}

/** Ends when `signal` aborts. */
async function* statesOf(
  connection: DenoConnection,
  keys: readonly Uint8Array[],
  signal: AbortSignal,
): AsyncGenerator<State, void> {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    // The client probes the node until the signal of the connection aborts.
    const ended = new AbortController();
    try {
      const response = await connection.watch(
        keys,
        AbortSignal.any([signal, ended.signal]),
        isFirst,
      );
      for await (const message of messagesIn(response)) {
        yield bytesIn(message, 2).map((key) => bytesIn(key, 2).map(storedEntryIn)[0]);
      }
    } catch (error) {
      if (!signal.aborted && !isOutage(error)) throw error;
    } finally {
      ended.abort();
    }
    await pause(pauseMs * (0.5 + Math.random()), signal);
  }
}

/** Each message follows its length in 4 bytes, the lowest first. A length of 0 is a sign of life. */
async function* messagesIn(response: Response): AsyncGenerator<Uint8Array, void> {
  let rest = new Uint8Array();
  for await (const chunk of chunksIn(response)) {
    rest = joined([rest, chunk]);
    while (rest.length >= 4) {
      const end = 4 + new DataView(rest.buffer, rest.byteOffset).getUint32(0, true);
      if (end > messageBytesMax) throw new KvError("protocol", "the answer is no watch of a node");
      if (end > rest.length) break;
      if (end > 4) yield rest.subarray(4, end);
      rest = rest.subarray(end);
    }
  }
}

/** Ten keys with values of the maximum size need less. */
const messageBytesMax = 1 << 20;

/** Ends when the node is silent or the connection breaks. */
export async function* chunksIn(response: Response | null): AsyncGenerator<Uint8Array, void> {
  const reader = response?.body?.getReader();
  if (reader === undefined) return;
  const leave = (): Promise<void> => reader.cancel().catch(() => {});
  try {
    for (;;) {
      const cancel = afterQuietly(silenceMsMax, () => void leave());
      const part = await reader.read().catch(() => undefined);
      cancel();
      if (part?.value === undefined) return;
      yield part.value;
    }
  } finally {
    await leave();
  }
}
