/**
 * The parts of a replica that the core offers to a domain. None of them checks rights. A domain builds its port on
 * `ReplicaAccess`, and the gate guards that port (`domain-ports.ts`). `server/app/replica-store.ts` implements both interfaces.
 */

import type { ResponseBudget } from "../../budget/response-budget.ts";
import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import type { MachineNumber } from "../../state/commands/command-header.ts";
import type {
  CommandResult,
  PlainCommand,
  Query,
  QueryResult,
} from "../../state/commands/command.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import type { Feature } from "../../state/features/known-features.ts";
import type { Failure, Result } from "../../store/failure.ts";
import type { OnceOptions, PageOfRows, QueryAnswer, ReadOptions } from "../../store/options.ts";
import type { Store } from "../../store/store.ts";
import type { WatchAnswer } from "../../store/watching.ts";
import type { Index } from "../../raft/entry.ts";
import type { Moment } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";
import type { KeyFollower } from "../../state/port/changes.ts";
import type { Memos } from "../../state/rows/memos.ts";

/** The replica on which an operation runs. An operation uses it only for hidden rows, after its port has allowed the request. */
export interface LocalReplica extends Pick<Store, "get" | "getMany" | "list" | "transact"> {
  /** The time by which keys expire. If it is not `isRecent`, this node may be behind. */
  readonly logTime: { readonly ms: number; readonly isRecent: boolean };
  /** Whether this node has yet to hear the clocks of the other members. */
  readonly awaitsClocks: boolean;
  /** The listeners for the news of applied entries. Missing until the replica has a state, and new after a repair. */
  readonly listeners: Memos | undefined;
  /** The time of day on which most members agree. `ownMs` is the wall clock of this node. */
  agreedWallMs(ownMs: number): number;
  /** Whether this replica knows that the feature is in force. */
  hasFeature(feature: Feature): boolean;
  /** Returns a part that a domain keeps in memory for this replica. `make` names the part, and is called once. */
  part<Part>(make: (replica: ReplicaAccess) => Part): Part;
}

/** A rejection that any command can get is a failure, and no result. */
type Written = Result<{
  readonly result: Exclude<
    CommandResult,
    { readonly op: "refused" | "mismatch" | "expired" | "large" }
  >;
}>;

/** An encoded command of another machine than that of keys. */
export interface MachineCommand {
  readonly machine: MachineNumber;
  readonly bytes: Uint8Array;
  /** Returns the bytes that are equal in a repeated request, if `bytes` are not. */
  readonly repeated?: () => Uint8Array;
}

export interface ReplicaAccess extends Pick<Store, "list" | "count"> {
  readonly clock: Clock;
  readonly limits: Limits;
  readonly responses: ResponseBudget;
  readonly hasFeature: LocalReplica["hasFeature"];
  /** The lack of space that pauses background work. */
  readonly shortage: () => "quota" | "disk" | undefined;

  /** Writes a command of the machine of keys. */
  readonly write: (command: PlainCommand, options: OnceOptions) => Promise<Written>;
  readonly writeTo: (command: MachineCommand, options: OnceOptions) => Promise<Written>;
  readonly observe: (observer: WriteObserver) => void;

  readonly read: (query: Query, options: ReadOptions) => Promise<QueryAnswer>;
  /** Calls `read` when the rows of `queries` are fetched and its response has room. All its queries see one moment. It may be called again. */
  readonly readNow: <T>(
    queries: readonly Query[],
    read: (look: (query: Query) => Result<{ readonly answer: QueryResult }>) => T,
  ) => Promise<T | Failure>;
  /** With `hidesPastDates`, deletes the keys of a page that are past their date, and omits them. `list` does this itself. */
  readonly withLiveRows: <Page extends PageOfRows>(
    page: Page,
    options: ReadOptions,
  ) => Promise<Page | Failure>;
  /** Reports each later change of a key to `follower`, while its entry is applied. */
  readonly follow: (follower: KeyFollower) => Result<Following>;
  /** Reports changes of these keys, even hidden ones. */
  readonly watchKeys: (keys: readonly string[], signal: AbortSignal) => Promise<WatchAnswer>;

  /** Whether the tokens may have changed without this node. */
  readonly isBehind: () => boolean;
  /** Waits until this node has applied every write that was acknowledged before, or returns why it has not. A standby does not wait. */
  readonly refresh: () => Promise<Failure | null>;
  /** Like `refresh`, but fails on a standby. */
  readonly becomeNewest: () => Promise<Failure | null>;
}

/** The instant at which a follower has begun. */
export interface Following {
  readonly revision: Index;
  /** The time of day is an estimate if it is unknown. While dates are held, it is undefined, so no date has passed. */
  readonly now: Moment;
  /** False if no row is overdue at `now`. */
  readonly mayHaveOverdue: boolean;
  /** Gives the row its `ttlMs` at `now`. */
  readonly withTimeLeft: (row: Row) => Row;
  /** False after a repair has replaced the replica. The follower does not hear of that. */
  readonly isCurrent: () => boolean;
  readonly end: () => void;
}

/** Follows the transactions that this node sends to the log, before they are committed. */
export interface WriteObserver {
  /** Called when the transaction has its place among the writes of this node. */
  proposed(transaction: TransactionCommand): void;
  leadershipChanged(): void;
}
