/**
 * # Reading a stream
 *
 * A reader has an offset, and moves it forward in pages. It needs only `get`, `list` and `watch`, so it works on every node, and
 * with the rights of its token.
 *
 *   1. `read` gets the head with a read of the asked level, and renews a sliding time to live.
 *   2. It lists one page of the appends up to the last offset of that head, from the rows of this node.
 *   3. At the last offset, `listen` watches the rows of the stream from the revision of the head.
 *   4. `next` makes a page of each batch of changes, without a further read.
 *
 * If the watch ends, for whatever reason, `next` returns to step 1. So a reader that falls behind needs no history, and only
 * `read` and `listen` decide that a reader has failed. Each append must begin where the last one has ended, so there is no silent gap.
 */

import type { Row } from "../../../state/commands/row.ts";
import { streamOperation, type Offset } from "../state/stream.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import {
  headKey,
  headOf,
  messageBound,
  spanOf,
  streamPrefix,
  type StreamHead,
} from "../state/stream-rows.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import type { ReadMeta, ReadOptions } from "../../../store/options.ts";
import type { Store } from "../../../store/store.ts";
import type { WatchEvent, WatchOver } from "../../../store/watching.ts";

export type ReadStore = Pick<Store, "get" | "list" | "transact" | "watch">;

/** `-1` is the oldest message that the stream keeps, and `now` is its last offset. */
export type StartOffset = Offset | "-1" | "now";

export interface StreamPage {
  readonly ok: true;
  readonly head: StreamHead;
  /** The bytes of the appends that lead from the position `from` to `next`. */
  readonly appends: readonly Uint8Array[];
  readonly from: number;
  readonly next: Offset;
  readonly isUpToDate: boolean;
  /** The stream is closed, and no page follows. */
  readonly isLast: boolean;
}

interface FoundStream {
  readonly head: StreamHead;
  readonly row: Row;
  readonly revision: number;
  readonly read: ReadMeta;
}

export const noStream: Failure = {
  ok: false,
  code: "not_found",
  detail: "the stream does not exist, was deleted or has expired",
};

const lostOffset = (cause: string): Failure => ({
  ok: false,
  code: "compacted",
  detail: `${cause}; discard its messages, and read it again from the offset -1`,
  field: "offset",
});

const otherStream = lostOffset("the stream was restarted or replaced after this offset");
const missingAppends = lostOffset(
  "the stream no longer has the messages after this offset, or a restore has undone the offset",
);

const laterOffset: Failure = {
  ok: false,
  code: "stale",
  detail: "this standby does not have the offset yet; retry, or read from its source",
};

export async function findStream(
  store: ReadStore,
  name: string,
  recency: ReadOptions = {},
): Promise<Result<FoundStream>> {
  const found = await store.get(headKey(name), recency);
  if (!found.ok) return found;
  const { row, revision = 0 } = found;
  const head = headOf(row);
  return row === null || head === null ? noStream : { ok: true, head, row, revision, read: found };
}

/** Whether a node that has this head may not have applied the offset yet. */
const isAhead = ({ start, at }: Offset, { tail }: StreamHead): boolean =>
  start > tail.start || (start === tail.start && at > tail.at);

/** The renewals in flight, by name. The readers of a stream need one at the same moment. */
const renewals = new WeakMap<ReadStore, Map<string, Promise<Failure | null>>>();

function renew(store: ReadStore, name: string): Promise<Failure | null> {
  const inFlight = renewals.get(store) ?? new Map<string, Promise<Failure | null>>();
  const renewal = inFlight.get(name) ?? renewNow(store, name).finally(() => inFlight.delete(name));
  renewals.set(store, inFlight.set(name, renewal));
  return renewal;
}

async function renewNow(store: ReadStore, name: string): Promise<Failure | null> {
  const renewed = await store.transact(transactionOf([], streamOperation(name, "renew")));
  // A full disk stops no reads.
  if (renewed.ok || renewed.code === "no_space") return null;
  const { outcome: _, ...failure } = renewed;
  return failure.code === "not_found" ? noStream : failure;
}

/** The readers of a stream get one row after each other, so only the first reader parses it. */
let parsed: { readonly row: Row | null; readonly head: StreamHead | null } = {
  row: null,
  head: null,
};

function sharedHeadOf(row: Row | null): StreamHead | null {
  if (parsed.row !== row) parsed = { row, head: headOf(row) };
  return parsed.head;
}

/** A watch of a stream with a sliding time to live ends after half of that time, within these limits, so that `read` renews it. */
const [renewalMsMin, renewalMsMax] = [100, 600_000];

const renewalMsOf = ({ idleMs }: StreamHead): number =>
  idleMs === undefined ? Infinity : Math.min(Math.max(idleMs / 2, renewalMsMin), renewalMsMax);

type Batch = readonly (WatchEvent | WatchOver)[];

interface Listening {
  readonly batches: AsyncIterator<Batch>;
  readonly end: () => void;
  /** The newest head that the watch has delivered. It may arrive before the appends of its revision, or after them. */
  head: StreamHead;
  at: number;
  isFirstBatch: boolean;
}

export interface ReaderOptions {
  readonly name: string;
  readonly offset: StartOffset;
  /** Maximum bytes of a page from the rows. A page has at least one append. */
  readonly pageBytesMax: number;
  readonly recency?: ReadOptions;
}

export class StreamReader {
  /** The freshness of the last head that `read` has found. */
  lastRead: ReadMeta = { level: "linearizable" };
  readonly #store: ReadStore;
  readonly #name: string;
  readonly #headKey: string;
  readonly #pageBytesMax: number;
  readonly #recency: ReadOptions;
  #offset: StartOffset;
  /** The state of which `read` has returned the last append. Null after a watch has begun there. */
  #found: Pick<FoundStream, "head" | "revision"> | null = null;
  #listening: Listening | null = null;
  #isClosed = false;

  constructor(store: ReadStore, { name, offset, pageBytesMax, recency = {} }: ReaderOptions) {
    this.#recency = recency;
    this.#store = store;
    this.#name = name;
    this.#headKey = headKey(name);
    this.#pageBytesMax = pageBytesMax;
    this.#offset = offset;
  }

  get isListening(): boolean {
    return this.#listening !== null;
  }

  /** The next page from the rows. It is empty at the last offset. */
  async read(): Promise<StreamPage | Failure> {
    const found = await this.#find();
    if (!found.ok) return found;
    const { head, row, revision, read } = found;
    this.lastRead = read;
    const isAging = head.idleMs !== undefined && (row.ttlMs ?? 0) < head.idleMs;
    const renewal = isAging ? renew(this.#store, this.#name) : null;
    // A local read needs no leader, and a standby can renew nothing.
    if (read.level === "local") renewal?.catch(() => {});
    const failure = read.level === "local" ? null : await renewal;
    const page = failure ?? (await this.#pageOf(found));
    if (!page.ok) return page;
    this.#found = page.isUpToDate ? { head, revision } : null;
    this.#offset = page.next;
    return page;
  }

  /** Old data must not make a reader discard its messages, so only the newest data can reject an offset of the future. */
  async #find(): Promise<Result<FoundStream>> {
    const [found, offset] = [
      await findStream(this.#store, this.#name, this.#recency),
      this.#offset,
    ];
    if (this.#recency.level !== "local" || typeof offset === "string") return found;
    const isInDoubt = found.ok ? isAhead(offset, found.head) : found === noStream;
    const newest = isInDoubt ? await findStream(this.#store, this.#name) : found;
    if (newest.ok || newest.code !== "wrong_host") return newest;
    // A standby cannot get newer data.
    return found.ok ? laterOffset : found;
  }

  async #pageOf({ head, revision }: FoundStream): Promise<StreamPage | Failure> {
    const { id, tail } = head;
    const offset = this.#offset === "now" ? tail : this.#offset;
    if (offset !== "-1" && offset.start !== tail.start) return otherStream;
    const asked = offset === "-1" ? null : offset.at;
    if ((asked ?? 0) > tail.at) return missingAppends;
    if ((asked ?? 0) === tail.at) return pageOf(head, [], { from: tail.at, to: tail.at });
    const listed = await this.#store.list({
      prefix: streamPrefix(this.#name),
      start: messageBound(this.#name, id, asked ?? 0),
      end: messageBound(this.#name, id, tail.at),
      bytesMax: this.#pageBytesMax,
      level: "local",
      minRevision: revision,
    });
    if (!listed.ok) return listed;
    const spans = listed.rows.map(({ key }) => spanOf(this.#name, id, key));
    const from = asked ?? spans[0]?.from ?? tail.at;
    let to = from;
    for (const span of spans) to = span?.from === to ? span.to : NaN;
    const isWhole = listed.more ? to > from : to === tail.at;
    // The sweep of a deleted stream also removes the oldest messages first.
    const mayBeSwept = !isWhole || (asked === null && from > 0);
    const failure = mayBeSwept && listed.revision > revision ? await this.#unlessKept(head) : null;
    if (failure !== null || !isWhole) return failure ?? missingAppends;
    const appends = listed.rows.map(({ value }) => value);
    return pageOf(head, appends, { from, to });
  }

  async #unlessKept({ id }: StreamHead): Promise<Failure | null> {
    const found = await findStream(this.#store, this.#name, { level: "local" });
    if (!found.ok) return found;
    return found.head.id === id ? null : otherStream;
  }

  /** Begins a watch of at most `waitMsMax`. It does nothing unless `read` has just returned a page that is up to date. */
  async listen(waitMsMax = Infinity): Promise<Failure | null> {
    if (this.#found === null || this.#isClosed) return null;
    const { head, revision: since } = this.#found;
    this.#found = null;
    const forMs = Math.min(waitMsMax, renewalMsOf(head));
    const ending = new AbortController();
    const watch = await this.#store.watch({
      prefix: streamPrefix(this.#name),
      since,
      signal: ending.signal,
      // Readers leave the last places to locks and jobs.
      mayOnlyWatch: true,
      ...(forMs !== Infinity && { forMs }),
    });
    // The rows have the appends that the history has dropped.
    if (!watch.ok) return watch.code === "compacted" ? null : watch;
    const batches = watch.batches[Symbol.asyncIterator]();
    const end = (): void => {
      ending.abort();
      // An exception of the watch has already gone to `next`.
      batches.return?.().catch(() => {});
    };
    this.#listening = { batches, end, head, at: head.tail.at, isFirstBatch: true };
    if (this.#isClosed) this.#stopListening();
    return null;
  }

  /** Waits for the next page. Null: nothing is new, and the node still has a leader, or the reader is closed. */
  async next(): Promise<StreamPage | Failure | null> {
    for (let listening = this.#listening; listening !== null; listening = this.#listening) {
      const { done, value: batch } = await listening.batches.next();
      if (done === true) break;
      const page = this.#heard(listening, batch);
      if (page !== null) return page;
      const { isFirstBatch } = listening;
      listening.isFirstBatch = false;
      if (!isFirstBatch && batch.at(-1)?.type === "progress") return null;
    }
    this.#stopListening();
    return this.#isClosed ? null : this.read();
  }

  /** Ends the watch if it has failed, or if the stream is deleted or restarted. Null if the batch has nothing for the client. */
  #heard(listening: Listening, batch: Batch): StreamPage | null {
    const { id } = listening.head;
    const from = listening.at;
    const appends: Uint8Array[] = [];
    let isOver = false;
    for (const event of batch) {
      if (event.type === "over") isOver = true;
      else if (event.type === "progress") continue;
      else if (event.key === this.#headKey) {
        const head = sharedHeadOf(event.row);
        if (head?.id === id) listening.head = head;
        else isOver = true;
      } else if (event.row !== null) {
        const span = spanOf(this.#name, id, event.key);
        if (span === null) continue;
        isOver = span.from !== listening.at;
        if (isOver) break;
        appends.push(event.row.value);
        listening.at = span.to;
      }
      if (isOver) break;
    }
    if (isOver) this.#stopListening();
    const page = pageOf(listening.head, appends, { from, to: listening.at });
    this.#offset = page.next;
    return appends.length > 0 || page.isLast ? page : null;
  }

  #stopListening(): void {
    this.#listening?.end();
    this.#listening = null;
  }

  /** Frees the place of the watcher, and ends a wait of `next`. */
  close(): void {
    this.#isClosed = true;
    this.#stopListening();
  }
}

function pageOf(
  head: StreamHead,
  appends: readonly Uint8Array[],
  { from, to }: { readonly from: number; readonly to: number },
): StreamPage {
  const isUpToDate = to >= head.tail.at;
  const next = { start: head.tail.start, at: to };
  const isLast = isUpToDate && head.isClosed === true;
  return { ok: true, head, appends, from, next, isUpToDate, isLast };
}
