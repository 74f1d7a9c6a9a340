/**
 * # Kinds of hidden rows
 *
 * A domain stores its data in hidden rows, beside the keys of users. So hashes, snapshots, backups and standbys have that data
 * without knowing it. Other parts must know more about a row. A domain tells them once for each *kind* of its rows:
 *
 *   { prefix: "\0note/", owner: "name", export: { name: "any notes" } }
 *
 * | member | is read by |
 * |---|---|
 * | `owner` | the rights of a token, the rules of a shard, a split |
 * | `history` | watches, and the history on disk |
 * | `addresses` | watches, the versions of a key, and `expire` (`addressed-rows.ts`) |
 * | `expiry` | the command `expire` |
 * | `cache` | the table of rows in `storage` |
 * | `export`, `split` | `kv export` and a split (`server/store/row-transfer.ts`) |
 *
 * The key of a row is the prefix of its kind, its *name*, and optionally a NUL with any further text.
 * A test fails for a hidden prefix without a declaration.
 */

import { domainTable } from "../../base/domain-tables.ts";
import type { Index } from "../../raft/entry.ts";
import type { Row } from "../commands/row.ts";
import { isHidden } from "./hidden-rows.ts";
import type { RowReader, Rows } from "./rows.ts";
import type { KeyRange } from "../commands/key-range.ts";

/** The part of a `RowKind` that a node reads. */
export interface StoredKind {
  /** NUL and a word in ASCII. It ends with a slash, or it is the whole key of the only row of this kind. */
  readonly prefix: string;
  /**
   * `name`: the name of a row counts as a key. The row needs the rights on that key, and is on its shard.
   * Null: no key owns the row. Only the rights on all keys reach it, and any shard may have it.
   */
  readonly owner: "name" | null;
  /**
   * `partial`: some changes bypass the watchers, so the history may lack them.
   * `none`: the rows are read only at the newest revision, and are never watched. Default: the history has every change.
   */
  readonly history?: "partial" | "none";
  /** The name of each row is its address, and the row stands for that key. */
  readonly addresses?: AddressRules;
  readonly expiry?: ExpiryRules;
  readonly cache?: CacheHints;
}

export interface AddressRules {
  /** Whether a row may stand for this key. It decides what an `expire` does, so a change needs a feature. */
  readonly hasKey: (key: string) => boolean;
  /** Whether a watch of the range follows the rows. The view of the domain must agree. */
  readonly areShownIn: (range: KeyRange) => boolean;
  /** Whether such a range shows this one of its addresses. */
  readonly isShownIn: (range: KeyRange, address: string) => boolean;
}

/** These rules decide what a log entry does, so a change needs a feature. */
export interface ExpiryRules {
  /** The keys that an `expire` checks in the place of this key. */
  readonly standsFor?: (rows: RowReader, key: string) => readonly string[];
  /** If true, the overdue row only loses its deadline. */
  readonly outlives?: (rows: RowReader, key: string) => boolean;
  /** Is called after the row has expired. Returns the number of further rows that it has removed. */
  readonly after?: (rows: Rows, key: string, revision: Index) => number;
}

/** Hints change only the speed and the pace of flushes, never the state. */
export interface CacheHints {
  /** Every write reads the only row of this kind, so it stays in memory, even if it is missing. */
  readonly isPinned?: true;
  /** Many entries rewrite one large row. So a row that waits for its flush counts only its growth as written. */
  readonly isRewritten?: true;
  /** The keys hold the data, and no log entry contains them. So they count as written. */
  readonly hasDataInKeys?: true;
  /** Whether the key has a time or a counter, so that the keys of one flush lie together. */
  readonly hasNeighbours?: (key: string) => boolean;
}

export interface DeclaresStoredRows {
  readonly rows?: readonly StoredKind[];
  /** Whether a row, which may be the key of a user, is worth caching although its value is large. */
  readonly isReadOften?: (row: Row) => boolean;
}

const noKinds: readonly StoredKind[] = [];

const table = domainTable((domains: readonly DeclaresStoredRows[]) => {
  const all = domains.flatMap(({ rows = [] }) => rows);
  return {
    all,
    byFirstLetter: Array.from({ length: 128 }, (_, code) =>
      all.filter(({ prefix }) => prefix.charCodeAt(1) === code),
    ),
    pinnedKeys: all.filter(({ cache }) => cache?.isPinned).map(({ prefix }) => prefix),
    readOften: domains.flatMap(({ isReadOften }) => isReadOften ?? []),
  };
});

export const storedKinds = (): readonly StoredKind[] => table().all;

export const pinnedKeys = (): readonly string[] => table().pinnedKeys;

export const isReadOften = (row: Row): boolean => table().readOften.some((is) => is(row));

/** The table, the watches and the history each ask for the kind of a changed row, one after the other. */
let lastKey = "";
let lastKind: StoredKind | null = null;

/** Null for the key of a user, and for a row that only a later version knows. */
export function kindOfRow(key: string): StoredKind | null {
  if (!isHidden(key)) return null;
  if (key !== lastKey) {
    lastKind = kindOfHiddenRow(key);
    lastKey = key;
  }
  return lastKind;
}

function kindOfHiddenRow(key: string): StoredKind | null {
  for (const kind of table().byFirstLetter[key.charCodeAt(1)] ?? noKinds) {
    const { prefix } = kind;
    if (key.startsWith(prefix) && (key.length === prefix.length || prefix.endsWith("/")))
      return kind;
  }
  return null;
}

export function nameOfRow({ prefix }: StoredKind, key: string): string {
  const end = key.indexOf("\0", prefix.length);
  return key.slice(prefix.length, end < 0 ? key.length : end);
}

/** The key that owns a hidden row. Null for all other rows. */
export function ownerOfRow(key: string): string | null {
  const kind = kindOfRow(key);
  return kind?.owner === "name" ? nameOfRow(kind, key) : null;
}

/** The one key that owns all hidden rows with this prefix, or the prefix of their owners. Null for all other rows. */
export function ownersOfPrefix(prefix: string): { key: string } | { prefix: string } | null {
  const name = ownerOfRow(prefix);
  if (name === null) return null;
  return prefix.includes("\0", 1) ? { key: name } : { prefix: name };
}
