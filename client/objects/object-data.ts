/** The data that the methods of an object read. They read without waiting. */

export interface ObjectData {
  /** Milliseconds since 1970, including `leadMs`. */
  readonly nowMs: number;
  /** The time by which the log is ahead of the time of day (`call-rows.ts`). Default: 0. */
  readonly leadMs?: number;
  get(key: string): StoredRow | null;
  /**
   * For data on other machines: like `get`, but returns null if the row is not here yet, and `fetchMissing` reads it. So the
   * method goes on, and many rows are read together. The method must not see the result.
   */
  peek?(key: string): StoredRow | null;
  /** The first rows, in the order of their keys. */
  list(range: RowRange): readonly StoredRow[];
  /**
   * For data on other machines: reads what the methods have missed. They have to run again then. Resolves to false if
   * they missed nothing.
   */
  readonly fetchMissing?: () => Promise<boolean>;
  /**
   * For data on this node: the revision of a key by a linearizable read, which costs less than a request of the client. 0 if the key
   * does not exist. Null after a failure, because only the client retries.
   */
  newestRevision?(key: string): Promise<number | null>;
  /** Whether a majority has confirmed that all of this was the newest state at one moment. */
  readonly isConfirmed?: boolean;
}

export interface StoredRow {
  readonly key: string;
  readonly json: string;
  readonly revision: number;
}

export interface RowRange {
  readonly prefix: string;
  readonly start: string;
  /** Not part of the range. It is greater than `start`. */
  readonly end?: string | undefined;
  readonly limit: number;
  readonly reverse: boolean;
}
