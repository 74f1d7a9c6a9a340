/**
 * The keys, names, leases and revisions that one shard accepts. Each method returns the failure, or null. A failure follows
 * from the request alone, so it reveals no data.
 */

import {
  shardKeyOf,
  shardKeyOfSelection,
  shardOfKey,
  shardOfRevision,
  shardOfShardKey,
} from "../../../client/wire/shard-key.ts";
import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import { firstKey } from "../../state/commands/key-range.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { isHidden, leaseOfKey, queueOfPlace, tokenOfPlace } from "../../state/rows/hidden-rows.ts";
import { ownerOfRow, ownersOfPrefix } from "../../state/rows/row-kinds.ts";
import { shownValue, type Failure } from "../../store/failure.ts";
import type { ReadOptions, RowSelection } from "../../store/options.ts";
import { namedIn } from "../../store/transaction-keys.ts";
import { noLease } from "../owned-leases.ts";
import { crossShard } from "./keyspace-failures.ts";

/** A key, or the start of a range, with its shard key. */
type Placed = readonly [key: string, shardKey: string];

export class ShardRules {
  readonly #place: ShardPlace;

  constructor(place: ShardPlace) {
    this.#place = place;
  }

  key(key: string): Failure | null {
    if (isHidden(key)) return this.#hidden(key, ownerOfRow(key));
    return this.#elsewhere(key, shardOfKey(key, this.#place));
  }

  /** The keys need one shard, and may have different shard keys. */
  keys(keys: readonly string[]): Failure | null {
    // The text of a hidden key does not choose its shard.
    if (isHidden(keys[0] ?? "")) return firstFailure(keys, (key) => this.key(key));
    const { keyspace, shard } = this.#place;
    const shards = keys.map((key) => shardOfKey(key, this.#place));
    const at = shards.findIndex((each) => each !== shards[0]);
    if (at < 0) return this.#elsewhere(keys[0] ?? "", shards[0] ?? shard);
    const [first = "", other = ""] = [keys[0], keys[at]];
    const detail =
      `${shownValue(first)} and ${shownValue(other)} are on the shards ${shards[0]} and ${shards[at]} of the keyspace ` +
      `${keyspace}, but this request concerns one shard; send one request for each shard, or ${this.#together(first)}`;
    return { ...crossShard(detail), keys: [first, other] };
  }

  /** A selection without a whole shard key means the keys that this shard has. */
  selection(selection: RowSelection): Failure | null {
    const { depth, shards } = this.#place;
    const first = selection.prefix || (selection.start ?? "");
    if (isHidden(first)) {
      const owners = ownersOfPrefix(first);
      return this.#hidden(first, owners !== null && "key" in owners ? owners.key : null);
    }
    const shardKey = shardKeyOfSelection(selection, depth);
    return shardKey === null ? null : this.#elsewhere(first, shardOfShardKey(shardKey, shards));
  }

  /** Different shard keys fail even if this shard has both, so that no program works only by luck. */
  transaction(transaction: TransactionCommand): Failure | null {
    const { depth, keyspace, shards } = this.#place;
    const { keys, ranges, leases } = namedIn(transaction);
    const placed = keys.map((key): Placed => [key, shardKeyOf(key, depth)]);
    for (const range of ranges) {
      const shardKey = shardKeyOfSelection(range, depth);
      if (shardKey === null) return this.#wideRange(range.start);
      placed.push([range.start, shardKey]);
    }
    const [first] = placed;
    const other = placed.find(([, shardKey]) => shardKey !== first?.[1]);
    if (first !== undefined && other !== undefined) {
      const detail =
        `${shownValue(first[0])} and ${shownValue(other[0])} have different shard keys, but a transaction in the keyspace ` +
        `${keyspace} needs one; ${this.#together(first[0])}`;
      return { ...crossShard(detail), keys: [first[0], other[0]] };
    }
    const elsewhere = first && this.#elsewhere(first[0], shardOfShardKey(first[1], shards));
    return elsewhere ?? firstFailure(leases, (lease) => this.lease(lease));
  }

  /** Each transaction needs one shard key, and all need one shard. */
  transactions(all: readonly TransactionCommand[]): Failure | null {
    const keys = all.flatMap((each) => namedIn(each).keys.slice(0, 1));
    return this.keys(keys) ?? firstFailure(all, (each) => this.transaction(each));
  }

  lease(lease: number | undefined): Failure | null {
    const other = lease === noLease ? null : this.#otherShardOf(lease);
    if (other === null) return null;
    const { keyspace, shard } = this.#place;
    const detail =
      `the lease ${lease} belongs to shard ${other} of the keyspace ${keyspace}, but this request concerns shard ${shard}; ` +
      `grant a lease for the key, with POST /keyspaces/${keyspace}/v1/leases?key=KEY`;
    return crossShard(detail, "lease");
  }

  /** `field` is the parameter that has the revision. */
  revision(revision: number | undefined, field: string): Failure | null {
    const other = revision === 0 ? null : this.#otherShardOf(revision);
    if (other === null) return null;
    const { keyspace, shard } = this.#place;
    const detail =
      `the revision ${revision} belongs to shard ${other} of the keyspace ${keyspace}, but this request concerns shard ` +
      `${shard}; use a revision from an answer of that shard`;
    return crossShard(detail, field);
  }

  read({ revision, minRevision }: ReadOptions): Failure | null {
    return this.revision(revision, "revision") ?? this.revision(minRevision, "min_revision");
  }

  /** Null also if the number is beyond the last shard. The store treats it like any number that it has not given. */
  #otherShardOf(revision: number | undefined): number | null {
    const { shard, shards } = this.#place;
    const named = revision === undefined ? shard : shardOfRevision(revision);
    return named !== shard && named < shards ? named : null;
  }

  /** A hidden row is on the shard of its owner, or of the lease in its key. Any shard may have other hidden rows. */
  #hidden(key: string, owner: string | null): Failure | null {
    if (owner !== null) return this.key(owner);
    // The prefix of all leases gives 0.
    return this.lease(
      queueOfPlace(key) === null ? leaseOfKey(key) || undefined : tokenOfPlace(key),
    );
  }

  #elsewhere(key: string, its: number): Failure | null {
    const { keyspace, shard } = this.#place;
    if (its === shard) return null;
    return crossShard(
      `${shownValue(key)} is on shard ${its} of the keyspace ${keyspace}, not on shard ${shard}; send the request to ` +
        `/keyspaces/${keyspace}, or to /keyspaces/${keyspace}/shards/${its}`,
    );
  }

  #wideRange(start: string): Failure {
    return crossShard(
      `the range from ${shownValue(start === firstKey ? "" : start)} can have several shard keys, but a transaction in the keyspace ` +
        `${this.#place.keyspace} needs one; use a prefix that ends in a slash after the ${this.#segments}, or that has the shard key in braces`,
    );
  }

  #together(first: string): string {
    const shardKey = shardKeyOf(first, this.#place.depth);
    const inBraces = /^[^}]+$/.test(shardKey)
      ? `the second with ${shownValue(`{${shardKey}}`)}`
      : "both with one text in braces";
    return `keep them together: give both the same ${this.#segments}, or begin ${inBraces}`;
  }

  get #segments(): string {
    return this.#place.depth === 1 ? "first segment" : `first ${this.#place.depth} segments`;
  }
}

function firstFailure<T>(all: readonly T[], check: (each: T) => Failure | null): Failure | null {
  for (const each of all) {
    const failure = check(each);
    if (failure !== null) return failure;
  }
  return null;
}
