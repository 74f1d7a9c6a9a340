/** The options of a simulation with keyspaces, and what its processes need besides their `Surroundings`. */

import type { Limits } from "../../server/limits.ts";
import type { Network } from "../../server/ports.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Relay } from "../../server/replica/relay/relay.ts";
import type { ProcessOptions } from "../process/options.ts";
import type { SimProcess } from "../process/process.ts";
import type { CommittedChanges } from "../state/changes.ts";
import type { GroupChecks } from "./group-checks.ts";
import type { GroupProcess } from "./group-process.ts";

export interface GroupClusterOptions {
  readonly nodeCount: number;
  readonly limits: Limits;
  /** Mean time of a sync in the background. */
  readonly syncMs: number;
  readonly latencyMs: number;
  readonly logSizes: ProcessOptions["logSizes"];
  /** Each replica keeps a history on its disk, for watchers and for reads at a revision. Default: false. */
  readonly hasHistory?: boolean;
  /** Default: work takes no time, and the time of a sync varies. */
  readonly costs?: AssumedCosts;
}

/** The time that the one thread of a node needs for its work. With these, each sync takes `syncMs`. */
export interface AssumedCosts {
  /** To send or to receive an append. */
  readonly appendMs: number;
  /** To store and apply an entry. */
  readonly entryMs: number;
  /** Syncs block the thread, as they do on a node without keyspaces. */
  readonly blocksForSyncs: boolean;
}

export interface GroupWorld {
  readonly checks: GroupChecks;
  /** Records the committed changes of a shard. Null if no check needs them. */
  changesOf(group: number): CommittedChanges | null;
  /** Called when a process has started. Returns the relay of the server that takes its requests. */
  serve(process: GroupProcess): Pick<Relay, "receive" | "disconnected">;
  /** Default: the nodes have no zones. */
  zoneOf?(id: NodeId): string;
  /** Only the world of a standby has this. It gives each group the link to its source, in place of the network. */
  linkOf?(process: GroupProcess, group: number): Network;
  /** Called before a process handles a message. */
  receiving?(machine: SimProcess, message: PeerMessage): void;
  /** Ends the simulation with an error that no fault explains. */
  fail(error: unknown): void;
}
