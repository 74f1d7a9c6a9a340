/**
 * A watch without `since` begins before the later writes of its client. But it connects only at its first `next()`, and a
 * write may overtake that connection. So the client fixes the start of the watch before such a write:
 *
 *   1. A watch is *pending* from the call of `watch` until its first line has arrived.
 *   2. The first write to a shard of a pending watch waits for one read, which tells the revision of that shard: the *start revision*.
 *   3. The first line tells where the connection begins. If a start revision is older, the watch connects again from there.
 *
 * So a watch that no program iterates has no connection, and a shard that is down delays no write of another shard.
 */

import { offAbort, onAbort } from "../values/abort-listeners.ts";
import type { Call } from "../requests/call.ts";
import { likelyShardOf } from "../requests/likely-shard.ts";
import type { RequestChannel, Requests } from "../requests/port.ts";
import type { ShardLayout } from "../wire/shard-key.ts";

/** Returns the only shard of a client or a watch. Null if it has all shards. */
export type OnlyShard = (layout: ShardLayout) => number | null;

export interface WatchStartsPort {
  readonly layout: () => ShardLayout | null;
  /** Asks for the layout if the keyspace may have shards that the client does not know. */
  readonly findLayout: () => Promise<void>;
  /** The way to a shard of the layout, or to a keyspace without shards. */
  readonly requestsOf: (shard: number) => Requests;
}

export interface PendingWatch {
  readonly onlyShard: OnlyShard;
  /** Each signal ends the watch. */
  readonly signals: readonly AbortSignal[];
  /** Resolves to the current revision of the shard of `requests`. */
  readonly readStartRevision: (requests: Requests) => Promise<number>;
}

/** The pending watches of a keyspace. */
export class WatchStarts {
  readonly #port: WatchStartsPort;
  readonly #pending = new Set<WatchStart>();

  constructor(port: WatchStartsPort) {
    this.#port = port;
  }

  add(watch: PendingWatch): WatchStart {
    const start: WatchStart = new WatchStart(watch, this.#port, () => this.#pending.delete(start));
    this.#pending.add(start);
    return start;
  }

  /** Returns a channel whose writes wait for the start revisions of the pending watches. */
  before({ requests, slots }: RequestChannel, onlyShard: OnlyShard): RequestChannel {
    const askThrough =
      (to: RequestChannel["slots"]): Requests["ask"] =>
      (call) =>
        !call.write || this.#pending.size === 0
          ? to.ask(call)
          : this.#marked(call, onlyShard).then(() => to.ask(call));
    return {
      requests: {
        ask: askThrough(requests),
        open: (call, how) => requests.open(call, how),
        get clusterId() {
          return requests.clusterId;
        },
      },
      slots: { ask: askThrough(slots) },
    };
  }

  /** Also resolves when the signal of the write aborts. The write then fails without a request. */
  #marked(write: Call, onlyShard: OnlyShard): Promise<void> {
    const { signal } = write;
    const shardOf: OnlyShard = (layout) => onlyShard(layout) ?? likelyShardOf(write, layout);
    return new Promise((resolve) => {
      if (signal?.aborted === true) return resolve();
      const release = (): void => {
        if (signal) offAbort(signal, release);
        resolve();
      };
      if (signal) onAbort(signal, release);
      void Promise.all(Array.from(this.#pending, (start) => start.fix(shardOf))).then(release);
    });
  }
}

export class WatchStart {
  readonly #watch: PendingWatch;
  readonly #port: WatchStartsPort;
  readonly #forget: () => void;
  readonly #startRevisions: number[] = [];
  /** By shard. */
  readonly #reads = new Map<number, Promise<void>>();
  /** Releases the writes that wait for a start revision. */
  readonly #waiting = new Set<() => void>();
  #layoutFound: Promise<void> | null = null;
  #failure: StartResult["failure"] = null;

  constructor(watch: PendingWatch, port: WatchStartsPort, forget: () => void) {
    this.#watch = watch;
    this.#port = port;
    this.#forget = forget;
  }

  /** Resolves when a write to this shard can no longer be missed without an error. Never rejects. */
  fix(shardOfWrite: OnlyShard): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.add(resolve);
      if (this.#watch.signals.some(({ aborted }) => aborted)) return this.end();
      const release = (): void => {
        this.#waiting.delete(resolve);
        resolve();
      };
      this.#fix(shardOfWrite).then(release, (error: unknown) => {
        this.#failure ??= { error };
        this.end();
      });
    });
  }

  async #fix(shardOfWrite: OnlyShard): Promise<void> {
    await (this.#layoutFound ??= this.#port.findLayout());
    const layout = this.#port.layout();
    const only = layout === null ? 0 : this.#watch.onlyShard(layout);
    const written = layout === null ? null : shardOfWrite(layout);
    const watched = only === null ? [...Array(layout?.shards).keys()] : [only];
    const shards = watched.filter((shard) => written === null || shard === written);
    await Promise.all(shards.map((shard) => this.#read(shard)));
    if (this.#startRevisions.length === watched.length) this.end();
  }

  #read(shard: number): Promise<void> {
    const read =
      this.#reads.get(shard) ??
      this.#watch
        .readStartRevision(this.#port.requestsOf(shard))
        .then((startRevision) => void this.#startRevisions.push(startRevision));
    this.#reads.set(shard, read);
    return read;
  }

  /** After this, no write waits for the watch. */
  end(): void {
    this.#forget();
    for (const release of this.#waiting) release();
    this.#waiting.clear();
  }

  /** Called at the first line. Later reads do not count, because their writes come after that line. */
  connected(): StartResult {
    this.end();
    return { startRevisions: [...this.#startRevisions], failure: this.#failure };
  }
}

export interface StartResult {
  readonly startRevisions: readonly number[];
  /** Set if a write was sent although its start revision could not be read. The watch has to fail, because it may miss that write. */
  readonly failure: { readonly error: unknown } | null;
}
