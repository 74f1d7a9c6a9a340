/**
 * What an export and a split do with a kind of hidden rows (`server/state/rows/row-kinds.ts`).
 *
 * A backup copies every row, but these two commands must understand a row to carry it. So silence would lose data:
 *
 * - Every kind says what an export does with it. `kv export` names the data that it leaves out, or refuses to run.
 * - In a split, a row follows the key that owns it. A kind without an owner must say where its rows go.
 *   An unknown kind stops the split.
 *
 * A split reads the backup of a shard, the *parent*, and writes the backups of its *children* (`cmd/split/split.ts`).
 */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import type { Index } from "../raft/entry.ts";
import type { Row } from "../state/commands/row.ts";
import {
  kindOfRow,
  storedKinds,
  type DeclaresStoredRows,
  type StoredKind,
} from "../state/rows/row-kinds.ts";
import type { Rows } from "../state/rows/rows.ts";
import type { CommandStore } from "./command-store.ts";
import type { Result } from "./failure.ts";

export interface DeclaresRows extends DeclaresStoredRows {
  readonly rows?: readonly RowKind[];
}

export type RowKind = StoredKind &
  SplitWork & {
    /**
     * - `lines`: the lines of this part of an export have the data (`cmd/transfer/left-out.ts` lists the parts).
     * - `derived`: the target has rows of its own. They follow from the imported data, or describe the cluster.
     * - A `LeftOut`: the export lacks the data, and says so.
     */
    readonly export: { readonly lines: string } | "derived" | LeftOut;
  } & ({ readonly owner: "name"; readonly split?: SplitRule } | { readonly split: SplitRule });

export const rowKinds = storedKinds as () => readonly RowKind[];

export const rowKindOf = kindOfRow as (key: string) => RowKind | null;

// ------------------------------------------------------------------ export

/** Data that an export lacks. Several kinds may share one such object. */
export interface LeftOut {
  /** Follows the words "left out:". */
  readonly name: string;
  /** Whether the export would lack any such data. Default: true. */
  readonly isIn?: (source: ExportedRange) => Result<Found> | Promise<Result<Found>>;
  /** If the export would lack the data, it runs only with this flag. */
  readonly flag?: { readonly name: string; readonly help: string; readonly data: string };
}

interface Found {
  readonly found: boolean;
}

export interface ExportedRange {
  readonly store: Pick<CommandStore, "send" | "shards">;
  readonly prefix: string;
  readonly hasShards: boolean;
}

/** The data that belongs to the clients of one cluster. */
export const dataOfSessions: LeftOut = {
  name: "any tokens, leases, locks and results for idempotency keys",
  isIn: ({ prefix }) => ({ ok: true, found: prefix === "" }),
};

/** The data that an export lacks, by the declarations of its kinds. */
export const leftOutOf = (kinds: readonly RowKind[]): LeftOut[] => [
  ...new Set(kinds.flatMap(({ export: how }) => (how !== "derived" && "name" in how ? how : []))),
];

// ------------------------------------------------------------------ split

/** `copy`: every child gets the row. `drop`: no child gets it. */
export type SplitRule = "copy" | "drop" | PlacesOf;

export type PlacesOf = (row: Row, split: Split, name: string) => readonly Placed[];

/** A row for a child. Its columns still have the revisions and the lease of the parent. */
export type Placed = readonly [shard: number, row: Row];

/** The further work of a split for a kind. Most kinds need none. */
interface SplitWork {
  /** Runs after the last row of a parent. It yields after each short part of its work. */
  readonly finishSplit?: (split: Split) => Iterable<void>;
  /** The nodes build the dropped rows again, so the split keeps room for them, and waits here. */
  readonly untilRebuilt?: (target: NewKeyspace) => Promise<Result<{ warnings: string[] }>>;
  /** The report counts the rows in `field`, and calls them "rows of `name`". */
  readonly countedAs?: { readonly field: `${string}Rows`; readonly name: string };
}

/** The split of one parent. */
export interface Split {
  /** Null if the new keyspace has one shard. */
  readonly layout: ShardLayout | null;
  /** The numbers of the children. */
  readonly shards: readonly number[];
  /** The name of the parent's keyspace. */
  readonly keyspace: string;
  /** The last entry of the parent. */
  readonly revision: Index;
  readonly parent: { get(key: string): Row | null; keysOfLease(lease: number): string[] };
  /** The rows that a child has so far. */
  child(shard: number): Pick<Rows, "get" | "put">;
  shardOf(key: string): number;
  /** A revision, a lease or a lock token in a child. */
  movedTo<T extends number>(shard: number, revision: T): T;
  readonly hasRenames: boolean;
  /** The name after the renames that the user has asked for. */
  newName(name: string): string;
  /** The data of a queue, at its address, after these renames. Its value may have new names too. */
  renamed<T extends Pick<Row, "key" | "value">>(row: T): T;
  /** Weighs and checks data that users reach through this key, although it is no key. It has `moreBytes` elsewhere. */
  addAddress(row: Row, moreBytes: number): void;
  /** Warns of a lease that runs out on several children. */
  addPartedLease(lease: number, shards: readonly number[]): void;
  /** Stops the split before it creates anything. The text must name the remedy. */
  addProblem(text: string): void;
}

/** The keyspace that a split has restored. */
export interface NewKeyspace {
  readonly name: string;
  readonly store: Pick<CommandStore, "send">;
  /** Tells the user what the command waits for. */
  readonly tell: ((text: string) => void) | undefined;
  /** The wait between two questions to the nodes. */
  readonly pause: () => Promise<void>;
}

export const toOwner: PlacesOf = (row, split, name) => [[split.shardOf(name), row]];

export const toAll = (row: Row, { shards }: Split): Placed[] => shards.map((shard) => [shard, row]);
