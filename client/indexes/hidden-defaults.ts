/**
 * A union, a pipe or a function may hide the default of an indexed field. The reads of the index must not miss a value that lacks
 * such a field, and must not reject a value in which the field is only optional. A kind of objects hides defaults too.
 *
 *   1. A field has a default if a branch of its union has one, or if a stored sample shows a value without the field.
 *   2. A read sends that default as unknown, so the nodes reject it if they meet a value without the field.
 *   3. The client then reads the selected values without the field. If one shows a default, the read rejects, and names the repair.
 *      Otherwise the field is optional in those values. Each read checks that again, because older code may still write.
 */

import type { RequestPort } from "../requests/port.ts";
import { attempt } from "../values/attempt.ts";
import { bytesOf } from "../values/bytes.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { entryOfJson, type Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { hasFields, type Path } from "../values/parts.ts";
import { isConnective, keyField, queryLimits } from "../wire/query.ts";
import type { Defaults, JsonObject, WireQuery } from "../wire/query.ts";
import { pagesOf } from "../keys/listing.ts";
import { sendQuery } from "../keys/send-query.ts";
import {
  onlySignal,
  recencyOf,
  type CallOptions,
  type RecencyOptions,
} from "../requests/options.ts";
import type { FieldValue } from "./field-types.ts";
import { readWithDefaults } from "./index-defaults.ts";
import type { IndexDefinition } from "./index-parameters.ts";
import { pathOf } from "./spellings.ts";
import { coveredEntries, fieldAt, hasField, indexedJsonIn } from "./stored-fields.ts";

type Read = RequestPort["read"];

export interface DefaultSource {
  /** The defaults that the schema declares. The defaults of the fields in `hidden` are unknown. */
  of(fields: readonly string[], options: { readonly hidden: readonly string[] }): Defaults;
  /** Undefined if the schema hides no default of the field. */
  hidingOf(field: string): "default" | "unknown" | undefined;
  /** False if a read cannot show this stored form for the missing field. */
  mayShow(field: string, json: unknown): boolean;
}

/** Reads stored values as the program does. */
export interface ValueReader {
  /** The schema, the codec or the kind. It outlives a store, which a program may make for each request. */
  readonly code: object;
  read(entry: Pick<Entry, "key" | "value">, options: CallOptions): unknown;
  /** Ends the message of the error for a value that lacks `field`. */
  problemOf(field: string): string;
}

export const readerOfCodec = (codec: Codec<unknown>, { flat }: IndexDefinition): ValueReader => ({
  code: jsonArgumentsOf(codec)?.schema ?? codec,
  read: ({ value }) => attempt(() => codec.decode(value))?.value,
  problemOf: (field) =>
    `whose default a union, a pipe or a function hides from the index; call migrateAll(${JSON.stringify([field])}${flat ? ", { flat: true }" : ""}) on the store`,
});

/** Whether a sample shows a default, by the code of the reader and by field. */
const trialsByReader = new WeakMap<object, Map<string, boolean>>();

/** Several samples, because the branches of a union may differ. */
const samplesMax = 16;

export class HiddenDefaults {
  readonly #reader: ValueReader;
  readonly #definition: IndexDefinition;
  readonly #source: () => DefaultSource;
  readonly #trials: Map<string, boolean>;

  constructor(reader: ValueReader, definition: IndexDefinition, source: () => DefaultSource) {
    this.#reader = reader;
    this.#definition = definition;
    this.#source = source;
    this.#trials = trialsByReader.get(reader.code) ?? new Map();
    trialsByReader.set(reader.code, this.#trials);
  }

  /** Returns `declared`, which sends the declared defaults, if the schema can hide no default that `equals` selects. */
  readOf(port: RequestPort, declared: Read, equals: readonly FieldValue[]): Read {
    const doubted = this.#doubted(equals);
    if (doubted.length === 0) return declared;
    let isChecked = false;
    return async (request, options) => {
      const hidden = isChecked ? [] : await this.#withDefault(doubted, port, options);
      if (hidden.length === 0) return declared(request, options);
      try {
        const defaults = this.#source().of(this.#definition.fields, { hidden });
        return await readWithDefaults(port.read, defaults)(request, options);
      } catch (error) {
        if (!KvError.is(error, "conflict") || error.field !== "unknownDefaults") throw error;
        for (const field of hidden)
          await this.#checkMatches(field, this.#lacking(field, equals), port, recencyOf(options));
        isChecked = true;
        return declared(request, options);
      }
    };
  }

  /** The fields whose hidden default may decide which values `equals` selects, or in which order. */
  fieldsFor(port: RequestPort, equals: readonly FieldValue[]): Promise<string[]> {
    return this.#withDefault(this.#doubted(equals), port, {});
  }

  #doubted(equals: readonly FieldValue[]): string[] {
    const [{ fields }, source] = [this.#definition, this.#source()];
    // The nodes take no defaults for an index with such a name.
    if (fields.some((each) => each === keyField || isConnective(each))) return [];
    return fields.filter((field, at) => {
      const asked = equals[at] ?? null;
      return (
        source.hidingOf(field) !== undefined && (asked === null || source.mayShow(field, asked))
      );
    });
  }

  /** A query for at least the values that lack the field, and that the other fields of `equals` select. */
  #lacking(lacked: string, equals: readonly FieldValue[]): WireQuery {
    const [{ fields, flat }, source] = [this.#definition, this.#source()];
    const isFixed = (field: string, at: number): boolean =>
      (equals[at] ?? null) !== null && source.hidingOf(field) === undefined;
    const tests = fields.flatMap((field, at): JsonObject[] => {
      const name = field.replace(/\[\]$/, "");
      if (field === lacked) return name.includes("[]") ? [] : [{ [name]: null }];
      const operator = field.includes("[]") ? "has" : "equals";
      return isFixed(field, at) ? [{ [name]: { [operator]: equals[at] } }] : [];
    });
    const defaults = source.of(fields.filter(isFixed), { hidden: [] });
    return { where: { AND: tests }, flat, ...defaults, limit: queryLimits.rows, mayEndEarly: true };
  }

  async #withDefault(fields: string[], port: RequestPort, options: Parameters<Read>[1]) {
    const trials = this.#trials;
    const isCertain = (field: string): boolean => this.#source().hidingOf(field) === "default";
    const open = fields.filter((field) => !isCertain(field) && !trials.has(field));
    if (open.length > 0) {
      const entries = this.#entries(port, { ...recencyOf(options), limit: samplesMax });
      const samples: Entry[] = [];
      for await (const entry of entries) samples.push(entry);
      for (const field of samples.length > 0 ? open : []) {
        const jsons = samples.map(({ value }) => indexedJsonIn(value));
        // The first keys may all belong to a branch without the field.
        if (jsons.length === samplesMax && !jsons.some((json) => hasField(json, field)))
          jsons.push(...(await this.#having(field, port, recencyOf(options))));
        trials.set(field, await this.#fillsIn(jsons, field));
      }
    }
    return fields.filter((field) => isCertain(field) || trials.get(field) === true);
  }

  /** The JSON of some values that have the field. A node of 2.0.0 has no queries. */
  async #having(field: string, port: RequestPort, read: RecencyOptions): Promise<unknown[]> {
    const { prefix, flat } = this.#definition;
    const where = { [field.replace(/\[\].*/, "")]: { not: null } };
    const query = { where, flat, limit: samplesMax, mayEndEarly: true };
    try {
      const { rows } = await sendQuery(port.read, { prefix, query }, read);
      return rows.map((row) => indexedJsonIn(entryOfJson(row).value));
    } catch (error) {
      if (KvError.is(error, "not_found")) return [];
      throw error;
    }
  }

  /** Whether a read shows the field if a sample lacks it, or lacks one of its parents. */
  async #fillsIn(samples: readonly unknown[], field: string): Promise<boolean> {
    const path = pathOf(field.replace(/\[\]$/, ""));
    for (const sample of samples)
      for (const at of path.keys()) {
        const value = bytesOf(JSON.stringify(without(sample, path.slice(0, at + 1)) ?? null));
        if (await this.#shows({ key: this.#definition.prefix, value }, field, {})) return true;
      }
    return false;
  }

  async #shows(entry: Pick<Entry, "key" | "value">, field: string, call: CallOptions) {
    return hasField(await this.#reader.read(entry, call), field);
  }

  async #checkMatches(field: string, query: WireQuery, port: RequestPort, read: RecencyOptions) {
    const { prefix } = this.#definition;
    let cursor: string | undefined;
    do {
      const page = await sendQuery(port.read, { prefix, query: { ...query, cursor } }, read);
      await this.checkOptional(field, page.rows.map(entryOfJson), onlySignal(read));
      cursor = page.next;
    } while (cursor !== undefined);
  }

  /** Rejects with `conflict` if a read shows the field in a value that lacks it. */
  async checkOptional(field: string, entries: readonly Entry[], call: CallOptions): Promise<void> {
    const lacking = entries.filter(({ value }) => {
      const parts = [fieldAt(indexedJsonIn(value), field.replace(/\[\]$/, ""))].flat();
      return parts.includes(undefined);
    });
    const shown = await Promise.all(lacking.map((it) => this.#shows(it, field, call)));
    const key = lacking[shown.indexOf(true)]?.key;
    if (key === undefined) return;
    const detail = `${key} lacks \`${field}\`, ${this.#reader.problemOf(field)}`;
    throw new KvError("conflict", detail, { field: "unknownDefaults", key });
  }

  #entries(port: RequestPort, options: CallOptions & { readonly limit?: number }) {
    return coveredEntries(
      (page) => pagesOf(port.read, { ...page, ...options }),
      this.#definition,
      {},
    );
  }
}

function without(whole: unknown, [name = "", ...rest]: Path): unknown {
  if (name === "[]") return Array.isArray(whole) ? whole.map((it) => without(it, rest)) : whole;
  if (!hasFields(whole)) return whole;
  return { ...whole, [name]: rest.length === 0 ? undefined : without(whole[name], rest) };
}
