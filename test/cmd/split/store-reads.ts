/** Reads all data of a keyspace from its state machines, in a form that does not depend on the number of shards. */

import * as assert from "uvu/assert";
import {
  revisionsOfShard,
  shardOfKey,
  shardOfRevision,
  shardOfSelection,
  type ShardLayout,
} from "../../../client/wire/shard-key.ts";
import { must } from "../../../server/base/assert.ts";
import { planOf } from "../../../server/domains/series/store/plan.ts";
import type { ExpiredResult, ListResult } from "../../../server/state/commands/command.ts";
import { encodeIndexCommand } from "../../../server/domains/indexes/state/field-index.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";
import { encodeResult } from "../../../server/state/commands/result-codec.ts";
import type { Row } from "../../../server/state/commands/row.ts";
import type { SeriesNamesResult } from "../../../server/domains/series/state/series-command.ts";
import { indexListIn } from "../../../server/domains/indexes/state/index-list.ts";
import { entriesPrefix, textOf } from "../../../server/domains/indexes/state/index-rows.ts";
import { dueSlices } from "../../../server/domains/indexes/state/slices.ts";
import { recordKeyOf } from "../../../server/domains/jobs/state/job-record.ts";
import { orphansPrefix } from "../../../server/domains/jobs/state/orphans.ts";
import { recapExcessPrefix } from "../../../server/domains/jobs/state/sheet-codec.ts";
import { leasesPrefix } from "../../../server/domains/jobs/state/taken-jobs.ts";
import {
  isHidden,
  leaseKey,
  leaseOfKey,
  leasePrefix,
  placeKey,
  queuePrefix,
  tokenOfPlace,
} from "../../../server/state/rows/hidden-rows.ts";
import { keptLevelsIn, levelsKey } from "../../../server/domains/series/state/series-levels.ts";
import { headKey, streamPrefix } from "../../../server/domains/streams/state/stream-rows.ts";
import { sweepKey } from "../../../server/domains/streams/state/stream-sweep.ts";
import type { KeyValueStore } from "../../../storage/state/key-value-store.ts";
import { framed, wholeQuery } from "../../storage/store-scene.ts";
import {
  droppedTtlMs,
  firstDateMs,
  indexPrefixes,
  lockNames,
  written,
  type DrawnStore,
} from "./drawn-store.ts";
import { framedFor, runIn } from "./split-files.ts";

const dayMs = 86_400_000;
const numberOf = (store: KeyValueStore): number => shardOfRevision(store.applied.appliedIndex);
const rowIn = (store: KeyValueStore, key: string) => store.readRows((rows) => rows.get(key));

export function listed(store: KeyValueStore, prefix: string): Row[] {
  const { rows, more } = store.lookup({
    ...wholeQuery,
    limit: 10_000,
    range: prefixRange(prefix),
  }) as ListResult;
  assert.not.ok(more);
  return rows.filter(({ key }) => !key.includes("kv-unfinished-restore-"));
}

function withoutShard(store: KeyValueStore, revision: number): number {
  assert.is(shardOfRevision(revision), numberOf(store), "a revision names its shard");
  assert.ok(revision <= store.applied.appliedIndex, "later revisions are higher");
  return revision % revisionsOfShard;
}

function leaseText(store: KeyValueStore, lease: number): string {
  const row = must(rowIn(store, leaseKey(lease)), "a lease is on the shard of its rows");
  const isOwned = rowIn(store, placeKey("owner/web", lease))?.lease === lease;
  return [withoutShard(store, lease), textOf(row), row.expiresMs, isOwned].join();
}

function rowText(store: KeyValueStore, row: Row): string {
  const revisions = [row.revision, row.createRevision].map((each) => withoutShard(store, each));
  const lease = row.lease && leaseText(store, row.lease);
  return JSON.stringify([row.key, textOf(row), row.contentType, row.expiresMs, revisions, lease]);
}

export class StoreReads {
  readonly #stores: readonly KeyValueStore[];
  readonly #drawn: DrawnStore;
  readonly #layout: ShardLayout;

  constructor(stores: readonly KeyValueStore[], drawn: DrawnStore) {
    this.#stores = stores;
    this.#drawn = drawn;
    this.#layout = { shards: stores.length, depth: drawn.depth };
  }

  /** It also retries requests, takes jobs and lets time pass, so it works once. */
  all(): Record<string, readonly unknown[]> {
    return {
      retries: this.#drawn.requests.map(({ key, data }) =>
        Buffer.from(encodeResult(runIn(this.#storeOf(key), data))).toString("hex"),
      ),
      keys: this.#keys(rowText),
      leases: this.#leases(),
      locks: this.#locks(),
      series: this.#series(),
      streams: this.#streams(),
      indexes: this.#indexes(),
      jobs: this.#jobs(),
      afterExpiry: this.#afterExpiry(),
    };
  }

  #storeOf(key: string): KeyValueStore {
    return must(this.#stores[shardOfKey(key, this.#layout)], "the shard exists");
  }

  #keys(show: typeof rowText): string[] {
    const keys = this.#stores.flatMap((store) =>
      listed(store, "").flatMap(({ key }) => (isHidden(key) ? [] : key)),
    );
    return keys.sort().map((key) => {
      const store = this.#storeOf(key);
      return show(store, must(rowIn(store, key), "a key is on its shard"));
    });
  }

  #leases(): string[] {
    const texts = this.#stores.flatMap((store) =>
      listed(store, leasePrefix)
        .filter((row) => textOf(row) !== `${droppedTtlMs}`)
        .map(({ key }) => leaseText(store, leaseOfKey(key) ?? 0)),
    );
    return [...new Set(texts)].sort();
  }

  #locks(): string[][] {
    return lockNames.flatMap((name) => {
      const store = this.#storeOf(name);
      const placeText = (row: Row) =>
        rowText(store, { ...row, key: `${withoutShard(store, tokenOfPlace(row.key))}` });
      return ["lock", "election"].map((kind) =>
        listed(store, queuePrefix(`${kind}/${name}`)).map(placeText),
      );
    });
  }

  #series(): unknown[] {
    const { nowMs } = this.#drawn.series;
    const query = { type: "series-names", range: prefixRange(""), limit: 100 } as const;
    const names = this.#stores.flatMap((store) => (store.lookup(query) as SeriesNamesResult).names);
    return names.sort().flatMap((name) => {
      const store = this.#storeOf(name);
      const levels = keptLevelsIn(rowIn(store, levelsKey));
      return [600_000, dayMs, 30 * dayMs, 730 * dayMs].map((backMs) => {
        const plan = planOf({ fromMs: nowMs - backMs, toMs: nowMs + 1, nowMs, points: 60 }, levels);
        return [name, levels, store.lookup({ type: "series", name, ...plan })];
      });
    });
  }

  #streams(): string[][] {
    return lockNames.map((name) => {
      const store = this.#storeOf(name);
      return listed(store, streamPrefix(name)).map((row) => rowText(store, row));
    });
  }

  #indexes(): unknown[] {
    for (const store of this.#stores) {
      for (let due = store.readRows(dueSlices); due.length > 0; due = store.readRows(dueSlices))
        for (const op of due) runIn(store, framedFor("indexes", encodeIndexCommand({ op })));
    }
    return indexPrefixes.map((prefix) => {
      const found = this.#stores.flatMap((store) =>
        store
          .readRows(indexListIn)
          .indexes.filter((each) => each.prefix === prefix)
          .map(({ id }) =>
            listed(store, entriesPrefix(id)).map(({ key }) => key.slice(entriesPrefix(id).length)),
          ),
      );
      if (found.length === 0) return null;
      const isOnAll = shardOfSelection({ prefix }, this.#layout) === null;
      assert.is(
        found.length,
        isOnAll ? this.#stores.length : 1,
        `the shards with the index ${prefix}`,
      );
      return found.flat().sort();
    });
  }

  #jobs(): unknown[] {
    return this.#drawn.queues.map((queue) => {
      const store = this.#storeOf(`${queue}/`);
      const hidden = [recordKeyOf(queue, ""), leasesPrefix(queue)].flatMap((prefix) =>
        listed(store, prefix),
      );
      // The key of such a row has a hash of the name that the queue had at first.
      const orphans = listed(store, `${orphansPrefix}${queue}\0`).map(textOf).sort();
      const hasExcess = rowIn(store, recapExcessPrefix + queue) !== null;
      const next = runIn(
        store,
        written({ op: "nextJobs", queue, finish: [], take: 3, leaseMs: 900 }),
      );
      assert.ok(next.op === "transaction");
      return [hidden.map((row) => rowText(store, row)), orphans, hasExcess, next.results];
    });
  }

  /** About half of the deadlines pass. */
  #afterExpiry(): unknown[] {
    const sweep = framed({ op: "expire", wallMs: firstDateMs + 35_000 });
    for (const store of this.#stores) {
      runIn(store, sweep, 35_000);
      while ((runIn(store, sweep) as ExpiredResult).keys.length > 0);
    }
    for (const store of this.#stores) {
      while (rowIn(store, sweepKey) !== null) runIn(store, sweep, 1);
      assert.equal(listed(store, sweepKey), [], "the sweep has ended");
    }
    for (const name of lockNames) {
      const store = this.#storeOf(name);
      if (rowIn(store, headKey(name)) === null) assert.equal(listed(store, streamPrefix(name)), []);
    }
    return [this.#keys((_, { key }) => key), this.#leases(), this.#locks(), this.#streams()];
  }
}
