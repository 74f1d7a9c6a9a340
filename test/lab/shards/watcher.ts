/**
 * A program that watches the keys of all shards, after a listing or from now on. It must see every later change once, and those
 * of one shard in the order of its log. Sometimes it leaves the watch, and begins another one at the place of its last change.
 */

import type { Change, Client } from "../../../client/client.ts";
import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import { claim } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { WatchModel } from "../client/programs/watches.ts";
import type { ShardWorld } from "./world.ts";

const prefix = "row/";

interface Place {
  /** The next watch begins here. */
  readonly since: readonly number[];
  /** By shard. */
  readonly models: readonly WatchModel[];
}

export class ShardWatcher {
  readonly #world: ShardWorld;
  readonly #kv: Client;
  /** Null until a listing or a change has told it. */
  #place: Place | null = null;

  constructor(world: ShardWorld, kv: Client) {
    this.#world = world;
    this.#kv = kv;
  }

  /** A committed change that the watcher has not seen. Null if there is none. */
  get owed(): string | null {
    return this.#place?.models.find(({ owed }) => owed !== null)?.owed ?? null;
  }

  /** Resolves when the client is closed. */
  async run(): Promise<void> {
    for (;;) {
      try {
        if (this.#place === null && this.#world.random.stream("watchers").float() < 0.7)
          await this.#list();
        await this.#watch();
      } catch (error) {
        const { code } = this.#world.excused(error, "compacted", "aborted");
        if (code === "aborted") return;
        if (code === "compacted") this.#place = null;
        await this.#world.waits.sleep(100);
      }
    }
  }

  #placeAt(since: readonly number[]): Place {
    const models = this.#world.shards.map(({ group, number }) => {
      const revision = must(since[number], "there is a revision for each shard");
      return new WatchModel(this.#world.changesOf(group), { prefix, since: revision });
    });
    return { since, models };
  }

  async #list(): Promise<void> {
    const listing = this.#kv.list({ prefix });
    const listed = new Map((await Array.fromAsync(listing)).map((entry) => [entry.key, entry]));
    for (const { group, number } of this.#world.shards) {
      const [changes, revision = 0] = [this.#world.changesOf(group), listing.revisions[number]];
      for (const row of changes.rowsAt(revision, (key) => key.startsWith(prefix))) {
        const isTold = changes.lastChange(row.key, revision, Infinity) !== null;
        claim(
          isTold || listed.get(row.key)?.revision === row.revision,
          () => `a listing and the watch after it lack ${row.key} of revision ${row.revision}`,
        );
      }
    }
    this.#place = this.#placeAt(listing.revisions);
  }

  async #watch(): Promise<void> {
    const { coverage } = this.#world;
    const random = this.#world.random.stream("watchers");
    const from = this.#place && { since: this.#place.since };
    if (from === null) coverage.add("a watch begins without a revision");
    /** The shards whose last revision has further changes. */
    const unfinished = new Set<number>();
    try {
      for await (const change of this.#kv.watch({ prefix, ...from })) {
        const shard = shardOfRevision(change.revision);
        this.#take(change, shard);
        if (change.last) unfinished.delete(shard);
        else unfinished.add(shard);
        if (unfinished.size === 0 && random.float() < 0.03) break;
      }
      coverage.add("a program leaves a watch");
    } finally {
      // The next watch would repeat the first changes of such a revision.
      if (unfinished.size > 0) this.#place = null;
    }
  }

  #take(change: Change, shard: number): void {
    const { revision, revisions } = change;
    const { models } = this.#place ?? this.#placeAt(revisions.with(shard, revision - 1));
    must(models[shard], "a revision names its shard").take(change);
    this.#place = { since: revisions, models };
    this.#world.coverage.add("a watch yields a change");
  }
}
