/**
 * An index that the nodes maintain: the keys under a prefix, in the order of fields of their JSON values.
 *
 *   const ranking = kv.typed(json<User>(), "user/").index(["team", "score"]);
 *   await ranking.create();
 *   for await (const { key, value } of ranking.list({ equals: ["red"], reverse: true, limit: 20 })) …
 *
 * A `FieldIndex` holds only a definition, so making one sends nothing. The steps of a query:
 *
 *   1. The compiler checks the fields and the values (`field-types.ts`).
 *   2. The call turns its selection into parameters at once (`index-parameters.ts`).
 *      With a schema, an equality may have several spellings (`spellings.ts`), whose pages are merged (`merged-pages.ts`).
 *      The defaults of its fields join the query (`index-defaults.ts`, `hidden-defaults.ts`).
 *   3. It waits for the client's earlier writes under the prefix, and reads pages as a listing of keys does (`keys/listing.ts`).
 *   4. It skips the keys that it has yielded before (`repeated-keys.ts`).
 *   5. A *view* turns each entry into an item: a typed entry, or the state of an object.
 */

import { itemListing, type ItemListing } from "../requests/item-listing.ts";
import { deletePages, type DeletedMatches } from "../keys/delete-listed.ts";
import type { KeyCalls } from "../keys/key-calls.ts";
import {
  checkListLimit,
  OldestRevisions,
  pagesOf,
  revisionProperties,
  type ListSource,
  type Page,
  type RowFilter,
} from "../keys/listing.ts";
import { onBehalfOf } from "../keys/own-writes.ts";
import { sendQuery } from "../keys/send-query.ts";
import { plainView } from "../keys/transaction.ts";
import { listingOfTx, type TxListOptions, type TxSource } from "../keys/tx.ts";
import type { TxListing } from "../keys/tx-reads.ts";
import { abortedBy } from "../requests/limit.ts";
import { checkOptions } from "../requests/option-checks.ts";
import {
  onlySignal,
  optionsAtCall,
  recencyOf,
  type CallOptions,
  type RecencyOptions,
} from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { queryText } from "../requests/request-parts.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { entryOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { badArgument, errorWith, KvError } from "../values/error.ts";
import { pause } from "../values/time.ts";
import type { Defaults } from "../wire/query.ts";
import type { FieldValue, IndexSelection } from "./field-types.ts";
import { firstLiveRow } from "./first-row.ts";
import type { HiddenDefaults } from "./hidden-defaults.ts";
import { hasDefaults, readWithDefaults } from "./index-defaults.ts";
import {
  checkDeletedQuery,
  checkedFlag,
  checkNamesKey,
  definitionParameters,
  fieldParameters,
} from "./index-parameters.ts";
import type { GivenSelection, IndexDefinition } from "./index-parameters.ts";
import { mergedPages, type MergeOrder } from "./merged-pages.ts";
import { protectOlderHolders, type OlderForms } from "./older-holders.ts";
import { filterOfRepeats } from "./repeated-keys.ts";
import type { Speller, UnfitFields } from "./spellings.ts";
import {
  coveredEntries,
  firstMismatch,
  hasField,
  indexedJsonIn,
  type FieldCheck,
} from "./stored-fields.ts";
import { entriesOfTx, equalsOf, type IndexInTx } from "./tx-entries.ts";

export interface IndexStatus extends IndexDefinition {
  /** `incomplete`: a shard lacks the index, because `create` or `drop` was interrupted. Repeat either. */
  readonly state: "building" | "ready" | "blocked" | "dropping" | "incomplete";
  /**
   * The whole key at which a blocked build waits for the next `create`, or for the removal of either key. `holder` is the key with
   * equal values. Without `holder`, the value has too many elements or levels. `inexact`: the two numbers are too large to compare.
   * `uncomparable`: the field of a unique index in which the value has an array or an object.
   */
  readonly blocked?: {
    readonly key: string;
    readonly holder?: string;
    readonly inexact?: boolean;
    readonly uncomparable?: string;
  };
  /** The number of indexed keys, or of their elements in an index of an array. It may include keys that were just deleted. */
  readonly entries: number;
  /** The number of keys that are left out, because their values are not JSON objects. */
  readonly skipped: number;
  /** The whole key that the build has reached. */
  readonly builtThrough?: string;
  /** The lack of space for which the build waits. */
  readonly paused?: "quota" | "disk";
}

export interface IndexCreateOptions extends CallOptions {
  /** With false, `create` does not wait for the build. */
  readonly wait?: boolean | undefined;
}

export interface IndexListOptions extends RecencyOptions {
  readonly reverse?: boolean | undefined;
  /** Maximum number of items. Default: all. */
  readonly limit?: number | undefined;
  /** The `cursor` of an earlier listing with the same selection and order. Null is the beginning. */
  readonly cursor?: string | null | undefined;
  /**
   * Yield each key at most once, even if a write moves it. Default: true. After 1.5 million keys, which take
   * 32 MiB, a changed key can end the listing with `conflict`. With false, the listing remembers nothing.
   */
  readonly once?: boolean | undefined;
}

export interface IndexListing<Item> extends ItemListing<Item> {
  /**
   * Continues a listing that its `limit` has ended. Undefined if no items are left. Throws `bad_request` unless the loop has run
   * to its end.
   */
  readonly cursor: string | undefined;
  /**
   * A watch of the whole prefix with this `since` misses no change after the listing. Known as soon as the loop has begun.
   * Only a listing that a program makes itself may lack it.
   */
  readonly revisions?: readonly number[];
  /** The only element of `revisions`. Throws `cross_shard` if the index spans shards. */
  readonly revision?: number;
}

export interface IndexPort extends RequestPort {
  readonly keys: Pick<KeyCalls, "list" | "count" | "get" | "getMany" | "txn" | "query" | "checks">;
  readonly timeoutMs: number;
  /** See `Connections.origin`. */
  readonly origin: object;
}

/** Returns a `read` that rejects if a page of the index may differ from the values that the program reads. */
export type PageCheck = (port: IndexPort, read: RequestPort["read"]) => RequestPort["read"];

/** The port of each client. It is no member of the client, because programs could then depend on it. */
export const indexPorts: WeakMap<object, IndexPort> = new WeakMap();

export function indexPortOf(client: object): IndexPort {
  const port = indexPorts.get(client);
  if (port !== undefined) return port;
  const advice = "use `typed` of a client from `connect`";
  throw badArgument(`the client of this store has no indexes; ${advice}`, "client");
}

interface ClientDefinition extends IndexDefinition, UnfitFields {
  readonly isOfObjects?: boolean;
  /** Undefined if reads return all fields as they are stored. */
  readonly check: FieldCheck | undefined;
  readonly forms: OlderForms;
  /** Undefined if writes store all fields as they are given. */
  readonly speller?: Speller | undefined;
  /** The defaults that the schema gives these fields. */
  readonly defaults?: (() => Defaults) | undefined;
  readonly hidden?: HiddenDefaults | undefined;
  /** Only if the `migrate` of a kind may change an indexed field. */
  readonly migration?: PageCheck | undefined;
}

/** Null leaves the entry out. */
type IndexView<Item> = (entry: Entry, options: CallOptions) => Item | Promise<Item | null>;

/** The pause between two looks at a build doubles from the first time to the second. */
const [buildPauseMsMin, buildPauseMsMax] = [10, 1_000];

/** A search for a sample (`spellings.ts`) reads this many keys before it asks whether an index of an array has entries. */
const firstSampleKeys = 100;

/** A query rejects with `not_found` if the index does not exist, and with `conflict` if it is not ready. */
export class FieldIndex<Item, Values extends readonly unknown[] = readonly FieldValue[]> {
  readonly #port: IndexPort;
  readonly #definition: ClientDefinition;
  readonly #view: IndexView<Item>;

  constructor(client: object, definition: ClientDefinition, view: IndexView<Item>) {
    this.#port = indexPortOf(client);
    this.#definition = definition;
    this.#view = view;
  }

  /**
   * Creates the index unless it exists, and waits until it is ready, without a time limit. `signal` ends the wait, but not the
   * build. It needs the right `admin`, or `read` if the index exists. It rejects with `no_space` if the build pauses.
   *
   * If a stored key blocks the build, it rejects with `duplicate`, `too_large` or `bad_request`. Correct the key, and call it again as admin.
   *
   * Before it creates an index, it reads all keys. If one stores a field otherwise than it is read, it rejects with `conflict`,
   * and names the `migrateAll` that repairs the keys. A constant default needs no repair, unless the index is unique or of an array. If neither the schema nor a key has a field, it rejects with `bad_request`.
   *
   * If a unique index exists and has such keys, this client afterwards rejects writes of the values that they show.
   */
  async create(options: IndexCreateOptions = {}): Promise<{ readonly created: boolean }> {
    const { wait, signal } = checkOptions("index.create", options);
    const waits = checkedFlag(wait, "wait") ?? true;
    await this.#checkStored({ signal }).catch((error: unknown) => {
      throw KvError.is(error) ? error.withOutcome("not_applied") : error;
    });
    const { created, ...status } = await this.#change("PUT", signal);
    if (typeof created !== "boolean") throw notOfNode("unknown");
    try {
      throwIfBlocked(status, this.#definition);
      if (waits && status["state"] !== "ready") await this.#untilReady(signal);
    } catch (error) {
      throw KvError.is(error) ? errorWith(error, { outcome: "unknown" }) : error;
    }
    return { created };
  }

  /** It does not wait for earlier writes, because the function of an `update` may call `create`. */
  async #checkStored(call: CallOptions): Promise<void> {
    const [port, definition] = [this.#port, this.#definition];
    const { check, bareArray, forms } = definition;
    if (check === undefined) return;
    const exists = async (options = call) =>
      ((await this.status(options))?.state ?? "dropping") !== "dropping";
    if (await exists()) {
      const index = { port, definition, forms, exists };
      // Its reads decide nothing in a transaction.
      if (definition.unique) await onBehalfOf(undefined, () => protectOlderHolders(index, call));
      return;
    }
    if (bareArray !== undefined) {
      const detail = `\`${bareArray}\` is an array, which an index has as null; use ${bareArray}[] for its elements`;
      throw badArgument(detail, "fields");
    }
    const entries = coveredEntries((page) => pagesOf(port.read, page), definition, call);
    const defaults = await this.#appliedDefaults(call);
    // A schema may hide a field that another program stores.
    let unknown = this.#definition.undeclared ?? [];
    const mismatch = await firstMismatch(entries, (entry) => {
      unknown = unknown.filter((field) => !hasField(indexedJsonIn(entry.value), field));
      return check(entry, call, defaults);
    });
    const error = mismatch ?? (unknown[0] === undefined ? null : unknownFieldError(unknown[0]));
    // Another process may have created the index meanwhile.
    if (error !== null && !(await exists())) throw error;
  }

  /** A node of 2.0.0 has no queries, and applies no default. */
  async #appliedDefaults(call: CallOptions): Promise<Defaults> {
    const { prefix, defaults } = this.#definition;
    const [found, query] = [defaults?.() ?? {}, { limit: 1, scanMax: 1, mayEndEarly: true }];
    try {
      if (hasDefaults(found)) await sendQuery(this.#port.read, { prefix, query }, call);
      return found;
    } catch (error) {
      if (KvError.is(error, "not_found")) return {};
      throw error;
    }
  }

  async #untilReady(given: AbortSignal | undefined): Promise<void> {
    const { closing } = this.#port;
    const signal = given ? AbortSignal.any([given, closing]) : closing;
    for (let ms = buildPauseMsMin; ; ms = Math.min(2 * ms, buildPauseMsMax)) {
      await pause(ms, signal);
      if (signal.aborted) throw abortedBy(signal);
      const status = await this.status({ signal });
      if (status?.state === "ready") return;
      throwIfBlocked(status, this.#definition);
      if (status?.paused !== undefined) {
        const advice = "free space, raise the quota, or drop the index";
        throw new KvError("no_space", `the build of the index waits for space; ${advice}`);
      }
      if (status?.state === "building") continue;
      const detail = "the index was dropped before it was ready; create it again";
      throw new KvError("conflict", detail, { field: "index" });
    }
  }

  /** Deletes the index, and keeps the keys. The nodes free its space afterwards. It needs the right `admin`. */
  async drop(options: CallOptions = {}): Promise<{ readonly deleted: boolean }> {
    const { deleted } = await this.#change("DELETE", checkOptions("index.drop", options).signal);
    if (typeof deleted !== "number") throw notOfNode("unknown");
    return { deleted: deleted > 0 };
  }

  async #change(method: "PUT" | "DELETE", signal: AbortSignal | undefined) {
    const path = `/v1/indexes${queryText(definitionParameters(this.#definition), "not_applied")}`;
    // It gets an idempotency key. Otherwise a late duplicate of a drop could delete an index that was created again.
    const sent = this.#port.request({ method, path }, { signal });
    return jsonOf(await sent);
  }

  /** Resolves to undefined if the index does not exist, or if the token may not read its whole prefix. */
  async status(options: CallOptions = {}): Promise<IndexStatus | undefined> {
    checkOptions("index.status", options);
    return this.#status(options);
  }

  async #status(options: RecencyOptions): Promise<IndexStatus | undefined> {
    const { prefix, fields, flat, unique = false } = this.#definition;
    const path = `/v1/indexes${queryText({ prefix })}`;
    const reply = await this.#port.read({ path }, options);
    const { indexes } = jsonOf(reply);
    if (!Array.isArray(indexes)) throw notOfNode();
    const same = (indexes as IndexStatus[]).filter(
      (each) =>
        each.prefix === prefix &&
        each.flat === flat &&
        (each.unique ?? false) === unique &&
        String(each.fields) === String(fields),
    );
    // An index can be created again while the nodes still remove its predecessor.
    return same.find(({ state }) => state !== "dropping") ?? same[0];
  }

  /** Lists in the order of the fields, and then of the keys. A key whose fields change meanwhile can be missed. See also `once`. */
  list(query?: IndexSelection<Values> & IndexListOptions): IndexListing<Item> {
    const given: GivenQuery = checkOptions("index.list", query ?? {});
    const call = onlySignal(given);
    return indexListing(this.#pages(given), (row) => this.#view(entryOfJson(row), call));
  }

  /** Does what `list` does, and yields only the keys, without the prefix. */
  keys(query?: IndexSelection<Values> & IndexListOptions): IndexListing<string> {
    const pages = this.#pages(checkOptions("index.keys", query ?? {}), { keysOnly: true });
    return indexListing(pages, ({ key }) => key.slice(this.#definition.prefix.length));
  }

  /** Resolves to the first item that `list` would yield, or to undefined. Like `get`, it finds no overdue key. A unique index rejects null. */
  async first(
    query?: IndexSelection<Values> & Omit<IndexListOptions, "limit" | "cursor">,
  ): Promise<Item | undefined> {
    const given: GivenQuery = checkOptions("index.first", query ?? {});
    if (this.#definition.unique === true) checkNamesKey(given, "index.first");
    const [asked, call] = [{ ...queryAtCall(given), limit: 1 }, onlySignal(given)];
    const ask = (read: RecencyOptions) =>
      this.#pages({ ...asked, ...onlySignal(read) }, { once: false });
    const row = await firstLiveRow(this.#port, ask, recencyOf(given));
    return row && ((await this.#view(entryOfJson(row), call)) ?? undefined);
  }

  /** The nodes scan the selected entries, so the time grows with the result. It is exact only if no indexed field changes meanwhile. */
  async count(query?: IndexSelection<Values> & RecencyOptions): Promise<number> {
    const given = queryAtCall(checkOptions("index.count", query ?? {}));
    const counts: number[] = [];
    for (const each of this.#definition.speller ? await this.#spelled(given) : [given])
      counts.push(await this.#port.keys.count(this.#keyRead(each), this.#source(each)));
    const hasArray = this.#definition.fields.some((field) => field.includes("[]"));
    if (!hasArray || counts.filter(Boolean).length < 2) return counts.reduce((a, b) => a + b);
    // An array may have several spellings, and its key counts once.
    let count = 0;
    for await (const { rows } of this.#pages(given, { once: false })) count += rows.length;
    return count;
  }

  /**
   * Deletes each key that `keys` would yield, unless the key has changed since it was listed. Like a loop, it works page by page,
   * is not atomic, and does not hold up later calls. The query needs a value, a bound or a `limit`, and none may be undefined.
   */
  deleteMatches(
    query: IndexSelection<Values> & Omit<IndexListOptions, "cursor" | "once">,
  ): Promise<DeletedMatches> {
    return asOneWrite(async (effect) => {
      if (this.#definition.isOfObjects === true) {
        const advice = "call `objects(kind).delete(id)` for each match";
        throw badArgument(
          `deleteMatches would leave the rows and alarms of objects; ${advice}`,
          "index",
        );
      }
      const given: GivenQuery = checkOptions("index.deleteMatches", query);
      checkDeletedQuery(given);
      if (this.#definition.unique === true) checkNamesKey(given, "index.deleteMatches");
      const pages = this.#pages(given, { keysOnly: true, once: false });
      const txn = () => this.#port.keys.txn(plainView);
      return deletePages(pages, { txn, effect, call: onlySignal(given) });
    });
  }

  [listingOfTx](query: IndexSelection<Values> & TxListOptions): TxSource<Item> {
    const given = queryAtCall(checkOptions("tx.list of an index", query));
    this.#checkInTx();
    return {
      ...this.#txListing(given),
      txn: this.#port.keys.txn(plainView),
      itemOf: (entry) => this.#view(entry, {}),
      entries: async (list) => entriesOfTx(await this.#inTx(given), list),
    };
  }

  async #inTx(given: GivenQuery): Promise<IndexInTx> {
    const { prefix, hidden, isOfObjects = false } = this.#definition;
    const pages: TxListing["pages"] = (limit, call) =>
      this.#port.keys.list({ prefix, limit, ...call });
    return {
      isOfObjects,
      order: this.#orderOf(given),
      spellings: await this.#spelled(given),
      hiddenFor: (equals) => hidden?.fieldsFor(this.#port, equals),
      checkOptional: (field, entries) => hidden?.checkOptional(field, entries, {}),
      listingOf: (selection) => this.#txListing({ ...selection, reverse: given.reverse }),
      allKeys: { prefix, selection: {}, pages },
      pages: () => this.#pages(given, { once: false }),
    };
  }

  #txListing(given: GivenQuery): TxListing {
    const source = this.#storedSource(given);
    const page = this.#pageOptions(given);
    return {
      prefix: this.#definition.prefix,
      selection: { ...source.selection(), reverse: page.reverse },
      pages: (limit, call) => this.#port.keys.list({ ...page, limit, ...call }, source),
    };
  }

  #pages(query: GivenQuery, { keysOnly = false, once = query.once } = {}) {
    const filter =
      checkedFlag(once, "once") === false ? undefined : filterOfRepeats(this.#definition);
    const given = queryAtCall(query);
    const options = { ...this.#pageOptions(given), keysOnly };
    const plain = (each: GivenQuery) =>
      this.#port.keys.list(options, { ...this.#source(each), filter });
    return this.#definition.speller ? this.#spelledPages(given, plain, filter) : plain(given);
  }

  async *#spelledPages(
    query: GivenQuery,
    plain: (query: GivenQuery) => AsyncIterable<Page>,
    filter: RowFilter | undefined,
  ): AsyncGenerator<Page, void> {
    const queries = await this.#spelled(query);
    if (queries.length === 1) return yield* plain(queries[0] ?? query);
    const options = this.#pageOptions(query);
    checkListLimit(options.limit);
    const parts = queries.map(
      (each) => (cursor: string | undefined, limit: number) =>
        this.#port.keys.list({ ...options, limit }, this.#source({ ...each, cursor })),
    );
    const { cursor, ...selection } = this.#source(query).parameters;
    const paging = { query: JSON.stringify(selection), cursor, limit: options.limit, filter };
    yield* mergedPages({ ...this.#orderOf(query), ...paging, parts });
  }

  /** The query in each spelling of its `equals`. */
  async #spelled(query: GivenQuery): Promise<GivenQuery[]> {
    const stored = (equals: readonly FieldValue[]) => this.#samples(equals, recencyOf(query));
    const selections = (await this.#definition.speller?.(query, stored)) ?? [{}];
    return selections.map((selection) => ({ ...query, ...selection }));
  }

  /** See `SampleSource`. Null sorts first, so the last entry has a value in the next field if any entry has one. */
  async *#samples(
    equals: readonly FieldValue[],
    read: RecencyOptions,
  ): AsyncGenerator<Entry, void> {
    const left = this.#definition.fields.slice(equals.length);
    if (left.some((field) => field.includes("[]"))) return yield* this.#samplesOfKeys(read);
    for (const limit of [1, Infinity]) {
      const options = this.#pageOptions({ ...read, limit, reverse: true });
      let isEmpty = true;
      for await (const { rows } of this.#port.keys.list(options, this.#storedSource({ equals }))) {
        for (const entry of rows.map(entryOfJson)) {
          isEmpty = false;
          yield entry;
          if (left[0] !== undefined && !hasField(indexedJsonIn(entry.value), left[0])) return;
        }
      }
      if (isEmpty) return;
    }
  }

  /** An index of an array lists nothing without an element. */
  async *#samplesOfKeys(read: RecencyOptions): AsyncGenerator<Entry, void> {
    const entries = (limit: number) =>
      coveredEntries(
        (page) => this.#port.keys.list({ ...page, ...read, limit }),
        this.#definition,
        {},
      );
    yield* entries(firstSampleKeys);
    if ((await this.#status(read))?.entries) yield* entries(Infinity);
  }

  #orderOf({ equals = [], reverse = false }: GivenQuery): MergeOrder {
    const { fields, defaults } = this.#definition;
    return { fields, fixed: (equals as unknown[]).length, reverse, defaults: defaults?.() ?? {} };
  }

  #pageOptions(query: GivenQuery) {
    const reverse = checkedFlag(query.reverse, "reverse") ?? false;
    return { ...this.#keyRead(query), reverse, limit: query.limit ?? Infinity };
  }

  /** A write of any key under the prefix can change the result, so a query counts as a read of all these keys. */
  #keyRead(query: RecencyOptions) {
    const { prefix } = this.#definition;
    return { ...optionsAtCall(query), prefix, start: undefined, end: undefined };
  }

  #source(query: GivenQuery): ListSource {
    const [source, defaults] = [this.#storedSource(query), this.#definition.defaults?.() ?? {}];
    const { read } = this.#port;
    const declared = hasDefaults(defaults) ? readWithDefaults(read, defaults) : read;
    const checked =
      this.#definition.hidden?.readOf(this.#port, declared, equalsOf(query)) ?? declared;
    const { migration } = this.#definition;
    if (migration === undefined) return checked === read ? source : { ...source, read: checked };
    const checkInTx = () => this.#checkInTx();
    return { ...source, read: migration(this.#port, checked), checkInTx };
  }

  /** The nodes cannot run `migrate`, so no condition notices that older code has written a state that belongs to the result. */
  #checkInTx(): void {
    const { migration, prefix, fields } = this.#definition;
    if (migration === undefined) return;
    const advice = `give the kind the option finalFields: ${JSON.stringify(fields)}; if \`migrate\` changes such a field, first deploy it everywhere, and call objects(kind).migrateAll()`;
    const detail = `a transaction cannot tell what \`migrate\` makes of the indexed fields of ${prefix}; ${advice}`;
    throw badArgument(detail, "finalFields", { outcome: "not_applied" });
  }

  /** Selects by the stored values, in which a missing field is null. */
  #storedSource(query: GivenQuery): ListSource {
    const parameters = { ...definitionParameters(this.#definition), ...fieldParameters(query) };
    const cursor = query.cursor ?? undefined;
    const selection = (): object => {
      const { prefix: _, fields = "", ...asJson }: ListSource["parameters"] = parameters;
      const parts = Object.entries(asJson).map(([name, json]) => [name, json && JSON.parse(json)]);
      return { ...Object.fromEntries(parts), fields: fields.split(",") };
    };
    return { path: "/v1/indexes/rows", parameters: { ...parameters, cursor }, selection };
  }
}

function unknownFieldError(field: string): KvError {
  const advice =
    "correct its spelling, add it to the schema, or create the index through kv.typed(json(), prefix)";
  return badArgument(
    `neither the schema nor a stored value has the field \`${field}\`; ${advice}`,
    "fields",
  );
}

function throwIfBlocked(
  status: Partial<IndexStatus> | undefined,
  { prefix, fields }: IndexDefinition,
): void {
  if (status?.blocked === undefined) return;
  const { key, holder, inexact, uncomparable } = status.blocked;
  const detail = (reason: string): string =>
    `the build of the index ${prefix || '""'} ${fields.join()} has stopped at ${JSON.stringify(key)}, because ${reason}; correct the value, and call \`create\` again as admin`;
  if (uncomparable !== undefined) {
    const reason = `it has an array or an object at ${uncomparable}, and a unique index compares only fields such as tags[] or address.city`;
    throw new KvError("bad_request", detail(reason), { key });
  }
  if (holder === undefined)
    throw new KvError("too_large", detail("its value has too many elements or levels"), { key });
  if (inexact === true) {
    const reason = `its number and the number of ${JSON.stringify(holder)} are too large to compare, unless they are stored as text`;
    throw new KvError("too_large", detail(reason), { key });
  }
  const duplicate = { prefix, fields: [...fields], key, holder };
  throw new KvError("duplicate", detail(`${JSON.stringify(holder)} has the same values`), {
    key,
    duplicate,
  });
}

type GivenQuery = GivenSelection & IndexListOptions;

/** The program may change its query as soon as a call returns. Throws `bad_request` if the selection is invalid. */
function queryAtCall(query: GivenQuery): GivenQuery {
  fieldParameters(query);
  const { equals, startsWith, cursor } = query;
  const copied = Array.isArray(equals) ? [...(equals as unknown[])] : equals;
  return { ...optionsAtCall(query), equals: copied, startsWith, cursor };
}

function indexListing<Item>(
  pages: AsyncGenerator<Page, void>,
  itemOf: (row: JsonEntry) => Item | Promise<Item | null>,
): IndexListing<Item> {
  let cursor: string | undefined;
  let hasEnded = false;
  const oldest = new OldestRevisions();
  async function* items(): AsyncGenerator<Item, void> {
    for (;;) {
      const page = await pages.next();
      if (page.done === true) break;
      cursor = page.value.cursor;
      oldest.add(page.value);
      for (const row of page.value.rows) {
        const item = await itemOf(row);
        if (item !== null) yield item;
      }
    }
    hasEnded = true;
  }
  const get = (): string | undefined => {
    if (hasEnded) return cursor;
    // The cursor of a page would skip the items that the loop has not read.
    const advice = "use `limit`, and read all items first";
    throw badArgument(`\`cursor\` is known only at the end of a listing; ${advice}`, "cursor");
  };
  const properties = { cursor: { get }, ...revisionProperties(oldest.get) };
  return Object.defineProperties(itemListing(items()), properties) as IndexListing<Item>;
}
