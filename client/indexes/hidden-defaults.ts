/**
 * A union, a pipe or a function may hide the default of an indexed field. The reads of the index must not miss a value that lacks
 * such a field, and must not reject a value in which the field is only optional.
 *
 *   1. A field has a default if a branch of its union has one, or if a stored sample shows a value without the field.
 *   2. A read sends that default as unknown, so the nodes reject it if they meet a value without the field.
 *   3. The client then reads all keys. If one shows a default, the read rejects, and names the repair. Otherwise the field is
 *      optional in those values, and this client reads the index without the default from then on.
 */

import type { RequestPort } from "../requests/port.ts";
import { attempt } from "../values/attempt.ts";
import { bytesOf } from "../values/bytes.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { hasFields, type Path } from "../values/parts.ts";
import { isConnective, keyField, type Defaults } from "../wire/query.ts";
import { pagesOf } from "../keys/listing.ts";
import { onlySignal, recencyOf, type CallOptions } from "../requests/options.ts";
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
}

interface Findings {
  /** Whether a sample shows a default, by field. */
  readonly trials: Map<string, boolean>;
  /** For each client, the indexes in which no value that lacks a field shows a default. */
  readonly optional: WeakMap<object, Set<string>>;
}

/** By the schema or the codec, because a program may make a store for each request. */
const findings = new WeakMap<object, Findings>();

/** Several samples, because the branches of a union may differ. */
const samplesMax = 16;

export class HiddenDefaults {
  readonly #codec: Codec<unknown>;
  readonly #definition: IndexDefinition;
  readonly #source: () => DefaultSource;
  readonly #findings: Findings;

  constructor(codec: Codec<unknown>, definition: IndexDefinition, source: () => DefaultSource) {
    this.#codec = codec;
    this.#definition = definition;
    this.#source = source;
    const reader = jsonArgumentsOf(codec)?.schema ?? codec;
    this.#findings = findings.get(reader) ?? { trials: new Map(), optional: new WeakMap() };
    findings.set(reader, this.#findings);
  }

  /** Returns `declared`, which sends the declared defaults, if the schema can hide no default. */
  readOf(port: RequestPort, declared: Read): Read {
    const { prefix, fields, flat } = this.#definition;
    const source = this.#source();
    const doubted = fields.filter((field) => source.hidingOf(field) !== undefined);
    // The nodes take no defaults for an index with such a name.
    if (doubted.length === 0 || fields.some((each) => each === keyField || isConnective(each)))
      return declared;
    const [{ optional }, index] = [this.#findings, JSON.stringify([prefix, fields, flat])];
    return async (request, options) => {
      if (optional.get(port)?.has(index) === true) return declared(request, options);
      const hidden = await this.#withDefault(doubted, port, options);
      if (hidden.length === 0) return declared(request, options);
      try {
        return await readWithDefaults(port.read, source.of(fields, { hidden }))(request, options);
      } catch (error) {
        if (!KvError.is(error, "conflict") || error.field !== "unknownDefaults") throw error;
        await this.#checkOptional(hidden, port, onlySignal(options));
        optional.set(port, (optional.get(port) ?? new Set<string>()).add(index));
        return declared(request, options);
      }
    };
  }

  async #withDefault(fields: string[], port: RequestPort, options: Parameters<Read>[1]) {
    const { trials } = this.#findings;
    const isCertain = (field: string): boolean => this.#source().hidingOf(field) === "default";
    const open = fields.filter((field) => !isCertain(field) && !trials.has(field));
    if (open.length > 0) {
      const entries = this.#entries(port, { ...recencyOf(options), limit: samplesMax });
      const samples: Entry[] = [];
      for await (const entry of entries) samples.push(entry);
      for (const field of samples.length > 0 ? open : [])
        trials.set(
          field,
          samples.some((sample) => this.#fillsIn(indexedJsonIn(sample.value), field)),
        );
    }
    return fields.filter((field) => isCertain(field) || trials.get(field) === true);
  }

  /** Whether a read shows the field if the sample lacks it, or lacks one of its parents. */
  #fillsIn(sample: unknown, field: string): boolean {
    const path = pathOf(field.replace(/\[\]$/, ""));
    return path.some((_, at) => {
      const json = JSON.stringify(without(sample, path.slice(0, at + 1)) ?? null);
      return this.#shows(bytesOf(json), field);
    });
  }

  #shows(bytes: Uint8Array, field: string): boolean {
    return hasField(attempt(() => this.#codec.decode(bytes))?.value, field);
  }

  async #checkOptional(fields: string[], port: RequestPort, call: CallOptions): Promise<void> {
    for await (const { key, value } of this.#entries(port, call)) {
      const json = indexedJsonIn(value);
      const lacks = (field: string): boolean =>
        [fieldAt(json, field.replace(/\[\]$/, ""))].flat().includes(undefined);
      const field = fields.find((each) => lacks(each) && this.#shows(new Uint8Array(value), each));
      if (field === undefined) continue;
      const options = this.#definition.flat ? ", { flat: true }" : "";
      const advice = `call migrateAll(${JSON.stringify([field])}${options}) on the store`;
      const detail = `${key} lacks \`${field}\`, whose default a union, a pipe or a function hides from the index; ${advice}`;
      throw new KvError("conflict", detail, { field: "unknownDefaults", key });
    }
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
