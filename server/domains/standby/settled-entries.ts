/**
 * A log shows no deliveries from before its first entry: those of a whole copy, and those that were trimmed. They do no harm if
 * they are *settled*: each shard of the keyspace has since had all entries of its source, and so all earlier steps of a delivery.
 *
 *   1. Note the last entry of each shard, and the time.
 *   2. When the source has confirmed a later state of each shard, the noted entries are settled.
 *
 * The result is stored when a log no longer begins at the stored entry, because a standby may restart without its source.
 */

import type { Clock } from "../../ports.ts";
import type { Shard } from "../../state/catalog/catalog.ts";
import type { OfferedReplica } from "./offer.ts";

/** The last settled entry, by group. */
export type SettledIndexes = Readonly<Record<number, number>>;

export interface SettledStore {
  readonly read: () => SettledIndexes;
  readonly save: (indexes: SettledIndexes) => void;
}

export type RunningShard = Pick<OfferedReplica, "replica" | "log"> & { readonly shard: Shard };

interface NotedEntries {
  readonly monotonicMs: number;
  readonly indexes: SettledIndexes;
}

/** The first entry of a group only begins the term of its first leader. */
const beginsAfter = ({ shard, log }: RunningShard, indexes: SettledIndexes): boolean =>
  log.firstIndex - 1 > (indexes[shard.group] ?? shard.start.index + 1);

export class SettledEntries {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #store: SettledStore | undefined;
  #settled: SettledIndexes;
  /** By the groups of a keyspace. */
  readonly #noted = new Map<string, NotedEntries>();

  constructor(clock: Pick<Clock, "monotonicMs">, store?: SettledStore) {
    this.#clock = clock;
    this.#store = store;
    this.#settled = store?.read() ?? {};
  }

  /** Whether the shard has entries that are neither in its log nor settled. */
  hasUnknown(running: RunningShard): boolean {
    return beginsAfter(running, this.#settled);
  }

  /** Call it regularly with all shards of one keyspace. */
  advance(shards: readonly RunningShard[]): void {
    const key = shards.map(({ shard }) => shard.group).join();
    const [noted, monotonicMs] = [this.#noted.get(key), this.#clock.monotonicMs()];
    const isConfirmed =
      noted !== undefined &&
      shards.every(({ replica }) => !replica.info.isOlderThan(monotonicMs - noted.monotonicMs));
    if (isConfirmed) this.#settled = { ...this.#settled, ...noted.indexes };
    if (!noted || isConfirmed || shards.some((each) => beginsAfter(each, noted.indexes))) {
      const lasts = shards.map(({ shard, log }) => [shard.group, log.lastIndex] as const);
      this.#noted.set(key, { monotonicMs, indexes: Object.fromEntries(lasts) });
    }
    // A replica asks its source more often while its age is read.
    if (shards.some((each) => this.hasUnknown(each)))
      for (const { replica } of shards) void replica.info.ageMs;
    const stored = this.#store?.read() ?? {};
    if (shards.some((each) => beginsAfter(each, stored) && !this.hasUnknown(each)))
      this.#store?.save(this.#settled);
  }
}
