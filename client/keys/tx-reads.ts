/**
 * The reads of one run of a transaction's function. Each request has all earlier reads as its conditions, so the function sees
 * only a state that has existed, and needs no history. Requests go one at a time, and the gets that wait meanwhile share the next one.
 *
 * A list of the nodes shows an overdue key until the sweep, but a condition that names the key deletes it. So the run names each listed
 * key that may be overdue. Its later requests name the listed key that expires first.
 *
 * A function may read a key past `tx`, and overwrite it through `tx`. Even in a step, that read becomes a condition, or the update
 * could be lost. `reads-past.ts` has the other reads past `tx`.
 */

import type { CallOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { notOfNode } from "../requests/reply.ts";
import { entryOfJson, overdueTtlMs, type Entry, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { isSelected, type Selection } from "../values/selection.ts";
import type { QueryResponse } from "../wire/query.ts";
import { onlyRevision, type Page } from "./listing.ts";
import { onBehalfOf, type KeyWrite, type RunReads } from "./own-writes.ts";
import { ReadsPast } from "./reads-past.ts";
import type { Condition, Transaction } from "./transaction.ts";

/** The nodes have these limits for the conditions of a transaction, and for the keys in its lists. */
export const readsMax = 128;
export const listedKeysMax = 1_000;
/** If overdue keys have taken places in a list, the next request asks for this number of further keys. */
const relistedKeysMore = 128;
/** A step may scan any number of keys past `tx`. The run remembers the last ones. */
const readPastMax = 10_000;

/** A list of keys, or a query of an index. */
export interface TxListing {
  /** All listed keys have this prefix. */
  readonly prefix: string;
  /** The other parts of the selection, as the condition `unchanged` has them. The query of an index has `fields`. */
  readonly selection: object;
  readonly pages: (limit: number, call: CallOptions) => AsyncIterable<Page>;
}

/** A condition in the response to a query. */
interface ScannedRange {
  readonly prefix: string;
  readonly unchanged: { readonly last?: string };
}

export type NewTransaction = () => Transaction<[], [], false>;

export interface ReadTerms {
  readonly txn: NewTransaction;
  /** The options of the reads. */
  readonly call: CallOptions;
  /** If this is given, all reads past `tx` are conditions of the commit. */
  readonly layout?: RequestPort["layout"] | undefined;
}

export class TxReads implements RunReads {
  /** They hold as long as no read is out of date. */
  readonly conditions: Condition[] = [];
  /** The conditions that the function has stated itself. */
  stated: readonly Condition[] = [];
  /** Set if a read has found that an earlier one is out of date. */
  isStale = false;
  /** Null if only the overwritten keys among the reads past `tx` are conditions. */
  readonly past: ReadsPast | null;
  onReadPast: ((key: string) => void) | null = null;
  readonly #txn: NewTransaction;
  readonly #call: CallOptions;
  /** The keys that the function has asked for. */
  readonly #asked = new Set<string>();
  /** The entries for which a condition stands. */
  readonly #got = new Map<string, Entry | undefined>();
  readonly #listed = new Map<string, Entry>();
  #listedCount = 0;
  /** A new key in one of these ranges enters a list. */
  readonly #ranges: Selection[] = [];
  /** A key with one of these prefixes may enter the query of an index. */
  readonly #indexed: string[] = [];
  /** The keys with such a prefix that the function has written past `tx`, in this run and the earlier ones. */
  readonly #writtenPast: Set<string>;
  /** The keys that the function has read only past `tx`: the last revision, and the number of reads. */
  readonly #readPast = new Map<string, { readonly revision: number; readonly count: number }>();
  /** The listed key that expires first, for times to live and for dates, which follow two clocks. */
  readonly #firstToExpire = new Map<"ttl" | "date", { entry: Entry; dueMs: number }>();
  /** The keys of the last run. The first request fetches them all. */
  #likely: readonly string[];
  /** The likely entries. No condition stands for them, so they are valid only until the next request. */
  #fetched = new Map<string, Entry | undefined>();
  /** The keys for the next request. */
  #wanted: { readonly keys: Set<string>; readonly done: Promise<void> } | null = null;
  #lastRequest: Promise<unknown> = Promise.resolve();

  constructor({ txn, call, layout }: ReadTerms, last?: TxReads) {
    this.past = layout === undefined ? null : new ReadsPast(layout);
    this.#txn = txn;
    this.#call = call;
    this.#likely = last ? [...last.#asked].slice(0, readsMax) : [];
    this.#writtenPast = last ? last.#writtenPast : new Set();
  }

  /** The conditions for a commit that overwrites these keys. The conditions for these keys and for deadlines get the room that is left. */
  conditionsFor(overwritten: readonly string[], past: readonly Condition[] = []): Condition[] {
    const all = this.conditions.concat(past);
    for (const key of this.#readPast.size === 0 ? [] : new Set(overwritten)) {
      const revision = this.#readPast.get(key)?.revision;
      if (revision !== undefined) all.push({ key, revision });
    }
    for (const { entry } of this.#firstToExpire.values()) all.push(conditionOf(entry));
    return all.slice(0, Math.max(this.conditions.length, readsMax - this.stated.length));
  }

  /** The number of keys that further lists may have. */
  get keysLeft(): number {
    return listedKeysMax - this.#listedCount;
  }

  countOfReadsPast(key: string): number {
    return this.#readPast.get(key)?.count ?? 0;
  }

  noteRead(key: string, revision: number): void {
    this.onReadPast?.(key);
    if (this.#asked.has(key) || this.#listed.has(key)) return;
    const count = this.countOfReadsPast(key) + 1;
    this.#readPast.delete(key);
    this.#readPast.set(key, { revision, count });
    if (this.#readPast.size > readPastMax)
      this.#readPast.delete(this.#readPast.keys().next().value ?? key);
  }

  keyChangedBy({ keys, isDeletion }: KeyWrite): string | undefined {
    if (typeof keys !== "string") {
      const found = [...this.#got.keys(), ...this.#listed.keys()].filter((key) => this.seen(key));
      return found.find((key) => isSelected(key, keys));
    }
    if (this.#asked.has(keys) || this.#listed.has(keys)) return keys;
    if (isDeletion) return undefined;
    if (this.#ranges.some((range) => isSelected(keys, range))) return keys;
    // Only the nodes evaluate a query. If it has found the write of an earlier run, it would find this one too.
    if (!this.#isIndexed(keys)) return undefined;
    return [...this.#writtenPast].find((key) => this.#listed.has(key));
  }

  noteWrite(write: KeyWrite, isOwn: boolean): string | undefined {
    const { keys, isDeletion } = write;
    forget(this.#fetched, keys);
    if (isOwn) forget(this.#readPast, keys);
    if (isOwn) this.past?.noteWrite(write);
    if (typeof keys !== "string") return this.keyChangedBy(write);
    const mayEnter = !isDeletion && this.#isIndexed(keys);
    if (mayEnter && isOwn) this.#writtenPast.add(keys);
    const isStated = this.stated.some((each) => "key" in each && each.key === keys);
    const mayConflict = mayEnter || isStated || this.#readPast.has(keys);
    return mayConflict ? keys : this.keyChangedBy(write);
  }

  #isIndexed(key: string): boolean {
    return this.#indexed.some((prefix) => key.startsWith(prefix));
  }

  /** The entry that a read has returned. */
  seen(key: string): Entry | undefined {
    return this.#got.get(key) ?? this.#listed.get(key);
  }

  async get(key: string): Promise<Entry | undefined> {
    // The key may have expired since the list.
    const listed = this.#listed.get(key);
    if (listed !== undefined && listed.ttlMs === undefined) return listed;
    this.#asked.add(key);
    this.#readPast.delete(key);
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
      const room = this.keysLeft;
      const { entries, revisions } = await onBehalfOf(undefined, () =>
        this.#liveEntries(listing, Math.min(limit, room + 1)),
      );
      if (entries.length > room) throw tooManyListed();
      if (limit === 0) return entries;
      this.#listedCount += entries.length;
      // With the revision of its newest key, an unchanged list has an equal condition in each run.
      const revision = Math.min(Math.max(0, ...entries.map((each) => each.revision)), ...revisions);
      const last = entries.length === limit ? entries.at(-1)?.key : undefined;
      const unchanged = { ...listing.selection, revision, count: entries.length, last };
      this.conditions.push({ prefix: listing.prefix, unchanged } as object as Condition);
      if (this.conditions.length + revisions.length > 2) await this.#confirm([]);
      this.#noteRange(listing, last);
      this.noteListed(entries);
      return entries;
    });
  }

  /** The node returns the ranges that it has scanned as conditions. Pass the entries that the function gets to `noteListed`. */
  query(
    ask: (scanMax: number, call: CallOptions) => Promise<QueryResponse<JsonEntry>>,
  ): Promise<Entry[]> {
    return this.#inTurn(async () => {
      this.#fetched.clear();
      const room = this.keysLeft;
      const response = await onBehalfOf(undefined, () => ask(Math.max(1, room), this.#call));
      if (response.conditions === undefined) throw notOfNode();
      const conditions = response.conditions as readonly ScannedRange[];
      if (response.scanned > room) throw tooManyListed();
      this.#checkRoomFor(conditions.length);
      this.#listedCount += response.scanned;
      const hasEarlierReads = this.conditions.length > 0;
      this.conditions.push(...(conditions as readonly object[] as Condition[]));
      if (hasEarlierReads) await this.#confirm([]);
      for (const { prefix, unchanged } of conditions)
        this.#noteRange({ prefix, selection: unchanged }, unchanged.last);
      const entries = response.rows.map((row) => entryOfJson(row));
      for (const entry of entries) this.#noteDeadline(entry);
      return entries;
    });
  }

  /** The first `limit` entries that are not overdue, and the revision of each page. */
  async #liveEntries(listing: TxListing, limit: number) {
    for (let asked = limit; ; asked = limit + relistedKeysMore) {
      const all: Entry[] = [];
      const revisions: number[] = [];
      for await (const page of listing.pages(asked, this.#call)) {
        revisions.push(onlyRevision(page.revisions, "a list in a transaction"));
        for (const row of page.rows) all.push(entryOfJson(row));
      }
      const gone = new Set<Entry>();
      // The nodes decide, because they may hold their dates.
      const name = async (entry: Entry): Promise<void> => {
        const { succeeded } = await this.#txn().when(conditionOf(entry)).commit(this.#call);
        if (!succeeded) gone.add(entry);
      };
      await Promise.all(all.filter(({ ttlMs = Infinity }) => ttlMs <= overdueTtlMs).map(name));
      const live = all.filter((entry) => !gone.has(entry));
      if (all.length < asked || live.length >= limit)
        return { entries: live.slice(0, limit), revisions };
    }
  }

  /** `last` is the key at which the limit has ended the list. */
  #noteRange({ prefix, selection }: Omit<TxListing, "pages">, last: string | undefined): void {
    if ("fields" in selection) return void this.#indexed.push(prefix);
    const { reverse, ...bounds } = selection as Selection & { readonly reverse?: boolean };
    const cut = last !== undefined && (reverse === true ? { start: last } : { end: last });
    this.#ranges.push({ prefix, ...bounds, ...cut });
  }

  /** A condition `unchanged` must stand for the entries. */
  noteListed(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#listed.set(entry.key, entry);
      this.#readPast.delete(entry.key);
      this.#noteDeadline(entry);
    }
  }

  #noteDeadline(entry: Entry): void {
    if (entry.ttlMs === undefined) return;
    const clock = entry.expiresAtMs === undefined ? "ttl" : "date";
    const dueMs = entry.expiresAtMs ?? performance.now() + entry.ttlMs;
    if (dueMs < (this.#firstToExpire.get(clock)?.dueMs ?? Infinity))
      this.#firstToExpire.set(clock, { entry, dueMs });
  }

  /** Reads `keys`, if all earlier reads still hold. */
  async #confirm(keys: readonly string[]): Promise<(Entry | undefined)[]> {
    this.#fetched.clear();
    const { succeeded, results } = await this.#txn()
      .when(...this.conditionsFor([]))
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

function tooManyListed(): KvError {
  const detail = `a transaction lists at most ${listedKeysMax} keys; give a \`limit\`, or split the work`;
  return new KvError("too_large", detail);
}

const conditionOf = ({ key, revision }: Entry): Condition => ({ key, revision });

function forget(byKey: Map<string, unknown>, keys: KeyWrite["keys"]): void {
  if (typeof keys === "string") byKey.delete(keys);
  else for (const key of byKey.keys()) if (isSelected(key, keys)) byKey.delete(key);
}
