/**
 * Runs the pending calls of objects when they are due: alarms, messages and deletions. `client/objects/call-rows.ts` has
 * their keys. Every process of a service has a runner.
 *
 *   runner.ts        one *lane* for each shard, kind and index: `due.call` and `due.send`
 *   lane.ts          walks through the index in the order of time, and sleeps until its first key is due
 *   index-watch.ts   wakes the lane if an earlier key is written
 *   duty.ts          says whether this node runs the due calls, or leaves them to another node
 *   call-tries.ts    tries one call, and stores its next try or its failure
 *   deliveries.ts    keeps a shard that is down from delaying the messages to other shards
 *   runner-shard.ts  the data of a shard: on this node, or on others
 *
 * The runner only decides when and where a call is tried. The try itself checks that the call is due, and removes it in the
 * transaction of its changes. So a runner that is wrong about the time or the leader costs work, but no call runs early or
 * counts twice. A runner stores nothing: after a crash, the index says what is left.
 *
 * A lane remembers one position, one time and the calls that it has begun. So neither its memory nor its idle work depends on the
 * number of pending calls.
 *
 * The *tick* comes each second. It makes the lanes of new shards, and repairs what a timer cannot: a wall clock that has jumped, a
 * watch that has ended, a read that has failed.
 */

import type { AnyKind } from "../../../client/objects/object-run.ts";
import type { Metric } from "../../../server/api/metrics/metrics.ts";
import type { Timer } from "../../../server/ports.ts";
import { CallCounts } from "./call-counts.ts";
import { CallTries, type TriesOptions } from "./call-tries.ts";
import { IndexLane, tickMs } from "./lane.ts";
import type { RunnerShard } from "./runner-shard.ts";

export interface RunnerOptions extends Omit<TriesOptions, "counts"> {
  readonly kinds: readonly AnyKind[];
  /** Empty on a standby, and while the keyspace does not exist. */
  readonly shards: () => readonly RunnerShard[];
}

export class Runner {
  readonly #options: RunnerOptions;
  readonly #counts: CallCounts;
  readonly #tries: CallTries;
  /** By the Raft group of their shard. */
  readonly #lanes = new Map<number, readonly IndexLane[]>();
  #timer: Timer | null = null;

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#counts = new CallCounts(options.kinds.map(({ name }) => name));
    this.#tries = new CallTries({ ...options, counts: this.#counts });
  }

  start(): void {
    if (this.#options.kinds.length === 0) return;
    this.#timer = this.#options.clock.every(tickMs, () => this.#tick());
    this.#tick();
  }

  /** Begins no further call. A call that has begun ends with the client. */
  stop(): void {
    this.#timer?.cancel();
    this.#keep([]);
  }

  /** Whether the runner waits for an answer. */
  get isBusy(): boolean {
    for (const lanes of this.#lanes.values()) if (lanes.some(({ isBusy }) => isBusy)) return true;
    return false;
  }

  get metrics(): Metric[] {
    return this.#counts.metrics;
  }

  #tick(): void {
    this.#keep(this.#options.shards());
    for (const lanes of this.#lanes.values()) for (const lane of lanes) lane.tick();
  }

  /** Makes and stops lanes, so that exactly these shards have some. */
  #keep(shards: readonly RunnerShard[]): void {
    const groups = new Set(shards.map(({ group }) => group));
    for (const [group, lanes] of this.#lanes) {
      if (groups.has(group)) continue;
      for (const lane of lanes) lane.stop();
      this.#lanes.delete(group);
    }
    for (const shard of shards) {
      if (!this.#lanes.has(shard.group)) this.#lanes.set(shard.group, this.#lanesOf(shard));
    }
  }

  #lanesOf(shard: RunnerShard): IndexLane[] {
    const { clock, kinds } = this.#options;
    return kinds.flatMap((kind) =>
      (["due.call", "due.send"] as const).map(
        (name) => new IndexLane({ name, kind, shard, clock, tries: this.#tries }),
      ),
    );
  }
}
