/** The kind runners of one shard. They share one watcher, because the clients of the node need the others. */

import { callsPrefix, indexPrefix } from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import type { Watcher } from "../../../server/replica/watch/watcher.ts";
import type { Watches } from "../../../server/replica/watch/watches.ts";
import { KindSearch } from "./kind-search.ts";
import { KindRunner, type KindRunnerOptions } from "./kind-runner.ts";
import type { ReplicaView } from "./runner-shard.ts";
import { UnservedCalls, unservedKinds, type UnservedOptions } from "./unserved-calls.ts";
import { WrongTimes, type WrongTimesOptions } from "./wrong-times.ts";

export interface ShardRunnerOptions
  extends Omit<KindRunnerOptions, "name" | "kind">, WrongTimesOptions {
  readonly kinds: readonly AnyKind[];
  readonly log: UnservedOptions["log"];
  readonly counts: UnservedOptions["counts"];
}

/** Matches the part of an index key before its time. */
const indexPrefixForm = /^[^/]+\/\/\/due\.[a-z]+\./;
/** Maximum number of kinds that get a kind runner because the search has found them. */
const foundKindsMax = 100;

export class ShardRunner {
  readonly #options: ShardRunnerOptions;
  /** By the prefix of their index. */
  readonly #kindRunners = new Map<string, KindRunner[]>();
  readonly #prefixes: readonly string[];
  readonly #wrongTimes: WrongTimes;
  readonly #search = new KindSearch();
  #foundCount = 0;
  #open: { readonly watches: Watches; readonly watcher: Watcher } | null = null;

  constructor(options: ShardRunnerOptions) {
    this.#options = options;
    this.#wrongTimes = new WrongTimes(options);
    const unserved = unservedKinds(options.kinds);
    this.#prefixes = [...options.kinds.map(({ name }) => name), ...unserved].map(callsPrefix);
    for (const kind of options.kinds) {
      for (const name of ["due.call", "due.send"] as const) {
        this.#addKindRunner({ ...options, name, kind });
      }
    }
    for (const name of unserved) this.#addUnserved(name);
  }

  #addUnserved(name: string): void {
    const options = this.#options;
    // Only a node with a replica looks at these calls.
    const shard = { ...options.shard, fetchKeys: null };
    const kind = { name, initial: {}, methods: {} };
    this.#addKindRunner({
      ...options,
      name: "due.call",
      kind,
      shard,
      tries: new UnservedCalls(options),
    });
  }

  /** The kind runner of a kind that is found has no watch. It sees new calls when it returns to the start of its index. */
  #searchKinds(replica: ReplicaView): void {
    const { clock, log } = this.#options;
    try {
      for (const name of this.#search.runSlice(replica, clock.monotonicMs())) {
        if (this.#kindRunners.has(indexPrefix(name, "due.call"))) continue;
        if (this.#foundCount++ < foundKindsMax) this.#addUnserved(name);
      }
    } catch (error) {
      log.waiting("other kinds", error);
    }
  }

  #addKindRunner(options: KindRunnerOptions): void {
    const kindRunner = new KindRunner(options);
    const ofDates =
      options.name === "due.call" ? [new KindRunner({ ...options, isForDates: true })] : [];
    this.#kindRunners.set(kindRunner.prefix, [kindRunner, ...ofDates]);
  }

  *#allKindRunners(): Generator<KindRunner> {
    for (const kindRunners of this.#kindRunners.values()) yield* kindRunners;
  }

  get isBusy(): boolean {
    for (const { isBusy } of this.#allKindRunners()) if (isBusy) return true;
    return this.#wrongTimes.isBusy;
  }

  tick(): void {
    const replica = this.#options.shard.replica();
    const isWatched = this.#follow(replica?.watches ?? null);
    if (replica !== null) this.#searchKinds(replica);
    for (const kindRunner of this.#allKindRunners()) kindRunner.tick(replica, isWatched);
    void this.#wrongTimes.correct();
  }

  stop(): void {
    this.#follow(null);
    this.#wrongTimes.forget();
    for (const kindRunner of this.#allKindRunners()) kindRunner.stop();
  }

  /**
   * Watches this replica from now on, or none. Returns true if it has watched the replica without a gap since the last
   * call. A watch ends with a snapshot or a repair, and cannot begin while the node has too many watchers.
   */
  #follow(watches: Watches | null): boolean {
    if (this.#open?.watches === watches && this.#open.watcher.end === null) return true;
    this.#open?.watcher.close();
    const opened = watches?.open({ kind: "prefixes", prefixes: this.#prefixes }, null, false);
    this.#open = watches && opened?.ok ? { watches, watcher: opened.watcher } : null;
    if (this.#open !== null) this.#listen(this.#open.watcher);
    return false;
  }

  #listen(watcher: Watcher): void {
    watcher.take((batch) => {
      if (typeof batch === "string") return;
      const changes = batch.filter((event) => event.type !== "progress");
      for (const { type, key } of changes) {
        if (type !== "put") continue;
        for (const kindRunner of this.#kindRunners.get(indexPrefixForm.exec(key)?.[0] ?? "") ?? [])
          kindRunner.written(key);
      }
      if (changes.length > 0) this.#wrongTimes.check(changes);
      this.#listen(watcher);
    });
  }
}
