/**
 * Makes one page of a listing from the pages of all shards. A cursor is the last name of a page, so every shard understands it.
 *
 *   1. Each shard is asked for a little more than its share of the limits of rows and bytes.
 *   2. A shard whose share has ended before the end of the merged page is asked again, for a whole page. The new answer
 *      replaces its rows, so the rows of one shard in a page are of one revision.
 *
 * Each answer is merged when it arrives, and all entries beyond the limits are dropped. So the memory of a request does not
 * grow with the number of shards. The end of the page only moves towards its beginning, and later requests end there.
 */

import { Buffer } from "node:buffer";
import { compareKeys } from "../../state/commands/key-range.ts";
import type { Failure, Result } from "../../store/failure.ts";
import type { ResponseParts } from "../../budget/response-budget.ts";
import type { HttpAnswer } from "../http/answer.ts";
import { continuedListing } from "../../../client/wire/continued-listing.ts";
import { accepts } from "../headers.ts";
import { lastOfCursor, listedPartOf, pageBytesHeader } from "../operations/listing-fields.ts";
import type { Arrived } from "../operations/operation.ts";
import { readOptionsIn, recentAnswer, type RecencyValues } from "../operations/read-fields.ts";
import type { AllShards } from "../operations/shard-concern.ts";
import { cursorIf } from "../query.ts";
import {
  jsonInAnswer,
  mergedMeta,
  onEachShard,
  readOfShard,
  shardNumbers,
  unfitRead,
  type MergedMeta,
  type ShardMeta,
  type ShardRead,
} from "./each-shard.ts";
import { LargePages } from "./large-pages.ts";

export interface PageEntry<Item> {
  readonly name: string;
  /** Null for a group of keys, which several shards may have. */
  readonly item: Item | null;
}

export interface PageQuestion<Json, Item> {
  readonly after: string | null;
  readonly limit: number;
  readonly reverse?: boolean;
  /** The page may be empty before the end of the listing. */
  readonly mayBeEmpty?: boolean;
  readonly entriesOf: (json: Json) => PageEntry<Item>[];
  /** Makes the request for a shard. Names beyond `last` are not needed. */
  readonly read?: (shard: number, last: string | null) => ShardRead;
}

export interface MergedPage<Item> extends MergedMeta {
  readonly entries: readonly PageEntry<Item>[];
  /** The listing continues after this name. Null if it ends with this page. */
  readonly last: string | null;
}

type ShardPage = { readonly cursor?: string };

/** Bytes of the name and the value, as a store counts them. */
function bytesOf({ name, item }: PageEntry<unknown>): number {
  const { value = "", valueBase64 = "" } = (item ?? {}) as Record<string, string | undefined>;
  const valueBytes = Buffer.byteLength(value) + Buffer.byteLength(valueBase64, "base64");
  return Buffer.byteLength(name) + valueBytes;
}

class PageMaker<Json extends ShardPage, Item> {
  readonly #shards: AllShards;
  readonly #call: Arrived;
  readonly #question: PageQuestion<Json, Item>;
  readonly #parts: ShardMeta[] = [];
  /** By shard: the name at which its share has ended. */
  readonly #shareEnds = new Map<number, string>();
  #entries: (PageEntry<Item> & { readonly shard: number; readonly bytes: number })[] = [];
  readonly #collected: ResponseParts;
  readonly #large: LargePages;
  /** The page has no entry beyond this name, and the listing has some. */
  #last: string | null = null;

  constructor(shards: AllShards, call: Arrived, question: PageQuestion<Json, Item>) {
    this.#shards = shards;
    this.#call = call;
    this.#question = question;
    this.#collected = shards.responses.collect();
    this.#large = new LargePages(shards);
  }

  async make(): Promise<Result<MergedPage<Item>>> {
    const all = shardNumbers(this.#shards);
    const complete = async (shard: number): Promise<Failure | null> => {
      const end = this.#shareEnds.get(shard);
      return end !== undefined && this.#isBeforeLast(end) ? this.#ask(shard, 1) : null;
    };
    try {
      const failure =
        (await onEachShard(all, (shard) => this.#ask(shard, 1.5 / all.length))) ??
        (await onEachShard(all, complete));
      if (failure !== null) return failure;
      return { ok: true, ...mergedMeta(this.#parts), entries: this.#entries, last: this.#last };
    } finally {
      this.#collected.set(0);
      this.#large.end();
    }
  }

  /** `share` is the part of a whole page that the shard may send. */
  async #ask(shard: number, share: number): Promise<Failure | null> {
    const { after, entriesOf, read, limit: whole } = this.#question;
    const limit = Math.min(whole, Math.ceil(share * whole) + 4);
    const headers = {
      [pageBytesHeader]: String(Math.ceil(share * this.#shards.limits.listBytesMax)),
      ...(accepts(this.#call.head, continuedListing) && { accept: continuedListing }),
    };
    const own = read?.(shard, this.#last) ?? {};
    const query = { ...own.query, ...cursorIf(after), limit };
    const asked = readOfShard(shard, this.#call, { ...own, query, headers });
    const part = await this.#large.read(
      () => this.#shards.ask(shard, asked),
      (answer) => jsonInAnswer(this.#shards, shard, answer),
    );
    if (!part.ok) return part;
    const json = part.json as Json;
    const entries = entriesOf(json);
    this.#parts[shard] = part.meta;
    if (json.cursor !== undefined) {
      const end = lastOfCursor(json.cursor);
      // An empty page has ended because of its work, and a larger share would not change that.
      const isShareFull = share < 1 && entries.length > 0 && entries.length < whole;
      if (isShareFull) this.#shareEnds.set(shard, end);
      else if (this.#isBeforeLast(end)) this.#last = end;
    }
    return this.#collected.set(this.#merge(shard, entries));
  }

  /** Returns the bytes of the page. */
  #merge(shard: number, entries: readonly PageEntry<Item>[]): number {
    const sorted = this.#entries
      .filter((entry) => entry.shard !== shard || entry.item === null)
      .concat(entries.map((entry) => ({ ...entry, shard, bytes: bytesOf(entry) })))
      .sort((a, b) => this.#order(a.name, b.name));
    const kept: typeof sorted = [];
    let bytes = 0;
    for (const entry of sorted) {
      const before = kept.at(-1)?.name;
      if (entry.name === before) continue;
      if (this.#last !== null && this.#order(entry.name, this.#last) > 0) break;
      const isTooLarge = bytes + entry.bytes > this.#shards.limits.listBytesMax;
      if (before !== undefined && (isTooLarge || kept.length === this.#question.limit)) {
        this.#last = before;
        break;
      }
      kept.push(entry);
      bytes += entry.bytes;
    }
    this.#entries = kept;
    return bytes;
  }

  #order(a: string, b: string): number {
    return this.#question.reverse === true ? compareKeys(b, a) : compareKeys(a, b);
  }

  #isBeforeLast(name: string): boolean {
    return this.#last === null || this.#order(name, this.#last) < 0;
  }
}

/** Without `mayBeEmpty`, the page is empty only at the end of the listing. */
export async function mergedPage<Json extends ShardPage, Item>(
  shards: AllShards,
  call: Arrived,
  question: PageQuestion<Json, Item>,
): Promise<Result<MergedPage<Item>>> {
  const page = unfitRead(shards, call) ?? (await new PageMaker(shards, call, question).make());
  if (!page.ok || page.entries.length > 0 || page.last === null) return page;
  if (question.mayBeEmpty === true) return page;
  // A shard has skipped many deleted rows, or all entries were deleted while the page was made.
  return mergedPage(shards, call, { ...question, after: page.last });
}

/** Returns the `overShards` of an operation that lists a page of items in the field `list` of its answer. */
export const mergedItems =
  <Item>(list: string, nameOf: (item: Item) => string) =>
  async (
    shards: AllShards,
    values: Parameters<typeof listedPartOf>[0] & RecencyValues,
    call: Arrived,
  ): Promise<HttpAnswer | Failure> => {
    const part = listedPartOf(values);
    if (!part.ok) return part;
    const entriesOf = (json: ShardPage & Record<string, unknown>) =>
      (json[list] as Item[]).map((item) => ({ name: nameOf(item), item }));
    const page = await mergedPage(shards, call, { ...part, entriesOf });
    if (!page.ok) return page;
    const { entries, last, revisions } = page;
    const body = { [list]: entries.map(({ item }) => item), ...cursorIf(last), revisions };
    return recentAnswer(body, page, readOptionsIn(values));
  };
