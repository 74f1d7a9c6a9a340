/**
 * The keys that an `updateMany` must skip: it has changed them, or its function has created them.
 *
 * With an `id`, each transaction appends its keys to a stream. A stream is no key of the store, expires, and needs only the rights of
 * the store's prefix. It has the keys and not a cursor, so a repeat is right with any filter, as with `op.lt(new Date())`.
 * A transaction has one shard key, so each shard key has its own stream.
 *
 * Two calls with one id need no lock. A transaction reads its keys first and the stream afterwards, and writes each key that it
 * appends. So another call's commit is either in the stream, or is a conflict.
 */

import type { Tx } from "../keys/tx.ts";
import type { Stream } from "../streams/stream.ts";
import { KvError } from "../values/error.ts";
import { compareAsNodes } from "../wire/key-order.ts";
import { shardKeyOf, type ShardLayout } from "../wire/shard-key.ts";

/** The stream is deleted after this time without a read or a write. */
export const progressTtl = "7d";

/** All keys lack the prefix of the store. The caller asks for them in their order, so it keeps only the keys ahead. */
export class FinishedKeys {
  readonly #stream: Stream<string[]> | null;
  readonly #keys = new Set<string>();
  #offset: string | undefined;

  constructor(stream: Stream<string[]> | null) {
    this.#stream = stream;
  }

  get ahead(): string[] {
    return [...this.#keys];
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  /** Reads the new messages of the stream. `first` is the first key that the caller will still ask for. */
  async refresh(first: string, signal: AbortSignal | undefined): Promise<void> {
    if (this.#stream === null) return;
    try {
      for await (const batch of this.#stream.read({ after: this.#offset, live: false, signal })) {
        this.add(batch.messages.flat(), first);
        this.#offset = batch.offset;
      }
    } catch (error) {
      if (!KvError.is(error, "not_found")) throw error;
    }
  }

  append(tx: Tx, keys: string[]): void {
    if (this.#stream !== null && keys.length > 0) tx.append(this.#stream, keys);
  }

  add(keys: readonly string[], first: string): void {
    for (const key of keys) if (compareAsNodes(key, first) >= 0) this.#keys.add(key);
  }

  /** The caller has passed these keys. */
  forget(keys: readonly string[]): void {
    for (const key of keys) this.#keys.delete(key);
  }
}

/** The name of the stream for the transactions of one shard key. If possible, it has the prefix. Stored progress depends on it. */
export function progressName(
  { prefix, id }: { readonly prefix: string; readonly id: string },
  shard: (Pick<ShardLayout, "depth"> & { readonly key: string }) | null,
): string {
  const tail = `update-many/${encodeURIComponent(id)}`;
  if (shard === null) return prefix + tail;
  const names = [prefix + tail, `${prefix}{${shard.key}}${tail}`, `{${shard.key}}${prefix}${tail}`];
  // Braces cannot enclose a shard key that has a brace.
  return (
    names.find((name) => shardKeyOf(name, shard.depth) === shard.key) ?? `${shard.key}/${tail}`
  );
}
