/** The surroundings that the machines of a simulation with keyspaces share. */

import type { Limits } from "../../server/limits.ts";
import type { Network } from "../../server/ports.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Relay } from "../../server/replica/relay/relay.ts";
import type { LogSizes } from "../../storage/directory/group-files.ts";
import type { CommittedChanges } from "../state/changes.ts";
import type { SimNetwork } from "../world/network.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimTime } from "../world/time.ts";
import type { Coverage, Trace } from "../world/trace.ts";
import type { GroupChecks } from "./group-checks.ts";
import type { GroupProcess } from "./group-process.ts";

export interface GroupClusterOptions {
  readonly nodeCount: number;
  readonly limits: Limits;
  /** Mean time of a sync in the background. */
  readonly syncMs: number;
  readonly latencyMs: number;
  readonly logSizes: LogSizes;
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
  readonly options: GroupClusterOptions;
  readonly time: SimTime;
  readonly random: SeededRandom;
  readonly network: SimNetwork;
  readonly trace: Trace;
  readonly coverage: Coverage;
  readonly checks: GroupChecks;
  readonly clusterId: string;
  /** The members of group 0. They do not change. */
  readonly members: Configuration;
  isUp(id: NodeId): boolean;
  /** Records the committed changes of a group. Null if no check needs them. */
  changesOf(group: number): CommittedChanges | null;
  /** Called when a process has started. Returns the relay of the part that takes its requests. */
  serve(process: GroupProcess): Pick<Relay, "receive" | "disconnected">;
  /** Only the world of a standby has this. It gives each group the link to its source, in place of the network. */
  linkOf?(process: GroupProcess, group: number): Network;
  /** Called when the process of a node has ended. */
  died(id: NodeId): void;
  /** Ends the simulation with an error that a promise has caught. */
  fail(error: unknown): void;
}
