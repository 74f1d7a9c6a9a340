/**
 * All messages between nodes: the messages of Raft, and those of the node itself. The node's own messages
 * pass writes on to the leader, transfer the files of snapshots, report full disks, renew the read lease,
 * enclose further messages, and relay requests of clients.
 */

import type { Term } from "../raft/entry.ts";
import type { Message, Snapshot } from "../raft/message.ts";
import type { RelayMessage } from "./relay-message.ts";

/** A follower forwards commands of its clients to the leader. It gets the results by applying the log. */
export interface Forward {
  readonly type: "forward";
  /** Commands with their headers (`server/state/commands/command-header.ts`). Each becomes a log entry. */
  readonly commands: readonly Uint8Array[];
}

/** The receiver of a `Forward` did not accept some commands. They were not applied. */
export interface ForwardRefused {
  readonly type: "forwardRefused";
  readonly reason: "notLeader" | "overloaded" | "noSpace" | "overQuota";
  /**
   * The `runId` in the headers of the commands. After a restart of the node its sequence numbers start
   * again.
   */
  readonly runId: number;
  /** The sequence numbers in the headers of the commands. */
  readonly sequences: readonly number[];
}

/** A member reports its disk space to the voters: when it changes, and regularly while it is not "ok". */
export interface DiskReport {
  readonly type: "diskReport";
  readonly room: Room;
}

/**
 * - `low`: the free space is below the limit `diskFreeBytesMin`.
 * - `full`: a write has failed because the disk is full.
 */
export type Room = "ok" | "low" | "full";

/**
 * Offers a snapshot to a follower, with its file. The follower passes it to its Raft core when the file is
 * complete and its rows are in a new database.
 */
export interface SnapshotOffer extends Omit<Snapshot, "type"> {
  readonly type: "snapshotOffer";
  /** Id of the file. If a file is offered again, the transfer continues where it stopped. */
  readonly id: number;
  readonly bytes: number;
}

/** A part of a snapshot's file. */
export interface SnapshotChunk {
  readonly type: "snapshotChunk";
  readonly id: number;
  /** Position of `data` in the file. */
  readonly offset: number;
  readonly data: Uint8Array;
}

/** Answers `SnapshotOffer` and `SnapshotChunk`. */
export interface SnapshotProgress {
  readonly type: "snapshotProgress";
  readonly id: number;
  /** The file is complete up to this position. */
  readonly offset: number;
  /**
   * - `receiving`: the receiver expects more.
   * - `building`: the file is complete, and its rows are written to a new database.
   * - `installed`: the snapshot has replaced the receiver's data, or the receiver did not need it.
   * - `refused`: the receiver does not accept the snapshot now.
   * - `noRoom`: the receiver's disk has no space.
   * - `damaged`: the file does not match its checksums.
   * - `waiting`: the receiver's node gets the snapshot of another group first. The sender repeats its offer.
   */
  readonly phase:
    | "receiving"
    | "building"
    | "installed"
    | "refused"
    | "noRoom"
    | "damaged"
    | "waiting";
}

/** An envelope for a request or a notice (`envelope.ts`). */
export interface Ask {
  readonly type: "ask";
  readonly requestId: number;
  readonly body: Uint8Array;
}

/** An envelope for a response or a pulse (`envelope.ts`). */
export interface Answer {
  readonly type: "answer";
  readonly requestId: number;
  readonly body: Uint8Array;
}

/** Asks a member for a report about itself. */
export interface AskReport {
  readonly type: "askReport";
}

/** Answers `AskReport`. `members/node-report.ts` encodes `body`. */
export interface MemberReport {
  readonly type: "report";
  readonly body: Uint8Array;
}

/**
 * The leader of `term` asks a voter to promise that it elects no leader for a time (`server/replica/loop/read-lease.ts`).
 */
export interface LeaseRequest {
  readonly type: "leaseRequest";
  readonly term: Term;
  readonly round: number;
}

/** Answers `LeaseRequest`, and repeats its fields. The sender has made the promise. */
export interface LeaseGrant extends Omit<LeaseRequest, "type"> {
  readonly type: "leaseGrant";
}

export type SnapshotMessage = SnapshotOffer | SnapshotChunk | SnapshotProgress;

/** Raft's own `snapshot` message is not sent. `SnapshotOffer` takes its place. */
export type PeerMessage =
  | Exclude<Message, Snapshot>
  | Forward
  | ForwardRefused
  | SnapshotMessage
  | DiskReport
  | Ask
  | Answer
  | AskReport
  | MemberReport
  | LeaseRequest
  | LeaseGrant
  | RelayMessage;
