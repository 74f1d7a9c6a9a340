/**
 * The function of `transact` or `job.commit` may read through the client instead of `tx`. It decides by these *reads past* `tx`
 * too, so each becomes a condition of the commit.
 *
 * - A get has the revision that it has found first.
 * - A list, a count or a query first asks for the conditions of its whole selection. They hold from before the read to the commit.
 * - A key that the function writes past `tx` is no part of the transaction, or each run would conflict with itself.
 * - No transaction spans shard keys, so a read with another shard key is outside it, like a read of another keyspace.
 * - If a range is outside for one of these reasons, `tx` may not write into it. Such a function checks the range before it adds a key.
 *
 * A step has no such conditions, because a repeat of a step may repeat a payment.
 */

import type { RequestPort } from "../requests/port.ts";
import { KvError } from "../values/error.ts";
import { isSelected, type Selection } from "../values/selection.ts";
import { shardKeyOf, shardKeyOfSelection } from "../wire/shard-key.ts";
import type { KeyWrite } from "./own-writes.ts";
import type { AnyOperation, Condition } from "./transaction.ts";

/** The conditions of a list, a count or a query, and the number of keys that they cover. */
export interface RangeProof {
  readonly conditions: readonly object[];
  readonly keys: number;
}

/** The conditions that a commit can still have, and the keys that they can cover. */
export interface Room {
  readonly conditions: number;
  readonly keys: number;
}

type ReadCondition =
  | { readonly key: string; readonly revision: number }
  | { readonly prefix: string; readonly unchanged: { readonly count: number } };

interface Commit {
  /** A name with the shard key of the transaction, if it has one. */
  readonly name: string | undefined;
  readonly writes: readonly AnyOperation[];
}

export class ReadsPast {
  readonly #layout: RequestPort["layout"];
  readonly #revisions = new Map<string, number>();
  readonly #ranges: ({ readonly range: Selection } & RangeProof)[] = [];
  readonly #written: KeyWrite["keys"][] = [];

  constructor(layout: RequestPort["layout"]) {
    this.#layout = layout;
  }

  get isEmpty(): boolean {
    return this.#revisions.size + this.#ranges.length === 0;
  }

  noteKey(key: string, revision: number): void {
    if (!this.#revisions.has(key)) this.#revisions.set(key, revision);
  }

  /** Await this before the read. `prove` rejects with `too_large` or `cross_shard` if no transaction can cover the range. */
  async noteRange(range: Selection, prove: () => Promise<RangeProof>): Promise<void> {
    try {
      this.#ranges.push({ range, ...(await prove()) });
    } catch (error) {
      if (KvError.is(error, "too_large"))
        this.#ranges.push({ range, conditions: [], keys: Infinity });
      else if (KvError.is(error, "cross_shard"))
        this.#ranges.push({ range, conditions: [], keys: 0 });
      else throw error;
    }
  }

  /** Takes the conditions for the reads of an inner transaction. */
  adopt(conditions: readonly object[]): void {
    for (const each of conditions as readonly ReadCondition[]) {
      if ("key" in each) this.noteKey(each.key, each.revision);
      else
        this.#ranges.push({
          range: { prefix: each.prefix },
          conditions: [each],
          keys: each.unchanged.count,
        });
    }
  }

  noteWrite({ keys }: KeyWrite): void {
    this.#written.push(keys);
  }

  /** Null if the conditions exceed the room. Throws if the commit writes into a range without a condition. */
  conditions({ name, writes }: Commit, room: Room): Condition[] | null {
    const depth = this.#layout()?.depth;
    let own = name === undefined || depth === undefined ? undefined : shardKeyOf(name, depth);
    const isInside = (shardKey: string | null): boolean =>
      shardKey !== null && shardKey === (own ??= shardKey);
    const all = new Map<string, object>();
    for (const [key, revision] of this.#revisions) {
      if (depth !== undefined && !isInside(shardKeyOf(key, depth))) continue;
      if (!this.#written.some((keys) => overlap(keys, key))) all.set(key, { key, revision });
    }
    let covered = 0;
    for (const { range, conditions, keys } of this.#ranges) {
      const isAcross = depth !== undefined && !isInside(shardKeyOfSelection(range, depth));
      if (isAcross || this.#written.some((written) => overlap(written, range))) {
        const key = writes.map(writtenKey).find((each) => each && isSelected(each, range));
        if (key !== undefined) throw unprotected(key, isAcross);
        continue;
      }
      const size = all.size;
      for (const condition of conditions) all.set(`\0${JSON.stringify(condition)}`, condition);
      if (all.size > size || conditions.length === 0) covered += keys;
    }
    if (all.size > room.conditions || covered > room.keys) return null;
    return [...all.values()] as Condition[];
  }
}

const writtenKey = (write: AnyOperation): string | undefined =>
  write.op === "put" || write.op === "delete" ? write.key : undefined;

export const outsideAdvice =
  'give a read that is no part of the transaction the option `level: "linearizable"`';

function unprotected(key: string, isAcross: boolean): KvError {
  const [code, cause, remedy] = isAcross
    ? (["cross_shard", "spans shard keys", "read one shard key"] as const)
    : (["bad_request", "it has also written past `tx`", "write through `tx`"] as const);
  const detail = `the transaction writes ${JSON.stringify(key)} after a read of a range that ${cause}, so it cannot notice a conflict; ${remedy}, or ${outsideAdvice}`;
  return new KvError(code, detail, { key, outcome: "not_applied" });
}

/** Two ranges count as overlapping if their prefixes do. */
function overlap(one: KeyWrite["keys"], other: KeyWrite["keys"]): boolean {
  if (typeof one === "string")
    return typeof other === "string" ? one === other : isSelected(one, other);
  if (typeof other === "string") return isSelected(other, one);
  const [first, second] = [one.prefix ?? "", other.prefix ?? ""];
  return first.startsWith(second) || second.startsWith(first);
}
