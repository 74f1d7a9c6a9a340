/** The configuration and the ports that the parts of a `NodeServer` share. */

import type { Clock } from "../../server/ports.ts";
import type { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import type { Hooks } from "../../server/replica/trace/hooks.ts";
import type { NodeConfig } from "../config/node-config.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import type { Log } from "../process/log.ts";

export interface NodeContext {
  readonly clock: Clock;
  readonly config: NodeConfig;
  readonly hooks: Hooks | null;
  readonly log: Log;
  /** What the replicas of this process share, including that of group 0. */
  readonly shared: SharedResources;
  /** Null until the directory is open. */
  readonly directory: () => NodeDirectory | null;
  /** Called if the node cannot continue. */
  readonly failed: (error: unknown) => void;
}
