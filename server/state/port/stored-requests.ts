/**
 * The stored requests of `server/state/keys/once.ts`, and the interface of their store.
 *
 * The records are in queues. All records of a queue have the same life, so they are added at its end and
 * deleted at its front. The queues share one table: each has its own range of numbers.
 */

const minuteMs = 60_000;

/** Time for which a repeated request gets its result. */
export const requestKeptMs: number = 24 * 60 * minuteMs;
/** Time after which a key can be used again. */
export const requestKnownMs: number = 2 * requestKeptMs;
/** Time for which a key with a short life is kept at least. */
export const shortRequestKeptMs: number = 10 * minuteMs;

const queueNumbers = 2 ** 50;

export interface RequestQueue {
  /** The position in `requestQueues`. */
  readonly id: number;
  /** The numbers of its records are above this one, and below that of the next queue. */
  readonly base: number;
  /** A record is deleted after this time. */
  readonly lifeMs: number;
}

const queueOf = (id: number, lifeMs: number): RequestQueue => ({
  id,
  base: id * queueNumbers,
  lifeMs,
});

/** The queues for the requests of one life. A large result is stored apart from its key. */
export interface RequestLife {
  readonly keys: RequestQueue;
  readonly results: RequestQueue;
}

export const dayLife: RequestLife = {
  keys: queueOf(0, requestKnownMs),
  results: queueOf(1, requestKeptMs),
};
export const shortLife: RequestLife = {
  keys: queueOf(2, shortRequestKeptMs),
  results: queueOf(3, shortRequestKeptMs),
};

export const requestQueues: readonly RequestQueue[] = [dayLife, shortLife].flatMap(
  ({ keys, results }) => [keys, results],
);

/** A number of the queue that grows with the index. The indexes of shards exceed `queueNumbers`, but no log passes a multiple of it. */
export const numberAtIndex = ({ base }: RequestQueue, index: number): number =>
  base + (index % queueNumbers);

/** The id of the queue that has the record with this number. */
export const queueIdOf = (number: number): number => Math.floor(number / queueNumbers);

export interface RequestPosition {
  /** The records of a queue have consecutive numbers. A number is never used twice. */
  readonly number: number;
  /** Log time of the request's entry. */
  readonly timeMs: number;
  /** Sum of the bytes of this record and of earlier ones in its queue, including deleted ones. */
  readonly bytesEver: number;
}

export interface RequestRecord extends RequestPosition {
  /** Empty in the record of a large result. No request has an empty key. */
  readonly key: string;
  /** Hash of the request. It detects another request with an equal key. */
  readonly fingerprint: Uint8Array;
  /** The result, as `encodeResult` writes it, or the results of several entries (`server/state/keys/joined-results.ts`). */
  readonly answer: Uint8Array;
}

/** Both methods return null if the queue is empty. */
export interface RequestEnds {
  oldest(queue: RequestQueue): RequestPosition | null;
  newest(queue: RequestQueue): RequestPosition | null;
}

/** These limits change the replicated state, so they must be equal on all nodes. */
export interface ResultLimits {
  /** Maximum bytes of a result that is stored with its key. */
  readonly smallResultBytesMax: number;
  /** Maximum bytes in each queue of large results. */
  readonly requestsBytesMax: number;
}

export interface RequestReader extends RequestEnds {
  /** The newest request with this key. */
  find(key: string): RequestRecord | null;
  /** The record with this number. Null if it was deleted. */
  at(number: number): RequestRecord | null;
}

export interface RequestStore extends RequestReader {
  readonly limits: ResultLimits;
  /** `record` must have the next number of its queue or, if the queue is empty, any higher one. */
  add(record: RequestRecord): void;
  /** Replaces the newest record of a queue. `record` must have its number, its key and its time. */
  replaceNewest(record: RequestRecord): void;
  dropOldest(queue: RequestQueue): void;
}

/** Bytes that a record counts besides its key and its result. */
const requestOverheadBytes = 128;

export const requestBytes = ({ key, answer }: Pick<RequestRecord, "key" | "answer">): number =>
  // A key is ASCII.
  key.length + answer.byteLength + requestOverheadBytes;

/** The number of records in a queue. */
export function requestCount(requests: RequestEnds, queue: RequestQueue): number {
  const [oldest, newest] = [requests.oldest(queue), requests.newest(queue)];
  return oldest === null || newest === null ? 0 : newest.number - oldest.number + 1;
}

/** Log time at which the life of the next record ends. `Infinity` if there is no record. */
export function nextRequestEndMs(requests: RequestEnds): number {
  let endMs = Infinity;
  for (const each of requestQueues) {
    endMs = Math.min(endMs, (requests.oldest(each)?.timeMs ?? Infinity) + each.lifeMs);
  }
  return endMs;
}

/** In the database, a record takes about this many bytes more than `requestBytes`, and its key is in two indexes. */
export const indexedRequestBytes = 64;

/** About the bytes that the records of a life take in the database. */
export function storedBytes(requests: RequestEnds, { keys, results }: RequestLife): number {
  let bytes = requestCount(requests, keys) * indexedRequestBytes;
  for (const queue of [keys, results]) {
    const count = requestCount(requests, queue);
    const later =
      (requests.newest(queue)?.bytesEver ?? 0) - (requests.oldest(queue)?.bytesEver ?? 0);
    // The positions do not tell the bytes of the oldest record, so it counts as an average one.
    if (count > 0) bytes += count === 1 ? requestOverheadBytes : (later * count) / (count - 1);
  }
  return Math.round(bytes);
}

/** The space that idempotency keys and their results take. */
export interface RequestUse {
  readonly count: number;
  /** An estimate. */
  readonly bytes: number;
  /** The time until the life of the first key ends, and until that of the last one does. */
  readonly firstFreeMs: number;
  readonly allFreeMs: number;
}

/** Null if no key is stored. `timeMs` is the log time. */
export function requestUse(requests: RequestEnds, timeMs: number): RequestUse | null {
  const count = requestCount(requests, dayLife.keys) + requestCount(requests, shortLife.keys);
  if (count === 0) return null;
  const ends = requestQueues.map(
    (each) => (requests.newest(each)?.timeMs ?? -Infinity) + each.lifeMs,
  );
  const until = (endMs: number): number => Math.max(0, Math.ceil(endMs - timeMs));
  return {
    count,
    bytes: storedBytes(requests, dayLife) + storedBytes(requests, shortLife),
    firstFreeMs: until(nextRequestEndMs(requests)),
    allFreeMs: until(Math.max(...ends)),
  };
}
