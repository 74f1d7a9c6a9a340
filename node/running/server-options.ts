/** The options and the events of `NodeServer`. */

import type { NodeConfig } from "../config/node-config.ts";
import type { Clock, LogStore, Network } from "../../server/ports.ts";
import type { Metric } from "../../server/api/metrics/metrics.ts";
import type { ObjectPort } from "../../server/domains/objects/store/object-port.ts";
import type { NodeObserver } from "../../server/replica/trace/observer.ts";

/** Functions that make the ports which take the place of the node's own. */
export interface Replacements {
  readonly network: ((own: Network) => Network) | undefined;
  readonly logStore: ((own: LogStore) => LogStore) | undefined;
  readonly clock: ((own: Clock) => Clock) | undefined;
}

export interface NodeServerOptions {
  readonly config: NodeConfig;
  /** Whether to open the HTTP port. */
  readonly hasHttp: boolean;
  /** Gets the lines of the log. */
  readonly print: (line: string) => void;
  /** Warnings for the beginning of the log. */
  readonly warnings: readonly string[];
  /** Limits of the program around the node, which `/v1/status` shows too. */
  readonly programLimits: Readonly<Record<string, number>>;
  /** Functions that hear of each step of the node. */
  readonly observe?: NodeObserver;
  /** The clock that `replace.clock` gets. Default: `systemClock`. */
  readonly ownClock?: Clock;
  readonly replace?: Replacements;
  /** Called when the role of this node or the leader has changed. */
  readonly leadershipChanged: () => void;
  /**
   * Called when the node cannot continue. It must not return before the process ends, or call `halt`. The files are
   * not closed: to close a database after a failed sync would delete what is needed to repair it.
   */
  readonly failed: (error: unknown) => void;
}

/** The replicated objects of a service in this process. */
export interface NodeObjects {
  /** The keyspace that stores them. */
  readonly keyspace: string;
  readonly port: ObjectPort;
  readonly metrics: () => readonly Metric[];
  /** For `kv health`. */
  readonly warnings?: () => readonly string[];
  /** Pauses the deliveries between shards. Default: this process delivers nothing. */
  readonly pauses?: { pause(signal: AbortSignal): Promise<void> };
}
