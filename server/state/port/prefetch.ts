/**
 * The port that fetches rows from the disk before they are needed.
 *
 * The state machine reads synchronously, on the thread that runs Raft. If a page is not in the cache of the operating
 * system, that thread waits for the disk, for one page after the other. So a caller first names its *needs*. Their pages
 * are fetched in parallel, while the thread does other work:
 *
 *   const fetching = machine.prefetch(needs);
 *   if (fetching !== null) await new Promise<void>(fetching);
 *   machine.lookup(query);
 *
 * `server/state/needs.ts` finds the needs of commands and queries. A prefetch only warms the cache. It may fetch too much or too
 * little, and no result depends on it. If it fails, or a read hangs for a second, SQLite reads by itself.
 */

import type { KeyRange } from "../commands/key-range.ts";
import type { RowReader } from "../rows/rows.ts";

/** The row that a write will store. It tells which pages the flush will change. */
export interface PlannedRow {
  readonly valueBytes: number;
  readonly expiresMs?: number | undefined;
  readonly lease?: number | undefined;
  /** It decides the entries in indexes of values. Missing if the write stores no new JSON object. */
  readonly value?: Uint8Array | undefined;
  /** `value` is added to the end of the stored value. */
  readonly isAppended?: boolean;
}

export interface KeyNeed {
  readonly kind: "key";
  readonly key: string;
  /** "keys" needs the row without a large value. */
  readonly use: "keys" | "read" | "delete" | PlannedRow;
  /** The row of the last flush is needed, although it has changed since. */
  readonly isFlushed?: boolean;
}

/** The first `limit` rows of a range, or the last ones if `reverse`. */
export interface RangeNeed {
  readonly kind: "range";
  readonly range: KeyRange;
  readonly limit: number;
  /** "count" needs only the index of keys and its twin. "keys" needs the rows without their large values. */
  readonly use: "count" | "keys" | "read" | "delete";
  readonly reverse?: boolean;
  /** The caller stops after about this many bytes of values. */
  readonly bytesMax?: number;
}

/** Yields the needs of each stage. It is resumed when they are fetched, and may read their rows then. */
export type Stages = Generator<readonly PlainNeed[], void, void>;

/** Needs that depend on the content of other rows. While the rows are cached, `stages` is called only for a sample. */
export interface StagesNeed {
  readonly kind: "stages";
  /** About the rows of all stages. Null if the stages may read too many rows to rely on a sample. */
  readonly rowCount: number | null;
  /** The stages may run before earlier log entries are applied. */
  readonly isEarly: boolean;
  /** `rows` may change between two stages, so no scan may stay open. A sample needs to follow only `keysMax` keys. */
  readonly stages: (rows: RowReader, keysMax: number) => Stages;
}

export type Need = PlainNeed | StagesNeed;

export type PlainNeed =
  | KeyNeed
  | RangeNeed
  /** The keys that are attached to a lease. "count" needs only the index of leases and its twin. */
  | { readonly kind: "lease"; readonly lease: number; readonly use: "count" | "delete" }
  /** The rows that the next sweep deletes before `timeMs`, which is a log time or a stored date. */
  | { readonly kind: "expiry"; readonly timeMs: number }
  /** The stored request with an idempotency key, or the place for it. */
  | { readonly kind: "request"; readonly key: string };

/**
 * A prefetch in flight. Call it at most once, before other work runs. It calls `done` later, also if a read fails or
 * hangs. The state machine may be closed by then.
 */
export type Fetching = (done: () => void) => void;

export interface Prefetcher {
  /** Returns null if there is nothing to wait for. It never throws, and is cheap while the rows are cached. */
  prefetch(needs: readonly Need[]): Fetching | null;
  /** A recent prefetch has waited for the disk, so it pays to name needs early. */
  readonly isCold: boolean;
}
