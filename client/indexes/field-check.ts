/**
 * An index sees the stored JSON, and a program sees the decoded value. If an indexed field differs between them, queries miss
 * keys. The client compares both for:
 *
 *   - the items that a query yields
 *   - the first entries of an index that `create` finds ready; a missing first field sorts first
 *
 * A difference gives one warning for each index. The warning has no value, because a value may be a secret.
 * A check never fails its call.
 */

import { parseJson } from "../wire/users-json.ts";
import { pagesOf, type ListSource, type PageOptions } from "../keys/listing.ts";
import type { CallOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { entryOfJson, type Entry } from "../values/entry.ts";
import { attempt } from "../values/attempt.ts";
import { warnOnce, type Warn } from "../values/warning.ts";
import { definitionParameters, type IndexDefinition } from "./index-parameters.ts";

const remedies = {
  schema:
    "old values, and writers without this schema, cause this; see docs/use/indexes.md#repair-old-values",
  codec:
    "query by the stored form, or use a codec that stores a JSON object with this field as it is, such as `json`",
  kind: "when all processes have the new code, call `objects(kind).migrateAll()`",
};

/** The code that decodes the values. `json` has no schema, and so changes no field. */
type Decoder = keyof typeof remedies | "json";

export function decoderOf(codec: Codec<unknown>): Decoder {
  const made = jsonArgumentsOf(codec);
  if (made === undefined) return "codec";
  return made.schema === undefined ? "json" : "schema";
}

export class FieldCheck {
  readonly #definition: IndexDefinition;
  readonly #paths: readonly (readonly string[])[];
  readonly #decoder: Decoder;
  readonly #warn: Warn;
  #hasWarned = false;

  constructor(definition: IndexDefinition, decoder: Decoder, warn: Warn) {
    this.#definition = definition;
    this.#paths = definition.fields.map((field) => field.split("."));
    this.#decoder = decoder;
    this.#warn = warn;
  }

  /** `decode` returns what the program sees of `value`. It may throw. */
  compare(
    { key, value }: { readonly key: string; readonly value: Uint8Array },
    decode: () => unknown,
  ): void {
    const { prefix, fields, flat } = this.#definition;
    if (this.#hasWarned || (flat && key.includes("/", prefix.length))) return;
    attempt(() => {
      const problem = this.#problemOf(value, decode());
      if (problem === null) return;
      this.#hasWarned = true;
      const index = `the index of ${JSON.stringify(prefix)} by ${fields.join()}`;
      warnOnce(this.#warn, `kv: ${index} misses keys, because ${problem}`, index);
    });
  }

  #problemOf(bytes: Uint8Array, decoded: unknown): string | null {
    if (Array.isArray(decoded)) return null;
    const decoder = this.#decoder;
    const stored = decoder === "json" ? null : storedJsonIn(bytes);
    for (const path of this.#paths) {
      const seen = fieldAt(decoded, path);
      if (Array.isArray(seen))
        return `\`${path.join(".")}\` leads to an array, which counts as null; store a key for each element`;
      // A bigint has no JSON to compare. A codec or a schema may hide a field that is stored for the index.
      const isExempt = typeof seen === "bigint" || (decoder !== "kind" && seen === undefined);
      if (decoder === "json" || isExempt || indexed(seen) === indexed(fieldAt(stored, path)))
        continue;
      return `the stored \`${path.join(".")}\` differs from the decoded one; ${remedies[decoder]}`;
    }
    return null;
  }
}

/** Like the nodes, it ignores a byte order mark. */
const utf8 = new TextDecoder();

/** The JSON that the nodes index. Undefined if `bytes` are not JSON. */
function storedJsonIn(bytes: Uint8Array): unknown {
  const json = attempt((): unknown => parseJson(utf8.decode(bytes)))?.value;
  return Array.isArray(json) && json[0] === "kv:version" ? json[2] : json;
}

/** The field after `toJSON`, or the first array on its path. */
function fieldAt(whole: unknown, path: readonly string[]): unknown {
  let value = asJson(whole);
  for (const name of path) {
    if (Array.isArray(value)) break;
    if (typeof value !== "object" || value === null) return undefined;
    value = asJson((value as Readonly<Record<string, unknown>>)[name]);
  }
  return value;
}

function asJson(value: unknown): unknown {
  const own = value as { toJSON?: unknown } | null | undefined;
  return typeof own?.toJSON === "function" ? own.toJSON() : value;
}

const indexed = (field: unknown): unknown =>
  typeof field === "string" || typeof field === "boolean" || Number.isFinite(field) ? field : null;

const sampleEntriesMax = 100;
/** The reads of a sample delay `create` by at most this time. */
const sampleMsMax = 2_000;

interface Sample {
  readonly definition: IndexDefinition;
  /** Decodes an entry, and passes it to a `FieldCheck`. */
  readonly view: (entry: Entry, options: CallOptions) => unknown;
  readonly signal: AbortSignal | undefined;
}

/** Never rejects. It does not wait for earlier writes, because the function of an `update` may call `create`. */
export async function checkSample(read: RequestPort["read"], sample: Sample): Promise<void> {
  const { definition, view } = sample;
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), sampleMsMax);
  try {
    const signal = sample.signal ? AbortSignal.any([sample.signal, late.signal]) : late.signal;
    const firstRows = async (options: PageOptions, source?: ListSource) => {
      const pages = pagesOf(read, { ...options, limit: sampleEntriesMax, signal }, source);
      return (await pages.next()).value?.rows ?? [];
    };
    const parameters = definitionParameters(definition);
    let rows = await firstRows({}, { path: "/v1/indexes/rows", parameters });
    // The values of a binary codec have no entries.
    if (rows.length === 0)
      rows = await firstRows({
        prefix: definition.prefix,
        ...(definition.flat && { delimiter: "/" }),
      });
    for (const row of rows) await view(entryOfJson(row), { signal });
  } catch {
    // The index is ready, so `create` has succeeded.
  } finally {
    clearTimeout(timer);
  }
}
