/**
 * # What the replicas of a node share
 *
 * The limits of a node were made for one Raft group. With 64 replicas, 64 times these limits would not fit into a machine.
 * So the replicas of a process, including group 0, share them in one of three ways:
 *
 *   - a *pool*   any replica may use what the others leave: waiting writes (`write-pool.ts`), responses, watchers, the history on disk,
 *                the room for backups (`disk-room.ts`)
 *   - a *part*   each replica gets an equal part, which changes with their number: caches and buffers (`limitsOfOne`)
 *   - a *permit* one replica at a time sends a snapshot, and one receives one (`snapshot-permits.ts`)
 *
 * A replica that is alone has all of each limit.
 */

import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import { ResponseBudget } from "../../budget/response-budget.ts";
import { NodeConditions } from "../condition/node-conditions.ts";
import { DiskRoom, type DiskShare } from "./disk-room.ts";
import { PermitQueue } from "./snapshot-permits.ts";
import { Traffic } from "./traffic.ts";
import { WritePool } from "./write-pool.ts";

/** A replica with open files. */
export interface Sharer {
  readonly watcherCount: () => number;
  readonly historyBytes: () => number;
  /** Default: it needs no disk space. */
  readonly disk?: DiskShare;
  /** The caches of its files may have this part of their usual size, from 0 to 1. */
  readonly resize: (part: number) => void;
}

export class SharedResources {
  /** The limits of each replica. They change with the number of replicas, so read them when they are needed. */
  readonly limits: Limits;
  readonly conditions: NodeConditions;
  readonly writes: WritePool;
  readonly traffic: Traffic = new Traffic();
  readonly diskRoom: DiskRoom;
  readonly responses: ResponseBudget;
  readonly snapshotPermits: { readonly sending: PermitQueue; readonly receiving: PermitQueue };
  readonly #whole: Limits;
  readonly #sharers = new Set<Sharer>();
  #diskShares: readonly DiskShare[] = [];
  #cachePart = 1;

  /** `limits` are those of the whole node. `processorMs` returns the processor time that the process has used. */
  constructor(limits: Limits, clock: Clock, processorMs?: () => number) {
    this.conditions = new NodeConditions(clock, processorMs);
    this.#whole = limits;
    this.limits = { ...limits };
    this.writes = new WritePool(limits.pendingWriteBytesMax, () => this.#sharers.size);
    this.responses = new ResponseBudget(limits, clock);
    this.diskRoom = new DiskRoom(clock, () => this.#diskShares);
    this.snapshotPermits = { sending: new PermitQueue(limits), receiving: new PermitQueue(limits) };
  }

  /** A node without group 0 serves no keyspace, so the snapshots of that group wait for no permit. */
  get ofFirstGroup(): Pick<
    SharedResources,
    "diskRoom" | "conditions" | "responses" | "traffic" | "writes"
  > {
    const { diskRoom, conditions, responses, traffic, writes } = this;
    return { diskRoom, conditions, responses, traffic, writes };
  }

  get hasSeveral(): boolean {
    return this.#sharers.size > 1;
  }

  join(sharer: Sharer): void {
    sharer.resize(this.#cachePart);
    this.#sharers.add(sharer);
    this.#divide();
  }

  /** Call it before the files of the replica are closed. Further calls do nothing. */
  leave(sharer: Sharer): void {
    if (this.#sharers.delete(sharer)) this.#divide();
  }

  /** The watchers of all replicas. */
  get watcherCount(): number {
    let count = 0;
    for (const sharer of this.#sharers) count += sharer.watcherCount();
    return count;
  }

  /**
   * The size that a history of `ownBytes` may have, if all may have `bytesMax` together: what the others leave, and at least
   * an equal part. If small histories grow, a large one gives way.
   */
  historyBytesMax(bytesMax: number, ownBytes: number): number {
    if (!this.hasSeveral) return bytesMax;
    let allBytes = 0;
    for (const sharer of this.#sharers) allBytes += sharer.historyBytes();
    return Math.max(bytesMax / this.#sharers.size, bytesMax - (allBytes - ownBytes));
  }

  #divide(): void {
    this.#diskShares = [...this.#sharers].flatMap(({ disk }) => disk ?? []);
    const count = Math.max(1, this.#sharers.size);
    const { flushFactor } = this.limits;
    Object.assign(this.limits, limitsOfOne(this.#whole, count));
    const part = cachePartOf(count);
    if (part === this.#cachePart && flushFactor === this.limits.flushFactor) return;
    this.#cachePart = part;
    for (const sharer of this.#sharers) sharer.resize(part);
  }
}

/** All replicas together have at most the caches and buffers of this many replicas that are alone. */
const cacheBudget = 4;

/** A power of two, so that few new replicas change it. Each change empties caches. */
const cachePartOf = (replicas: number): number =>
  Math.min(1, cacheBudget / 2 ** Math.ceil(Math.log2(replicas)));

/** `part` of `whole`, but at least `min`, unless `whole` itself is less. */
const partOf = (whole: number, part: number, min: number): number =>
  Math.max(Math.floor(whole * part), Math.min(whole, min));

/** The limits that depend on the number of replicas. Below the minimums, a replica would do much more work for a write. */
function limitsOfOne(whole: Limits, replicas: number): Partial<Limits> {
  const queue = (name: keyof Limits): number =>
    partOf(whole[name], 1 / replicas, whole.appendBytesMax);
  const cache = (name: keyof Limits, min: number): number =>
    partOf(whole[name], cachePartOf(replicas), min);
  return {
    uncommittedBytesMax: queue("uncommittedBytesMax"),
    inflightBytesMax: queue("inflightBytesMax"),
    flushBytes: cache("flushBytes", 128 << 10),
    flushFactor: partOf(whole.flushFactor, 1 / replicas, 1),
    checkpointBytes: cache("checkpointBytes", 4 << 20),
    watchChangesMax: cache("watchChangesMax", 1_024),
    watchBytesMax: cache("watchBytesMax", 256 << 10),
    historySegmentChanges: cache("historySegmentChanges", 4_096),
    logTailBytesMin: cache("logTailBytesMin", 1 << 20),
    logBytesMax: cache("logBytesMax", 8 << 20),
  };
}
