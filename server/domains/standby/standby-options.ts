/** What a standby needs from the program around it, and what it tells about itself. */

import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Clock } from "../../ports.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { LogReader } from "../../raft/log-view.ts";
import type { StateMachine } from "../../state/port/port.ts";
import type { StandbyState } from "../../store/standby.ts";
import type { HeldRelease } from "../../state/features/known-features.ts";
import type { SendRate } from "./send-rate.ts";
import type { Source } from "./source.ts";

/** The node that follows, and its files. */
export interface StandbyReplica {
  receive(from: NodeId, message: PeerMessage, incarnation: string): void;
  readonly leadership: { readonly term: number };
  readonly info: { readonly commitIndex: Index };
  readonly machine: Pick<StateMachine, "applied" | "entryChainChecksum" | "stateChecksum">;
}

export interface StandbyOptions {
  readonly clock: Clock;
  readonly source: Source;
  /** The addresses of the source, at least one. The members that this node learns from the log are among them. */
  readonly addresses: () => readonly string[];
  /** Null while damaged files are replaced. */
  readonly running: () => { readonly replica: StandbyReplica; readonly log: LogReader } | null;
  /** The state of this node differs from that of the source. */
  readonly differs: (detail: string) => void;
  /** The limit that all streams of the node share. The source limits only each of them. Default: no limit. */
  readonly pace?: () => SendRate | null;
  /** Minimum time between two requests for the newest entry of the source. Default: 0. */
  readonly questionPauseMs?: () => number;
  /** Whether a copy may begin now. Default: it may. */
  readonly mayCopy?: () => boolean;
  /** The number of the source's nodes that have the data. Default: one for each address. */
  readonly holders?: () => number;
  /** The node's `--features-of`. */
  readonly featuresOf?: HeldRelease | null;
  /** The features that this node knows. Default: the features of the release `featuresOf`. */
  readonly features?: readonly string[];
  readonly log: { info(text: string): void; warn(text: string): void };
}

export interface StandbyStatus {
  readonly state: StandbyState;
  /** The address of the source that is used, or that is tried next. */
  readonly source: string;
  /** Why the last connection ended; null while there is one. */
  readonly problem: string | null;
  /** The newest entry of the source that this node has heard of. */
  readonly sourceIndex: Index;
  readonly appliedIndex: Index;
  readonly receivedBytes: number;
  readonly copies: number;
}
