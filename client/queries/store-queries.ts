/**
 * The queries of a typed store. The nodes filter, sort and count (`wire/query.ts`), so a page takes one request.
 *
 *   const { items, cursor } = await tasks.findMany({ where: { org, due: op.lt(new Date()) }, orderBy: { due: "asc" }, limit: 20 });
 *
 * The steps of a query:
 *
 *   1. The compiler checks the fields, the values and the operators (`filters/query-types.ts`).
 *   2. The call checks and copies its filter at once (`checked-filter.ts`), and compares it with the schema (`field-fit.ts`).
 *   3. Each value gets its stored forms (`wire-filter.ts`, `field-forms.ts`). If the schema of a field cannot be inspected, the
 *      first query of that field fetches a stored value as a sample.
 *   4. The defaults, the stored types and the foldings of the named fields join the query (`field-defaults.ts`, `field-changes.ts`).
 *   5. It waits for the client's earlier writes under the prefix, and sends the request (`keys/send-query.ts`).
 */

import { indexPortOf } from "../indexes/field-index.ts";
import { pathOf, probesOf } from "../indexes/spellings.ts";
import { hasField, isFinal } from "../indexes/stored-fields.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { recencyOf, type RecencyOptions } from "../requests/options.ts";
import { attempt } from "../values/attempt.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { codecConversion, schemaConversion } from "../values/conversions.ts";
import { entryOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";
import type { Conversion } from "../values/json-form.ts";
import { hasFields, isPlain } from "../values/parts.ts";
import { schemasAt } from "../values/schema-parts.ts";
import { isSchema } from "../values/schema.ts";
import { folderOf, type Folding } from "../wire/foldings.ts";
import { BadQuery, keyField, parseQuery } from "../wire/query.ts";
import type {
  Defaults,
  JsonObject,
  Order,
  QueryResponse,
  StoredType,
  Total,
  WireQuery,
} from "../wire/query.ts";
import { checkedFilter, type FieldTest } from "./checked-filter.ts";
import { changeOf } from "./field-changes.ts";
import { FieldDefaults, fieldsMax } from "./field-defaults.ts";
import { comparedField, FieldFit } from "./field-fit.ts";
import { FieldForm, formError, oneWayError } from "./field-forms.ts";
import type { FoundPage } from "../filters/query-types.ts";
import { requiredFieldsOf } from "./required-fields.ts";
import { testsIn, wireFilter, type FormSource } from "./wire-filter.ts";

/** The method of a typed store that returns its queries. */
export const queriesOfStore: unique symbol = Symbol.for("kv.queriesOfStore");

/** A program without types may pass anything. */
export interface GivenQuery extends RecencyOptions {
  readonly where?: unknown;
  readonly flat?: boolean | undefined;
  readonly orderBy?: unknown;
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
  readonly scanMax?: number | undefined;
  readonly by?: unknown;
  readonly sum?: unknown;
}

interface Store<Item> {
  readonly client: object;
  readonly codec: Codec<unknown>;
  readonly prefix: string;
  readonly itemOf: (entry: Entry) => Item;
}

/** The warnings that each client has given. A program may make a store for each request. */
const warned = new WeakMap<object, Set<string>>();

export class StoreQueries<Item> {
  readonly prefix: string;
  readonly defaults: FieldDefaults;
  readonly #store: Store<Item>;
  /** Undefined for `json()` without a schema, which stores all values as they are given. */
  readonly #conversion: Conversion<unknown> | undefined;
  readonly #forms = new Map<string, FieldForm>();
  readonly #fit = new FieldFit((field) => (this.#conversion ? this.#schemasOf(field) : null));

  constructor(store: Store<Item>) {
    const made = jsonArgumentsOf(store.codec);
    this.prefix = store.prefix;
    this.defaults = new FieldDefaults(store.codec);
    this.#store = store;
    this.#conversion = made
      ? made.schema && schemaConversion(made.schema, {})
      : codecConversion(store.codec);
  }

  async findMany(given: GivenQuery): Promise<FoundPage<Item>> {
    const read = recencyOf(checkOptions("findMany", given));
    return this.pageOf(await this.wireOf(given), read);
  }

  async pageOf(query: WireQuery, read: RecencyOptions): Promise<FoundPage<Item>> {
    const response = await this.ask(query, read);
    const { rows, next, scanned, index, revision = 0, revisions = [revision] } = response;
    const items = rows.map((row) => Object.assign(this.#itemOf(row), { cursor: row.cursor }));
    return { items, cursor: next, scanned, index, revisions };
  }

  async findFirst(given: GivenQuery): Promise<Item | undefined> {
    const read = recencyOf(checkOptions("findFirst", given));
    const query = { ...(await this.wireOf(given)), limit: 1, tellsMore: false };
    const [row] = (await this.ask(query, read)).rows;
    return row && this.#itemOf(row);
  }

  async count(given: GivenQuery): Promise<number> {
    const [total] = await this.totals(checkOptions("count with where", given));
    return total?.count ?? 0;
  }

  async totals(given: GivenQuery): Promise<Total[]> {
    const read = recencyOf(checkOptions("totals", given));
    const query = await this.wireOf(given);
    const { totals = [] } = await this.ask({ totals: {}, ...query }, read);
    const by = query.totals?.by;
    if (by === undefined) return [...totals];
    const form = await this.#formOf(by, read);
    return totals.map((total) => ({ ...total, value: form.shownFor(total.value) }));
  }

  /** It reads `given` before its first `await`, and ignores unknown options. Rejects with `bad_request`. */
  async wireOf(given: GivenQuery): Promise<WireQuery> {
    const filters = "where" in given ? checkedFilter(given.where) : [];
    const { flat, limit, cursor, scanMax, by, sum } = given;
    const paging = checked({
      orderBy: ordersOf(given.orderBy),
      flat,
      required: flat === true ? undefined : requiredFieldsOf(this.#store.codec),
      limit,
      cursor: cursor === null || cursor === "" ? undefined : cursor,
      scanMax: scanMax === Infinity ? Number.MAX_SAFE_INTEGER : scanMax,
      ...((by !== undefined || sum !== undefined) && { totals: { by, sum } }),
    });
    const read = recencyOf(given);
    const { contentType } = this.#store.codec;
    if (!/json/i.test(contentType))
      throw badArgument(
        `a query needs JSON, but the store has ${contentType}; use json()`,
        "codec",
      );
    const { orderBy = [], totals = {} } = paging;
    const tests = filters.flatMap(testsIn);
    for (const test of tests) this.#fit.checkTest(test);
    for (const { field } of orderBy) this.#fit.checkOrder(field, "orderBy");
    if (totals.by !== undefined) this.#fit.checkOrder(totals.by, "by");
    if (totals.sum !== undefined) this.#fit.checkSum(totals.sum);
    // A field without a sample has no lasting form, and each search for a sample is a request.
    const forms = new Map<string, Promise<FieldForm>>();
    const formOf = (field: string): Promise<FieldForm> =>
      forms.get(field) ?? (forms.set(field, this.#formOf(field, read)).get(field) as never);
    const source = this.#formSource(formOf, read);
    const sorted = [...orderBy, ...(totals.by === undefined ? [] : [{ field: totals.by }])];
    const summed = totals.sum === undefined ? [] : [totals.sum];
    const where = await wireFilter(filters, source);
    for (const order of sorted) {
      const form = await formOf(order.field);
      if ("mode" in order && order.mode !== undefined) form.checkPlain();
      else form.checkOrder();
    }
    for (const field of summed) (await formOf(field)).checkPlain();
    const defaults = this.defaults.of(
      new Set([...[...tests, ...sorted].map(({ field }) => field), ...summed]),
    );
    return checked({ ...paging, where, ...defaults, ...(await olderFormsOf(forms, tests)) });
  }

  async ask(query: WireQuery, read: RecencyOptions): Promise<QueryResponse<JsonEntry>> {
    const port = indexPortOf(this.#store.client);
    const response = await port.keys.query(this.prefix, query, read);
    const { advisedIndex, scanned } = response;
    if (advisedIndex === undefined || query.scanMax !== undefined) return response;
    const call = `index(${JSON.stringify(advisedIndex)}${query.flat ? ", { flat: true }" : ""}).create()`;
    const earlier = warned.get(port) ?? new Set();
    if (earlier.has(call) || earlier.size >= fieldsMax) return response;
    warned.set(port, earlier.add(call));
    const subject = `a query of ${JSON.stringify(this.prefix)} has scanned ${scanned} keys`;
    port.warn(`${subject}; call ${call} on the store, or set \`scanMax\``);
    return response;
  }

  /** The defaults, types and foldings that a query of these fields sends. Rejects if the nodes cannot follow a read. */
  async formsOf(fields: readonly string[], read: RecencyOptions): Promise<Defaults> {
    const forms = new Map(fields.map((field) => [field, this.#formOf(field, read)]));
    for (const form of await Promise.all(forms.values())) form.checkNull();
    return { ...this.defaults.of(fields), ...(await olderFormsOf(forms, [])) };
  }

  #itemOf(row: JsonEntry): Item & object {
    return this.#store.itemOf(entryOfJson(row)) as Item & object;
  }

  #formSource(formOf: FormSource["formOf"], read: RecencyOptions): FormSource {
    return {
      formOf,
      spellingsOf: async (field, value) => {
        const form = await formOf(field);
        // The other fields of one sample may reject the value.
        const needsSample = this.#forms.has(field) && this.#schemasOf(field) === null;
        const probes = needsSample ? await this.#probesOf(field, value, read) : undefined;
        const fold = folderOf(form.foldings);
        const spellings = form.spellingsOf(value, probes);
        const folded = spellings.map((it) => (typeof it === "string" ? fold(it) : it));
        return [...new Set([...spellings, ...folded])];
      },
    };
  }

  #schemasOf(field: string) {
    if (this.#conversion === undefined || field === keyField) return [];
    const { reader } = this.#conversion;
    return isSchema(reader) ? schemasAt(reader, pathOf(field)) : null;
  }

  async #formOf(field: string, read: RecencyOptions): Promise<FieldForm> {
    const known = this.#forms.get(field);
    if (known !== undefined) return known;
    const { codec } = this.#store;
    const change = isFinal(codec, field) ? "final" : changeOf(codec, field);
    if (change === "function") throw oneWayError(field);
    const schemas = this.#schemasOf(field);
    const probes = schemas?.length === 0 ? [] : await this.#probesOf(field, null, read);
    const form = new FieldForm({ field, schemas, probes, change });
    if (this.#forms.size >= fieldsMax) this.#forms.clear();
    if (schemas !== null || probes[0]?.sampled !== undefined) this.#forms.set(field, form);
    return form;
  }

  async #probesOf(field: string, asked: unknown, read: RecencyOptions) {
    const entries = (...value: unknown[]) => this.#samples(field, value, read);
    return this.#conversion ? probesOf(this.#conversion, field, { entries, asked }) : [];
  }

  /** Yields stored values that have the field, or that have `value` in it. No filter finds each array, so any value is a candidate. */
  async *#samples(field: string, [value]: unknown[], read: RecencyOptions): AsyncGenerator<Entry> {
    const isArray = field.includes("[]");
    const exact = { [field.replace(/\[\]$/, "")]: { [isArray ? "has" : "equals"]: value } };
    yield* this.#matches(
      value !== undefined ? exact : isArray ? {} : { OR: scalarTestsOf(field) },
      read,
    );
    if (value !== undefined || isArray) return;
    // A codec may store a parent object as a text, in which the nodes see no field.
    const names = field.split(".");
    const OR = names.slice(1).flatMap((_, at) => scalarTestsOf(names.slice(0, at + 1).join(".")));
    for await (const entry of OR.length > 0 ? this.#matches({ OR }, read) : []) {
      const shown = attempt(() => this.#conversion?.decode(entry.value).value)?.value;
      if (hasField(shown, field)) throw formError(field, "is in a part that is not stored as JSON");
    }
  }

  async *#matches(where: JsonObject, read: RecencyOptions): AsyncGenerator<Entry> {
    const { keys } = indexPortOf(this.#store.client);
    let [cursor, limit] = [undefined as string | undefined, 1];
    do {
      const query = checked({ where, limit, cursor, mayEndEarly: true });
      const { rows, next } = await keys.query(this.prefix, query, read);
      yield* rows.map(entryOfJson);
      [cursor, limit] = [next, Math.min(10 * limit, 1_000)];
    } while (cursor !== undefined);
  }
}

async function olderFormsOf(
  forms: ReadonlyMap<string, Promise<FieldForm>>,
  tests: readonly FieldTest[],
): Promise<Pick<WireQuery, "storedTypes" | "foldings">> {
  const dated = new Set(tests.filter(({ hasDate }) => hasDate).map(comparedField));
  const [types, foldings] = [
    new Map<string, StoredType[]>(),
    new Map<string, readonly Folding[]>(),
  ];
  for (const [field, promised] of forms) {
    const form = await promised;
    const found = form.storedTypes(dated.has(field));
    if (found !== undefined) types.set(field, found);
    if (form.foldings.length > 0) foldings.set(field, form.foldings);
  }
  return {
    ...(types.size > 0 && { storedTypes: Object.fromEntries(types) }),
    ...(foldings.size > 0 && { foldings: Object.fromEntries(foldings) }),
  };
}

/** One of these filters matches if the field has a boolean, a number or a text. */
const scalarTestsOf = (field: string): JsonObject[] =>
  [false, -Number.MAX_VALUE, ""].map((gte) => ({ [field]: { gte } }));

function checked(query: object): WireQuery {
  try {
    return parseQuery(query);
  } catch (error) {
    throw error instanceof BadQuery ? badArgument(error.message, "query") : error;
  }
}

function ordersOf(given: unknown = []): Order[] {
  return Array.from(Array.isArray(given) ? given : [given]).flatMap((each: unknown) => {
    if (!hasFields(each) || !isPlain(each))
      throw badArgument('`orderBy` takes objects such as { due: "asc" }', "orderBy");
    return Object.entries(each).map(([field, sort]) => {
      const order: Partial<Order> = hasFields(sort) ? sort : { sort: sort as Order["sort"] };
      if (order.sort === "asc" || order.sort === "desc") return { ...order, field } as Order;
      const detail = `\`${field}\` in \`orderBy\` takes "asc", "desc" or { sort }; set it, or leave the field out`;
      throw badArgument(detail, "orderBy");
    });
  });
}
