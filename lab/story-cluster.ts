/** A simulated cluster, as a story uses it. `plain-cluster.ts` has one Raft group, and `keyspace-cluster.ts` has shards. */

import type { LabServer } from "./lab-server.ts";
import type { SimCluster } from "./process/cluster.ts";
import type { StoryWaits } from "./story-waits.ts";

type Machines = "machines" | "network" | "trace" | "startNode" | "step" | "healAll";

export interface StoryCluster extends Pick<SimCluster, Machines> {
  readonly waits: StoryWaits;
  /** Whether the story can begin. */
  readonly isReady: boolean;
  /** The node that leads the data of the story, or its first shard. While there is none, the node that led last. */
  readonly leaderId: number;
  start(): void;
  /** The server in the running process of the node. Null while the node is down. */
  serverOf(id: number): LabServer | null;
  /** Closes the servers of all nodes, when the story has ended. */
  close(): void;
}
