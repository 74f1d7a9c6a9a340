/**
 * A live copy of the keys under a prefix, in memory.
 *
 *   1. List the keys, page by page. The first page was read at revision A, the last one at revision B.
 *   2. Watch from A on, and apply each revision as a whole.
 *   3. At revision B the copy equals the store, so readers see it. Before that they see the last copy.
 *   4. Go on with the watch. If the connection breaks, continue after the last revision.
 *   5. If no node remembers the changes after that revision, or if another cluster answers, begin again with 1. The
 *      mirror also does so after its keyspace was deleted.
 *
 * Step 3 holds because each page has all changes up to its own revision, which is at most B, and the watch
 * repeats all changes between A and B in order: the last change of a key decides.
 */

import { bytesOfJson, Entry, type JsonEntry } from "../values/entry.ts";
import { isOutage, isPassing, KvError } from "../values/error.ts";
import { inspectMethod, printed } from "../values/print.ts";
import { follow } from "./line-stream.ts";
import { ClusterPin } from "../requests/cluster-pin.ts";
import { onlyRevision, type Page, type PageOptions } from "../keys/listing.ts";
import { MirrorCopy, type MirrorChange, type MirrorView, type Step } from "./mirror-copy.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Requests } from "../requests/port.ts";
import type { Selection } from "../values/selection.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import { afterQuietly, pause } from "../values/time.ts";
import { watchPath } from "./watch.ts";
import { WatchPlace, type ChangeJson } from "./watch-place.ts";

export interface MirrorOptions extends Selection, CallOptions {
  /** The maximum size of all keys and values together. Default: 64 MiB. */
  readonly bytesMax?: number;
  /**
   * Called with the reason if the mirror cannot follow the store at the moment. The mirror keeps trying, and
   * readers see the last copy meanwhile. Without it, readers see the last copy only during an outage. After another
   * error, such as `too_large`, reads throw that error until the mirror follows the store again.
   */
  readonly onError?: (error: KvError) => void;
}

/** The part of the client that a mirror uses. */
export interface MirrorPort {
  readonly pages: (options: PageOptions) => AsyncGenerator<Page, void>;
  readonly requests: Requests;
  readonly hasShards: () => boolean;
  readonly closing: AbortSignal;
}

const bytesMaxDefault = 64 << 20;
/** Nodes send a line at least every five seconds. */
const silenceMsMax = 30_000;
const pauseMsFirst = 100;
const pauseMsMax = 10_000;
/** The maximum pause while the cluster cannot answer. Such a try costs the nodes nothing. */
const outagePauseMsMax = 1_000;
/** A first copy that fails so often is larger than what the nodes remember of the changes meanwhile. */
const firstCopiesMax = 5;

interface Waiting {
  readonly revision: number;
  readonly done: (error: KvError | null) => void;
}

/** One line of a watch: a change, or null if it only tells the revision that is reached. */
interface Line {
  readonly change: ChangeJson | null;
  readonly reached: number | undefined;
}

export class Mirror<E = Entry> {
  readonly #port: MirrorPort;
  readonly #options: MirrorOptions;
  readonly #view: MirrorView<E>;
  readonly #closing = new AbortController();
  readonly #signals: readonly AbortSignal[];
  readonly #ended: AbortSignal;
  readonly #listeners = new Set<(changes: readonly MirrorChange<E>[]) => void>();
  readonly #waiting = new Set<Waiting>();
  #copy: MirrorCopy<E>;
  #isComplete = false;
  /** The watch cannot continue after the revision of the copy. */
  #isOutdated = true;
  #heardMs = performance.now();
  /** The error that reads throw. It is no outage, so the copy could otherwise stay outdated for ever, unnoticed. */
  #failure: KvError | null = null;

  private constructor(port: MirrorPort, options: MirrorOptions, view: MirrorView<E>) {
    const { signal } = options;
    this.#port = port;
    this.#options = options;
    this.#view = view;
    this.#signals = [this.#closing.signal, port.closing, ...(signal === undefined ? [] : [signal])];
    this.#ended = AbortSignal.any([...this.#signals]);
    this.#copy = this.#newCopy(0, ClusterPin.ofRevision());
  }

  /** Resolves when the first copy is complete. */
  static open<E>(
    port: MirrorPort,
    options: MirrorOptions,
    view: MirrorView<E>,
  ): Promise<Mirror<E>> {
    const mirror = new Mirror(port, options, view);
    return new Promise((resolve, reject) => {
      mirror.#waiting.add({
        revision: 0,
        done: (error) => (error === null ? resolve(mirror) : reject(error)),
      });
      void mirror.#run();
    });
  }

  /** The mirror equals the store at this revision. It never goes back, unless the cluster is replaced. */
  get revision(): number {
    return this.#copy.revision;
  }

  /** The time since a node has last confirmed the copy: at most a few seconds while one is connected. */
  get ageMs(): number {
    return performance.now() - this.#heardMs;
  }

  /** The number of keys. */
  get size(): number {
    return this.#readable.size;
  }

  get(key: string): E | undefined {
    return this.#readable.get(key);
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  /** The keys in the order of a listing. Later changes do not affect the array. */
  keys(): readonly string[] {
    return this.#readable.keys;
  }

  /** Iterates over the entries of this moment, in the order of a listing. */
  *[Symbol.iterator](): IterableIterator<E> {
    const copy = this.#readable;
    const items = copy.keys.map((key) => copy.get(key) as E);
    yield* items;
  }

  /**
   * Calls `listener` after each change, with all changes of a revision together. After a gap in the history it
   * gets the difference between the old and the new copy. Returns a function that ends this.
   */
  readonly subscribe = (listener: (changes: readonly MirrorChange<E>[]) => void): (() => void) => {
    const own = (changes: readonly MirrorChange<E>[]): void => listener(changes);
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  };

  /** Resolves when the mirror has this revision, such as that of a write. Rejects with `cross_shard` if it is one of another shard. */
  reached(revision: number, { signal }: CallOptions = {}): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiting: Waiting = {
        revision,
        done: (error) => {
          this.#waiting.delete(waiting);
          signal?.removeEventListener("abort", abort);
          if (error === null) resolve();
          else reject(error);
        },
      };
      const abort = (): void => waiting.done(endedBy(signal));
      const [shard, own] = [shardOfRevision(revision), shardOfRevision(this.revision)];
      if (revision > 0 && shard !== own && this.#port.hasShards()) {
        const detail = `revision ${revision} is one of shard ${shard}, but the mirror follows shard ${own}; use a revision of one of its keys`;
        return reject(new KvError("cross_shard", detail, { field: "revision" }));
      }
      if (this.#isComplete && this.#hasReached(revision)) return resolve();
      if (this.#ended.aborted) return waiting.done(endedBy(this.#ended));
      if (signal?.aborted === true) return abort();
      signal?.addEventListener("abort", abort);
      this.#waiting.add(waiting);
    });
  }

  /** Ends the connection. The copy stays as it is. */
  close(): void {
    this.#closing.abort(new Error("the mirror was closed"));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [inspectMethod](_depth: unknown, options: unknown, inspect: unknown): string {
    const { revision, ageMs } = this;
    const { size } = this.#copy;
    return printed("Mirror", { revision, size, ageMs }, inspect, options);
  }

  // ------------------------------------------------------------------ following the store

  async #run(): Promise<void> {
    let failures = 0;
    while (!this.#ended.aborted) {
      const from = this.#heardMs;
      let mostMs = pauseMsMax;
      try {
        await this.#follow();
      } catch (error) {
        if (this.#ended.aborted) break;
        failures = this.#heardMs > from && this.#isComplete ? 1 : failures + 1;
        const reason = KvError.is(error) ? error : new KvError("protocol", String(error));
        const isGap = reason.code === "compacted" || reason.field === "since";
        if (isGap || KvError.is(reason, "too_large", "no_keyspace")) this.#isOutdated = true;
        if (!this.#isComplete && (!isGap || failures === firstCopiesMax)) {
          for (const { done } of this.#waiting) done(reason);
          this.close();
          return;
        }
        if (isPassing(reason)) mostMs = outagePauseMsMax;
        if (!isGap) this.#report(reason);
      }
      const pauseMs = Math.min(mostMs, pauseMsFirst * 2 ** Math.min(failures, 10));
      await pause(pauseMs * (0.5 + Math.random() / 2), this.#ended);
    }
    for (const { done } of this.#waiting) done(endedBy(this.#ended));
  }

  #report(error: KvError): void {
    const { onError } = this.#options;
    const isBusy = error.status === 429;
    if (onError !== undefined) callOwn(() => onError(error));
    else if (!isOutage(error) && !isBusy) this.#failure = error;
  }

  /** Ends only with an error. */
  async #follow(): Promise<void> {
    const { copy, until } = this.#isOutdated
      ? await this.#read()
      : { copy: this.#copy, until: this.revision };
    const publish = (): void => {
      if (copy !== this.#copy && copy.revision >= until) this.#replace(copy);
    };
    publish();
    const place = new WatchPlace(copy.revision, copy.pin);
    let changes: ChangeJson[] = [];
    const reach = (revision: number): void => {
      const made = copy.apply(changes.map(stepOf));
      changes = [];
      copy.revision = revision;
      if (copy === this.#copy) this.#tell(made);
      publish();
    };
    for await (const lines of this.#lines(place)) {
      if (copy === this.#copy) this.#failure = null;
      for (const { change, reached = 0 } of lines) {
        const [first] = changes;
        // The rest of a revision was not sent, because the keys are not watched.
        if (first !== undefined && change !== null && change.revision > first.revision) {
          reach(first.revision);
        }
        if (change !== null) changes.push(change);
        if (reached > copy.revision) reach(reached);
      }
      this.#heardMs = performance.now();
    }
  }

  async #read(): Promise<{ readonly copy: MirrorCopy<E>; readonly until: number }> {
    const { prefix, start, end } = this.#options;
    let copy: MirrorCopy<E> | null = null;
    let until = 0;
    const began = performance.now();
    const pin = ClusterPin.ofRevision();
    for await (const page of this.#port.pages({ prefix, start, end, pin, signal: this.#ended })) {
      const revision = onlyRevision(page.revisions, "a mirror");
      copy ??= this.#newCopy(revision, pin);
      copy.apply(page.rows.map((row) => ({ key: row.key, entry: entryOf(row) })));
      until = Math.max(until, revision);
    }
    if (copy === null) throw new KvError("protocol", "the listing has no page");
    if (copy.revision === until) this.#heardMs = began;
    return { copy, until };
  }

  /** The lines of a watch, over many connections. Throws `timeout` if no line comes for a while. */
  async *#lines(place: WatchPlace): AsyncGenerator<readonly Line[], void> {
    const { prefix = "", start, end } = this.#options;
    const silence = new AbortController();
    const wait = (): (() => void) => afterQuietly(silenceMsMax, () => silence.abort());
    const reader = {
      path: () => watchPath({ prefix, start, end }, place),
      pin: place.pin,
      begin: () => place.begin(),
      read: (json: Readonly<Record<string, unknown>>): Line | null => {
        const change = place.next(json);
        if (change === null && json["type"] !== "progress") return null;
        return { change, reached: place.revision };
      },
    };
    let cancel = wait();
    try {
      const signals = [this.#ended, silence.signal];
      for await (const lines of follow(this.#port.requests, reader, signals)) {
        cancel();
        yield lines;
        cancel = wait();
      }
    } catch (error) {
      if (!silence.signal.aborted || this.#ended.aborted) throw error;
      throw new KvError("timeout", "no node has sent changes for 30 seconds", { cause: error });
    } finally {
      cancel();
    }
  }

  // ------------------------------------------------------------------ what readers see

  get #readable(): MirrorCopy<E> {
    if (this.#failure !== null) throw this.#failure;
    return this.#copy;
  }

  #newCopy(revision: number, pin: ClusterPin): MirrorCopy<E> {
    return new MirrorCopy(this.#view, this.#options.bytesMax ?? bytesMaxDefault, { revision, pin });
  }

  /** If the client has followed to another cluster, `revision` is one of that cluster. */
  #hasReached(revision: number): boolean {
    return this.revision >= revision && !this.#copy.pin.differsFrom(this.#port.requests.clusterId);
  }

  #replace(copy: MirrorCopy<E>): void {
    const older = this.#copy;
    const isFirst = !this.#isComplete;
    this.#copy = copy;
    this.#isComplete = true;
    this.#isOutdated = false;
    this.#failure = null;
    this.#tell(isFirst ? [] : copy.changesSince(older));
  }

  #tell(changes: readonly MirrorChange<E>[]): void {
    for (const { revision, done } of this.#waiting) if (revision <= this.revision) done(null);
    if (changes.length === 0) return;
    for (const listener of this.#listeners) callOwn(() => listener(changes));
  }
}

/** Calls a function of the program. As with the listeners of events, its error does not stop the caller. */
function callOwn(run: () => void): void {
  try {
    run();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

function stepOf(change: ChangeJson): Step {
  return { key: change.key, entry: change.type === "put" ? entryOf(change) : undefined };
}

/** The time to live is left out, because it would stand still. So is what a watch does not tell. */
function entryOf(row: JsonEntry): Entry {
  const { key, revision, contentType } = row;
  return new Entry({ key, value: bytesOfJson(row), revision, contentType });
}

const endedBy = (signal: AbortSignal | undefined): KvError =>
  new KvError("aborted", "the mirror was closed, or the wait for it", { cause: signal?.reason });
