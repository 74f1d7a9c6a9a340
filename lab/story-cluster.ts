/** A simulated cluster, as a story uses it. `plain-cluster.ts` has one Raft group, and `keyspace-cluster.ts` has shards. */

import type { LabServer } from "./lab-server.ts";
import type { StoryWaits } from "./story-waits.ts";
import type { Trace } from "./world/trace.ts";

export interface StoryMachine {
  readonly id: number;
  /** The server in the running process. Null while the node is down. */
  server(): LabServer | null;
  isRunning(): boolean;
  /** The machine loses its power. */
  kill(): void;
  start(): void;
  pause(ms: number): void;
  slowDisk(syncMs: number): void;
  fullDisk(): void;
  readonly clock: { wallOffsetMs: number };
}

export interface StoryCluster {
  readonly waits: StoryWaits;
  readonly trace: Trace;
  readonly nodes: readonly StoryMachine[];
  /** Whether the story can begin. */
  readonly isReady: boolean;
  /** The node that leads the data of the story, or its first shard. While there is none, the node that led last. */
  readonly leaderId: number;
  start(): void;
  /** Runs the next event. Returns false if none is due by `endMs`. Throws if a check has failed. */
  step(endMs: number): boolean;
  /** Only nodes of one group reach each other. A node that no group names is alone. */
  partition(groups: readonly (readonly number[])[]): void;
  /** Ends partitions, pauses, and the faults of all disks. Nodes that are down stay down. */
  heal(): void;
  /** Closes the servers of all nodes, when the story has ended. */
  close(): void;
}
