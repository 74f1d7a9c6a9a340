/** The basic types of Raft: node ids, terms, log positions, log entries, and the vote of a node. */

declare const brand: unique symbol;

/** An exported interface, because the declaration files of the package cannot name the symbol. */
export interface Brand<Name> {
  readonly [brand]: Name;
}

/** Id of a member of the cluster: 1 to 2^32 − 1. */
export type NodeId = number & Brand<"NodeId">;

/** Number of an election period (Raft §5.1). A term has at most one leader. 0 before the first election. */
export type Term = number & Brand<"Term">;

/** Position of an entry in the log, from 1. Index 0 is before the first entry and has term 0. */
export type Index = number & Brand<"Index">;

export const nodeIdMax = 2 ** 32 - 1;

export const isNodeId = (value: unknown): value is number =>
  typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= nodeIdMax;

export const nodeId = (value: number): NodeId => value as NodeId;
export const term = (value: number): Term => value as Term;
export const index = (value: number): Index => value as Index;

/**
 * - `command`: a command for the state machine. Raft does not read its data.
 * - `noop`: the first entry of a new leader (thesis §6.4). It commits the entries of earlier terms.
 * - `configuration`: the members from this entry on, encoded by `encodeConfiguration`.
 * - `newer`: a kind that only a later version knows. A leader may send such an entry. The node stops before
 *   it writes or applies the entry (`server/state/features/newer-entry.ts`).
 */
export type EntryKind = "command" | "noop" | "configuration" | "newer";

/**
 * One entry of the replicated log. Two entries with equal index and term are equal in all fields, on all
 * nodes (log matching, Raft §5.3).
 */
export interface LogEntry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  /** Log time in milliseconds, set by the leader. It never decreases along the log. */
  readonly timeMs: number;
  readonly data: Uint8Array;
}

/** Bytes that an entry counts towards limits: its data and a record header. */
export const entryBytes = (entry: LogEntry): number => entry.data.byteLength + 48;

/**
 * The term and the vote of a node. With the log they are the persistent state of Raft (figure 2): a node
 * writes them to disk before it sends a message that depends on them.
 */
export interface HardState {
  readonly term: Term;
  /** The candidate that this node voted for in `term`. A second vote in a term could elect two leaders. */
  readonly vote: NodeId | null;
}

/** A cluster cannot lose more entries than this with its nodes. So a restored log continues at least this far after its backup. */
export const lostEntriesMax = 2 ** 32;
