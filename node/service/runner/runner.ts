/**
 * Runs the pending calls of objects when they are due: alarms, messages and deletions. `client/objects/call-rows.ts` has
 * their keys. Every process of a service has a runner.
 *
 *   shard-runner.ts  one *kind runner* for each kind and index of a shard, `due.call` and `due.send`, and the watch that wakes them
 *   kind-runner.ts   walks through the index in the order of time, and sleeps until its first key is due
 *   wrong-times.ts   corrects the times that a wrong clock has written
 *   duty.ts          says whether this node runs the due calls, or leaves them to another node
 *   call-tries.ts    tries one call, and stores its next try or its failure; a shard that is down delays no other one
 *   unserved-calls.ts  shows that calls wait for a kind that no process serves
 *   kind-search.ts   finds such kinds in the keys
 *   runner-shard.ts  the data of a shard: on this node, or on others
 *
 * The runner only decides when and where a call is tried. The try itself checks that the call is due, and removes it in the
 * transaction of its changes. So a runner that is wrong about the time or the leader costs work, but no call runs early or
 * counts twice. A runner stores nothing: after a crash, the index says what is left.
 *
 * A kind runner remembers one position, one time and the calls that it has begun. So neither its memory nor its idle work depends on the
 * number of pending calls.
 *
 * The *tick* comes each second. It makes the kind runners of new shards, and repairs what a timer cannot: a wall clock that has jumped, a
 * watch that has ended, a read that has failed.
 */

import type { AnyKind } from "../../../client/objects/kind.ts";
import type { Metric } from "../../../server/api/metrics/metrics.ts";
import type { Clock, Timer } from "../../../server/ports.ts";
import { CallCounts } from "./call-counts.ts";
import { RunnerLog } from "./runner-log.ts";
import { CallTries, type TriesOptions } from "./call-tries.ts";
import { DeliveryPauses } from "./delivery-pauses.ts";
import { tickMs } from "./kind-runner.ts";
import type { RunnerShard } from "./runner-shard.ts";
import { ShardRunner } from "./shard-runner.ts";

export interface RunnerOptions extends Omit<TriesOptions, "counts" | "log" | "pauses"> {
  readonly clock: Clock;
  readonly logError: (text: string) => void;
  readonly kinds: readonly AnyKind[];
  /** Empty on a standby, and while the keyspace does not exist. */
  readonly shards: () => readonly RunnerShard[];
}

export class Runner {
  readonly pauses: DeliveryPauses;
  readonly #options: RunnerOptions;
  readonly #counts: CallCounts;
  readonly #log: RunnerLog;
  readonly #tries: CallTries;
  /** By their Raft group. */
  readonly #shards = new Map<number, ShardRunner>();
  #timer: Timer | null = null;

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#counts = new CallCounts(options.kinds.map(({ name }) => name));
    this.#log = new RunnerLog(options.clock, options.logError);
    this.pauses = new DeliveryPauses(options.clock);
    this.#tries = new CallTries({
      ...options,
      pauses: this.pauses,
      counts: this.#counts,
      log: this.#log,
    });
  }

  start(): void {
    if (this.#options.kinds.length === 0) return;
    this.#timer = this.#options.clock.every(tickMs, () => this.#tick());
    this.#tick();
  }

  /** Begins no further call. A call that has begun ends with the client. */
  stop(): void {
    this.#timer?.cancel();
    this.#log.close();
    this.#tries.stop();
    this.#keep([]);
  }

  /** The calls that have begun and not ended, also after `stop`. */
  get begun(): readonly Promise<unknown>[] {
    return this.#tries.begun;
  }

  /** Whether the runner waits for an answer. */
  get isBusy(): boolean {
    for (const { isBusy } of this.#shards.values()) if (isBusy) return true;
    return false;
  }

  get metrics(): Metric[] {
    return this.#counts.metrics;
  }

  #tick(): void {
    this.#keep(this.#options.shards());
    for (const shard of this.#shards.values()) shard.tick();
    this.#log.tick();
  }

  /** Makes and stops runners, so that exactly these shards have one. */
  #keep(shards: readonly RunnerShard[]): void {
    const groups = new Set(shards.map(({ group }) => group));
    for (const [group, runner] of this.#shards) {
      if (groups.has(group)) continue;
      runner.stop();
      this.#shards.delete(group);
    }
    for (const shard of shards) {
      if (this.#shards.has(shard.group)) continue;
      const options = {
        ...this.#options,
        shard,
        tries: this.#tries,
        counts: this.#counts,
        log: this.#log,
      };
      this.#shards.set(shard.group, new ShardRunner(options));
    }
  }
}
