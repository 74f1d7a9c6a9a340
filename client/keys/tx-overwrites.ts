/**
 * Notices two parts of one function that change a key from the same old value, so that the second write would undo the first.
 * Parallel parts do that, and so does a transfer from an account to itself. A run shows only the order of its calls:
 *
 *   get, get, put, put     rejected: each put may stem from its own read
 *   get, incr, put         rejected: the put cannot know the sum
 *   get, put, get, put     the second read has seen the first put
 *   get, put, put          one part has corrected its own put
 *
 * A delete counts as a put, except after another delete.
 */

import { KvError } from "../values/error.ts";
import { isSelected } from "../values/selection.ts";
import type { AnyOperation } from "./transaction.ts";

/** The reads of a key that have seen its newest value. */
interface LastReads {
  /** The number of the run's writes of the key that these reads have seen. */
  readonly seenWrites: number;
  readonly count: number;
}

export class TxOverwrites {
  readonly #lastReads = new Map<string, LastReads>();
  readonly #countOfReadsPast: (key: string) => number;

  /** A read past `tx` sees no write of the run. */
  constructor(countOfReadsPast: (key: string) => number) {
    this.#countOfReadsPast = countOfReadsPast;
  }

  hasRead(key: string): boolean {
    return this.#lastReads.has(key);
  }

  /** `seen` are the writes of the run that the read shows. */
  noteRead(key: string, seen: readonly AnyOperation[]): void {
    const seenWrites = seen.filter((each) => changes(each, key)).length;
    const last = this.#lastReads.get(key) ?? { seenWrites, count: 0 };
    if (seenWrites < last.seenWrites) return;
    const count = seenWrites === last.seenWrites ? last.count + 1 : 1;
    this.#lastReads.set(key, { seenWrites, count });
  }

  /** Checks the write at the position `at`. Throws `bad_request`. */
  check(writes: readonly AnyOperation[], at: number): void {
    const write = writes[at];
    if (write?.op !== "put" && write?.op !== "delete") return;
    const { op, key } = write;
    const reads = this.#lastReads.get(key) ?? { seenWrites: 0, count: this.#countOfReadsPast(key) };
    if (reads.count === 0) return;
    const earlier = writes.slice(0, at).filter((each) => changes(each, key));
    const undone = earlier.slice(reads.seenWrites).find((each) => {
      if (isDeletion(each)) return op === "put" && reads.count > 1;
      return each.op !== "put" || reads.count > 1;
    });
    if (undone === undefined) return;
    const detail = `this \`${op}\` of ${JSON.stringify(key)} would undo an earlier \`${undone.op}\`, because no read has seen that write; change the key once, or read it again through \`tx\` after each put, and not in parallel`;
    throw new KvError("bad_request", detail, { field: "key", key, outcome: "not_applied" });
  }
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
