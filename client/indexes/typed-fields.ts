/**
 * Finds and repairs the indexed fields that a typed store reads otherwise than they are stored. It compares three forms:
 *
 *   stored   the JSON that the nodes index
 *   read     the value that the program gets
 *   shown    the JSON that a write of that value would store
 *
 * A field is right if it is stored as it is read, or as it is shown: `z.codec` converts a field, and queries use its stored form.
 * A repair copies only the other fields from `shown` into `stored`, and only if that loses nothing and changes no read.
 */

import { attempt } from "../values/attempt.ts";
import { bytesOf, strictTextOf } from "../values/bytes.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { codecConversion } from "../values/conversions.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { formOf } from "../values/forms.ts";
import { JsonForm, type Form } from "../values/json-form.ts";
import { hasFields, isAlike, namesOf, partOf, type Path } from "../values/parts.ts";
import { lostPlaceOf } from "../values/respelling.ts";
import type { Defaults } from "../wire/query.ts";
import { parseExactJson, stringifyJson } from "../wire/users-json.ts";
import { defaultsAt, shownAt } from "./index-defaults.ts";
import type { IndexDefinition } from "./index-parameters.ts";
import type { JsonOfField } from "./older-holders.ts";
import { fieldAt, indexedAt, indexedJsonIn, type FieldCheck } from "./stored-fields.ts";

type Stored = Pick<Entry, "key" | "value">;

interface Comparison {
  readonly read: unknown;
  readonly shown: Uint8Array;
  /** The fields that queries would miss. */
  readonly missed: readonly string[];
}

const noRepair =
  "a repair would lose or change data; let the schema or codec keep this field as it is stored, or query by the stored form after you create the index through kv.typed(json(), prefix)";

export class TypedFields<T> {
  readonly #codec: Codec<T>;
  readonly #form: Form<T>;
  readonly #definition: IndexDefinition;

  constructor(codec: Codec<T>, definition: IndexDefinition) {
    this.#codec = codec;
    // The nodes index JSON whatever its content type is.
    this.#form = jsonArgumentsOf(codec) ? formOf(codec) : new JsonForm(codecConversion(codec));
    this.#definition = definition;
  }

  /** Undefined for `json()` without a schema, which reads all fields as they are stored. */
  get check(): FieldCheck | undefined {
    const made = jsonArgumentsOf(this.#codec);
    if (made !== undefined && made.schema === undefined) return undefined;
    return (entry, _, defaults) => {
      const comparison = this.#compare(entry);
      const field = comparison?.missed.find(
        (each) => !this.#isDefault(each, { ...comparison, stored: entry.value }, defaults),
      );
      if (comparison === null || field === undefined) return null;
      const repaired = this.#repair(entry, comparison);
      if (typeof repaired === "string") return { field: repaired, remedy: noRepair };
      const remedy = `when all processes have the new code, call ${this.callAfter()} on the store`;
      return { field, remedy };
    };
  }

  /** Whether queries find the field by its default. The nodes cannot keep a default unique, and a missing array has no entries. */
  #isDefault(field: string, forms: Record<"stored" | "shown", Uint8Array>, given: Defaults) {
    if (this.#definition.unique === true || field.includes("[]")) return false;
    if (defaultsAt(field, given).includes(undefined)) return false;
    const shown = indexedAt(indexedJsonIn(forms.shown), field);
    return shown !== null && shownAt(indexedJsonIn(forms.stored), field, given) === shown;
  }

  /** See `OlderForms.shown`. */
  shown(entry: Stored): JsonOfField | null {
    const comparison = this.#compare(entry);
    if (comparison === null) return null;
    const { missed, shown } = comparison;
    // No write can store a form that the next read would change again.
    if (missed.length > 0 && this.#compare({ key: entry.key, value: shown })?.missed.length !== 0)
      return null;
    return (field) => indexedJsonIn(missed.includes(field) ? shown : entry.value);
  }

  /** The text of the call that repairs these fields. */
  callAfter(after?: string): string {
    const { fields, flat } = this.#definition;
    const options = [
      flat && "flat: true",
      after !== undefined && `after: ${JSON.stringify(after)}`,
    ];
    const given = options.filter(Boolean).join(", ");
    return `migrateAll(${JSON.stringify(fields)}${given && `, { ${given} }`})`;
  }

  /** The new value of a key, or the reason to store nothing. Throws `conflict` if the value cannot be repaired. */
  valueToStore(entry: Stored): Uint8Array | "unchanged" | "undecodable" {
    const comparison = this.#compare(entry);
    if (comparison === null) return "undecodable";
    if (comparison.missed.length === 0) return "unchanged";
    const repaired = this.#repair(entry, comparison);
    if (typeof repaired !== "string") return repaired;
    const detail = `\`${repaired}\` is stored otherwise than it is read, and ${noRepair}`;
    throw new KvError("conflict", detail, { field: "fields", outcome: "not_applied" });
  }

  /** Null if the value is undecodable. */
  #compare({ key, value }: Stored): Comparison | null {
    // A codec may change the bytes that it decodes.
    const found = attempt(() => this.#form.read(new Uint8Array(value), key))?.value;
    if (found === undefined) return null;
    const { value: read, reading } = found;
    const stored = indexedJsonIn(value);
    // A schema or a codec may hide a field that is stored for the index.
    const differing = this.#definition.fields.filter(
      (field) =>
        fieldAt(read, field) !== undefined && indexedAt(read, field) !== indexedAt(stored, field),
    );
    if (differing.length === 0) return { read, shown: value, missed: [] };
    const shown = reading === null ? value : bytesOf(reading.shownText);
    const shownJson = indexedJsonIn(shown);
    const missed = differing.filter((field) => {
      const part = fieldAt(shownJson, field);
      const isList = part !== undefined && field.includes("[]");
      return (isList ? indexedAt(shownJson, field) : part) !== indexedAt(stored, field);
    });
    return { read, shown, missed };
  }

  /** Returns the repaired value, or a field that cannot be repaired. */
  #repair({ key, value }: Stored, { read, shown, missed }: Comparison): Uint8Array | string {
    const [first = ""] = missed;
    const parsed = attempt(() => [value, shown].map((each) => parseExactJson(strictTextOf(each))));
    if (parsed === null) return first;
    let [json] = parsed.value;
    const drops = this.#codec.unknownFields === "drop";
    for (const field of missed) {
      json = withField({ stored: json, shown: parsed.value[1], drops }, field.split("."));
      if (json === undefined) return field;
    }
    const repaired = bytesOf(stringifyJson(json));
    const after = this.#compare({ key, value: repaired });
    if (after === null || after.missed.length > 0) return after?.missed[0] ?? first;
    return isKept(read, after.read, this.#compare({ key, value })?.read) ? repaired : first;
  }
}

interface Part {
  readonly stored: unknown;
  readonly shown: unknown;
  /** Whether the program accepts the loss of a part that the schema replaces. */
  readonly drops: boolean;
}

/** Returns `stored` with the part of `shown` at `path`. Undefined if `shown` lacks the part, or if a stored part would be lost. */
function withField({ stored, shown, drops }: Part, [name, ...rest]: Path): unknown {
  if (name === undefined || !hasFields(stored))
    return drops || lostPlaceOf(stored, shown) === null ? shown : undefined;
  const own = name.replace("[]", "");
  const inner = { stored: partOf(stored, own), shown: partOf(shown, own), drops };
  const part = own === name ? withField(inner, rest) : withElements(inner, rest);
  return part === undefined ? undefined : { ...stored, [own]: part };
}

/** Does what `withField` does, for each element. An element that cannot be repaired stays, so that the field is still missed. */
function withElements(list: Part, path: Path): unknown {
  const { stored, shown, drops } = list;
  if (!Array.isArray(stored) || !Array.isArray(shown) || stored.length !== shown.length)
    return withField(list, path);
  return stored.map((element: unknown, at) => {
    const repaired = withField({ stored: element, shown: shown[at], drops }, path);
    return repaired === undefined ? element : repaired;
  });
}

/** Whether a repair has changed no read. A part that differs between two reads of the old value, such as a random default, does not count. */
function isKept(before: unknown, after: unknown, beforeAgain: unknown): boolean {
  if (isAlike(before, after)) return true;
  if (!hasFields(before) || !hasFields(after)) return !isAlike(before, beforeAgain);
  return namesOf(before, after).every((name) =>
    isKept(partOf(before, name), partOf(after, name), partOf(beforeAgain, name)),
  );
}
