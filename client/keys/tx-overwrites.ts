/**
 * Notices two parts of one function that change a key from the same old value, so that the second write would undo the first.
 * Parallel parts do that, and so does a transfer from an account to itself. The order of the calls shows most such cases:
 *
 *   get, get, put, put             rejected: each put may stem from its own read
 *   get, get, put, get, put, put   rejected for the same reason. A pool of workers ends with two puts
 *   get, incr, put                 rejected: the put cannot know the sum
 *   get, put, get, put             the second read has seen the first put
 *   get, put, put                  one part has corrected its own put
 *
 * The order `get, get, put, get, put` is healthy only if the last put stems from the last read. So each read enters the
 * asynchronous context of its caller, and a put *follows* the newest read of its key in its context:
 *
 * 1. A put is rejected if another part has written the key since that read, unless a helper of its own part has read it again.
 * 2. The context lacks the reads that a helper makes after an `await`, and a browser has no context. If such reads were in flight
 *    together, a put may stem from each of them.
 *
 * A part that awaits something before it reads has the context of a helper. So if it only reads, it can hide a race of two others.
 *
 * Only calls are visible. Parts that share one cached read look like `get, put, put`, and a put from an older value looks like a
 * put from the newest read. A put marks no context, because the caller of a helper that puts would then look like a parallel part.
 *
 * A delete counts as a put, except after another delete.
 */

import { contextVariable } from "../values/call-context.ts";
import { KvError } from "../values/error.ts";
import { isSelected } from "../values/selection.ts";
import type { AnyOperation } from "./transaction.ts";

/** A call of `get` or `list`. The times count the events of its run. */
export interface Read {
  readonly run: symbol;
  /** The newest read in the context of the call. */
  readonly outer: Read | undefined;
  readonly beganAt: number;
  /** Infinity while the read is in flight. */
  endedAt: number;
}

interface ReadsOfKey {
  /** For each read: the number of the run's writes of the key that it has seen. */
  readonly seenWrites: Map<Read, number>;
  /** The reads that were in flight together with the read before them. */
  readonly parallel: Read[];
  /** The read that has seen the most writes. */
  newest: Read;
  /** Whether two parts may have started from the same value. It stays set, because one of them may put at any later time. */
  isShared: boolean;
}

const newestRead = contextVariable<Read>();

export class TxOverwrites {
  readonly #run = Symbol();
  readonly #reads = new Map<string, ReadsOfKey>();
  /** The newest read in the context of each put or delete. */
  readonly #contexts = new Map<AnyOperation, Read | undefined>();
  readonly #countOfReadsPast: (key: string) => number;
  #time = 0;

  /** A read past `tx` sees no write of the run. */
  constructor(countOfReadsPast: (key: string) => number) {
    this.#countOfReadsPast = countOfReadsPast;
  }

  /** Keeps the reads of `act` out of the context of its caller. */
  during<R>(act: () => R): R {
    return newestRead.run({ run: this.#run, outer: undefined, beganAt: 0, endedAt: 0 }, act);
  }

  /** Call it before the first `await` of a read, or the read does not reach the context of its caller. */
  beginRead(): Read {
    const read = { run: this.#run, outer: this.#context, beganAt: ++this.#time, endedAt: Infinity };
    newestRead.enter(read);
    return read;
  }

  endRead(read: Read): void {
    read.endedAt = ++this.#time;
  }

  get #context(): Read | undefined {
    const read = newestRead.getStore();
    return read?.run === this.#run ? read : undefined;
  }

  hasRead(key: string): boolean {
    return this.#reads.has(key);
  }

  /** `seen` are the writes of the run that the read shows. */
  noteRead(read: Read, key: string, seen: readonly AnyOperation[]): void {
    const count = seen.filter((each) => changes(each, key)).length;
    let reads = this.#reads.get(key);
    if (reads === undefined) {
      reads = { seenWrites: new Map(), parallel: [], newest: read, isShared: false };
      this.#reads.set(key, reads);
    } else {
      const countBefore = reads.seenWrites.get(reads.newest) ?? 0;
      if (reads.newest.endedAt > read.beganAt) reads.parallel.push(read);
      if (count <= countBefore) reads.isShared = true;
      if (count >= countBefore) reads.newest = read;
    }
    reads.seenWrites.set(read, count);
  }

  /** Call it for a read past `tx` of a key that the run has read or written through `tx`. */
  noteSecondRead(key: string): void {
    const read = { run: this.#run, outer: undefined, beganAt: ++this.#time, endedAt: this.#time };
    this.noteRead(read, key, []);
    (this.#reads.get(key) as ReadsOfKey).isShared = true;
  }

  /** Checks the write at the position `at`. Throws `bad_request`. */
  check(writes: readonly AnyOperation[], at: number): void {
    const write = writes[at];
    if (write?.op !== "put" && write?.op !== "delete") return;
    const { op, key } = write;
    const [reads, countPast] = [this.#reads.get(key), this.#countOfReadsPast(key)];
    this.#contexts.set(write, this.#context);
    if (reads === undefined && countPast === 0) return;
    if (reads?.newest.endedAt === Infinity) reads.isShared = true;
    const isShared = reads?.isShared === true || countPast > 1;
    const earlier = writes.slice(0, at).filter((each) => changes(each, key));
    if (earlier.length === 0) return;
    const undone = (reads ? this.#unseen(reads, earlier) : earlier).find((each) => {
      if (isDeletion(each)) return op === "put" && isShared;
      return each.op !== "put" || isShared;
    });
    if (undone === undefined) return;
    const detail = `this \`${op}\` of ${JSON.stringify(key)} would undo an earlier \`${undone.op}\`, because it may stem from a read before that write; put the key once, with its final value, or read it again before each put: await \`tx.get\` in the function that puts, not in a helper or a cache, and run no parts in parallel`;
    throw new KvError("bad_request", detail, { field: "key", key, outcome: "not_applied" });
  }

  /** The `earlier` writes of a key that the present call may not have seen. */
  #unseen({ seenWrites, parallel, newest }: ReadsOfKey, earlier: AnyOperation[]): AnyOperation[] {
    const since = (read: Read | undefined) => (read ? earlier.slice(seenWrites.get(read)) : []);
    const part = new Set<Read>();
    let followed = this.#context;
    for (; followed !== undefined; followed = followed.outer) {
      part.add(followed);
      if (seenWrites.has(followed)) break;
    }
    const isOwn = (context: Read | undefined) => isInPart(context, part, seenWrites);
    const ownRead = [...seenWrites.keys()].findLast((read) => isOwn(read.outer));
    return [
      ...since(newest),
      ...since(followed && (ownRead ?? followed)).filter(
        (write) => !isOwn(this.#contexts.get(write)),
      ),
      ...since(parallel.find(({ beganAt }) => beganAt > (followed?.endedAt ?? 0))),
    ];
  }
}

/**
 * Whether the code in `context` has awaited one of the reads of `part`, and has not read the key since. A parallel part also
 * inherits the reads of the parts that were started before it, but it does not wait for them.
 */
function isInPart(
  context: Read | undefined,
  part: ReadonlySet<Read>,
  readsOfKey: ReadonlyMap<Read, unknown>,
): boolean {
  let nextBeganAt = Infinity;
  for (let read = context; read !== undefined; read = read.outer) {
    if (part.has(read)) return read.endedAt < nextBeganAt;
    if (readsOfKey.has(read)) return false;
    nextBeganAt = read.beganAt;
  }
  return false;
}

const isWriteOfKeys = ({ op }: AnyOperation): boolean =>
  op !== "get" && op !== "range" && op !== "touch" && op !== "addJob";

export const isDeletion = ({ op }: AnyOperation): boolean =>
  op === "delete" || op === "deleteRange";

export function changes(operation: AnyOperation, key: string): boolean {
  if (operation.op === "deleteRange") return isSelected(key, operation);
  return isWriteOfKeys(operation) && "key" in operation && operation.key === key;
}

/** It may be true for the deletion of a range that has no key with the prefix. */
export function changesUnder(operation: AnyOperation, prefix: string): boolean {
  if (operation.op !== "deleteRange")
    return isWriteOfKeys(operation) && "key" in operation && operation.key.startsWith(prefix);
  const deleted = operation.prefix ?? "";
  return prefix.startsWith(deleted) || deleted.startsWith(prefix);
}
