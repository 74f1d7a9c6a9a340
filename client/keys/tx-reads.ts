/**
 * The reads of one run of a transaction's function. Each request has all earlier reads as its conditions, so the function sees
 * only a state that has existed, and needs no history. Requests go one at a time, and the gets that wait meanwhile share the next one.
 */

import type { CallOptions } from "../requests/options.ts";
import { entryOfJson, type Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { onlyRevision, type Page } from "./listing.ts";
import type { Condition, Transaction } from "./transaction.ts";

/** The nodes have these limits for the conditions of a transaction, and for the keys in its lists. */
export const readsMax = 128;
const listedKeysMax = 1_000;

/** A list of keys, or a query of an index. */
export interface TxListing {
  /** All listed keys have this prefix. */
  readonly prefix: string;
  /** The other parts of the selection, as the condition `unchanged` has them. */
  readonly selection: object;
  readonly pages: (limit: number, call: CallOptions) => AsyncIterable<Page>;
}

export type NewTransaction = () => Transaction<[], [], false>;

export class TxReads {
  /** They hold as long as no read is out of date. */
  readonly conditions: Condition[] = [];
  /** The keys that the function has asked for. */
  readonly asked = new Set<string>();
  /** Set if a read has found that an earlier one is out of date. */
  isStale = false;
  readonly #txn: NewTransaction;
  readonly #call: CallOptions;
  /** The entries for which a condition stands. */
  readonly #got = new Map<string, Entry | undefined>();
  readonly #listed = new Map<string, Entry>();
  #listedCount = 0;
  /** The keys of the last run. The first request fetches them all. */
  #likely: readonly string[];
  /** The likely entries. No condition stands for them, so they are valid only until the next request. */
  #fetched = new Map<string, Entry | undefined>();
  /** The keys for the next request. */
  #wanted: { readonly keys: Set<string>; readonly done: Promise<void> } | null = null;
  #lastRequest: Promise<unknown> = Promise.resolve();

  constructor(txn: NewTransaction, call: CallOptions, likely: readonly string[]) {
    this.#txn = txn;
    this.#call = call;
    this.#likely = likely;
  }

  /** The entry that a read has returned. */
  seen(key: string): Entry | undefined {
    return this.#got.get(key) ?? this.#listed.get(key);
  }

  async get(key: string): Promise<Entry | undefined> {
    // A list may show an overdue key, which a get must not find.
    const listed = this.#listed.get(key);
    if (listed !== undefined && listed.ttlMs === undefined) return listed;
    this.asked.add(key);
    if (this.#fetched.has(key)) this.#note(key, this.#fetched.get(key));
    if (!this.#got.has(key)) await this.#want(key);
    return this.#got.get(key);
  }

  #want(key: string): Promise<void> {
    if (this.#wanted === null) {
      const keys = new Set<string>();
      const done = this.#inTurn(() => {
        this.#wanted = null;
        return this.#fetch([...keys].filter((each) => !this.#got.has(each)));
      });
      this.#wanted = { keys, done };
    }
    this.#wanted.keys.add(key);
    return this.#wanted.done;
  }

  async #fetch(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    this.#checkRoomFor(keys.length);
    // Keys of another path may have another shard key.
    const all = keys.every((key) => this.#likely.includes(key)) ? this.#likely : keys;
    this.#likely = [];
    try {
      const entries = await this.#confirm(all);
      this.#fetched = new Map(all.map((key, at) => [key, entries[at]]));
    } catch (error) {
      if (!KvError.is(error, "too_large") || all.length === 1) throw error;
      // The values do not fit into one response.
      const half = Math.ceil(keys.length / 2);
      await this.#fetch(keys.slice(0, half));
      return this.#fetch(keys.slice(half));
    }
    for (const key of keys) this.#note(key, this.#fetched.get(key));
  }

  #note(key: string, entry: Entry | undefined): void {
    if (this.#got.has(key)) return;
    this.#checkRoomFor(1);
    this.#got.set(key, entry);
    this.conditions.push({ key, revision: entry?.revision ?? 0 });
  }

  list(listing: TxListing, limit: number): Promise<Entry[]> {
    return this.#inTurn(async () => {
      this.#checkRoomFor(1);
      this.#fetched.clear();
      const room = listedKeysMax - this.#listedCount;
      const entries: Entry[] = [];
      const revisions: number[] = [];
      for await (const page of listing.pages(Math.min(limit, room + 1), this.#call)) {
        revisions.push(onlyRevision(page.revisions, "a list in a transaction"));
        for (const row of page.rows) entries.push(entryOfJson(row));
      }
      if (entries.length > room) {
        const detail = `a transaction lists at most ${listedKeysMax} keys; give a \`limit\`, or split the work`;
        throw new KvError("too_large", detail);
      }
      if (limit === 0) return entries;
      this.#listedCount += entries.length;
      // With the revision of its newest key, an unchanged list has an equal condition in each run.
      const revision = Math.min(Math.max(0, ...entries.map((each) => each.revision)), ...revisions);
      const last = entries.length === limit ? entries.at(-1)?.key : undefined;
      const unchanged = { ...listing.selection, revision, count: entries.length, last };
      this.conditions.push({ prefix: listing.prefix, unchanged } as object as Condition);
      if (this.conditions.length + revisions.length > 2) await this.#confirm([]);
      for (const entry of entries) this.#listed.set(entry.key, entry);
      return entries;
    });
  }

  /** Reads `keys`, if all earlier reads still hold. */
  async #confirm(keys: readonly string[]): Promise<(Entry | undefined)[]> {
    this.#fetched.clear();
    const { succeeded, results } = await this.#txn()
      .when(...this.conditions)
      .do(...keys.map((key) => ({ op: "get", key }) as const))
      .commit(this.#call);
    if (succeeded) return results.map((result) => ("entry" in result ? result.entry : undefined));
    this.isStale = true;
    throw new KvError("conflict", "the data has changed, so the transaction starts again");
  }

  #checkRoomFor(reads: number): void {
    if (this.conditions.length + reads <= readsMax) return;
    const detail = `a transaction has at most ${readsMax} reads; use \`list\`, or split the work`;
    throw new KvError("too_large", detail);
  }

  /** After a request has failed, the later ones fail with its error. */
  #inTurn<R>(request: () => Promise<R>): Promise<R> {
    const result = this.#lastRequest.then(request);
    this.#lastRequest = result;
    return result;
  }
}
