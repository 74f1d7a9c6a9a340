/** The interface of a simulation: a test uses the cluster, lets time pass and injects faults. */

import type { Client, Duration } from "../client/client.ts";
import type { Kind, Stub } from "../client/objects/kind.ts";

/** A function that uses a simulated cluster. It fails if it throws. */
export type Story = (lab: Lab) => Promise<void>;

/** @deprecated Use `Story`. */
export type FullStory = Story;

/** One node of the simulated cluster. */
export interface LabNode {
  readonly id: number;
  readonly isRunning: boolean;
  /** Asks only this node. */
  readonly kv: Client;
  /** An object on this node. The call is rejected if the node dies. */
  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M>;
  /** Ends the process and the machine, as a power failure does: what was not synced to the disk is lost. */
  kill(): void;
  /** Starts the node again, on the files that are left. */
  start(): void;
  /** The process stands still for this time. Its connections stay open. */
  pause(time: Duration): void;
  /** From now on, each sync to the disk takes this time. */
  slowDisk(sync: Duration): void;
  /** From now on, the disk has no free space. */
  fullDisk(): void;
  /** Moves the time of day of this machine by these milliseconds, or back if they are negative. `Date.now` is not affected. */
  shiftClock(ms: number): void;
}

/** The keyspace that has the data and the objects of a story. The settings are those of `kv keyspace create`. */
export interface LabKeyspace {
  /** Default: `test`. */
  readonly name?: string;
  /** Default: 1. */
  readonly shards?: number;
  /** The number of segments of a key that choose its shard. Default: 2. */
  readonly shardDepth?: number;
  /** Copies of each shard: 1, 3 or 5. Default: 3, or 1 with fewer than three nodes. */
  readonly replicas?: number;
}

/** One shard of the keyspace of a story. */
export interface LabShard {
  /** Its place in the keyspace, from 0. */
  readonly number: number;
  /** The nodes whose replicas vote. */
  readonly nodes: readonly LabNode[];
  /** The node that leads. While there is no leader, the node that led last. */
  readonly leader: LabNode;
  /**
   * Moves the replicas to the nodes with these ids, while the shard serves. Resolves when they vote and the first one leads.
   * Rejects if that takes a simulated minute, because nodes are down. If leaders avoid the first node, it resolves then.
   */
  move(nodes: readonly number[]): Promise<void>;
}

/** The argument of a story. */
export interface Lab {
  /** The seed of this run. */
  readonly seed: number;
  /** Simulated milliseconds since the beginning of the story. */
  readonly now: number;
  readonly nodes: readonly LabNode[];
  /** The node that leads; with a keyspace, its first shard. While there is no leader, the node that led last. */
  readonly leader: LabNode;
  /** The client of `kv/client`, for the keyspace if there is one. It asks another node if one does not answer. */
  readonly kv: Client;
  /** The shards of the keyspace. Empty without the option `keyspace`. */
  readonly shards: readonly LabShard[];
  /** The shard that has this key. The key of an object is `KIND/ID`. Throws without the option `keyspace`. */
  shardOf(key: string): LabShard;
  /** An object, called on a node that runs. The call is rejected if that node dies. */
  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M>;
  /** A number from 0 to less than 1, which the seed determines. */
  random(): number;
  /** Lets simulated time pass: at least a millisecond, as with a timer. */
  sleep(time: Duration): Promise<void>;
  /** Runs `work` several times at once, with the numbers from 0 on. */
  times<T>(count: number, work: (number: number) => Promise<T>): Promise<T[]>;
  /** Only nodes of one group reach each other: `partition([1], [2, 3])`. Clients reach all nodes. */
  partition(...groups: readonly (readonly number[])[]): void;
  /** Ends partitions and pauses, and repairs all disks. Nodes that are down stay down. */
  heal(): void;
  /**
   * Does what `sleep` does, but leaves out the time in which nothing happens, so days take a moment. Alarms, expiry, jobs and
   * the timers of the story fall due in order. From 0 to 3650 days.
   */
  skip(time: Duration): Promise<void>;
}

/** @deprecated Use `Lab`. */
export type FullLab = Lab;
