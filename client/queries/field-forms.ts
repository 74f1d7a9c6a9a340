/**
 * A program asks with the values that it reads, and the nodes compare stored JSON. This file translates between the two for one
 * field, with the probes of `indexes/spellings.ts`. A field has one of three *kinds*:
 *
 *   plain       It is stored as it is read, apart from spellings. All tests work.
 *   ordered     A codec converts it and keeps its order, as from a date to seconds. Equalities, bounds and orders work.
 *   unordered   Only equalities work.
 *
 * If a codec or a function takes part in reading the field, a fixed list of trial values decides the kind. No trial can prove what a
 * one-way function makes of an older value, so a query of such a field is rejected, unless the program has declared it *final*.
 *
 * Older values may have a type that a read converts, as "5" for `z.coerce.number()`. No translation finds them all, so the query
 * names the other types, and the nodes reject it if they meet such a value. For older spellings of a text, the query names the
 * foldings of the field (`field-changes.ts`). A final field has no older values.
 */

import { isSpellingOf, storedFormOf, type Probe } from "../indexes/spellings.ts";
import { attempt } from "../values/attempt.ts";
import { badArgument, type KvError } from "../values/error.ts";
import { contentOf } from "../values/parts.ts";
import { readTypesOf } from "../values/read-types.ts";
import { isDateText } from "../values/respelling.ts";
import { partsOfSchema, type SchemaParts } from "../values/schema-parts.ts";
import { checkOf, type StandardSchema } from "../values/schema.ts";
import type { Folding } from "../wire/foldings.ts";
import { compareScalars, type Scalar, type StoredType } from "../wire/query.ts";
import type { Value } from "./checked-filter.ts";
import type { FieldChange } from "./field-changes.ts";

export type Bound = "lt" | "lte" | "gt" | "gte";

export interface FieldSource {
  readonly field: string;
  /** The schemas of the field. Null if they are unknown. */
  readonly schemas: readonly StandardSchema[] | null;
  readonly probes: readonly Probe[];
  readonly change: Exclude<FieldChange, "function"> | "final";
}

export function oneWayError(field: string): KvError {
  const rewrite =
    'updateMany({ all: true }, (value) => value) through json(schema, { unknownFields: "drop" }), which also deletes hidden fields';
  const advice = `if older values may have another form, write them again with ${rewrite}; then use json(schema, { finalFields: ${JSON.stringify([field])} })`;
  const detail = `a read may change \`${field}\` in a way that the nodes cannot follow, so the query could miss older values; ${advice}`;
  return badArgument(detail, "finalFields");
}

export function formError(field: string, problem: string): KvError {
  const advice = "query by the stored form, through kv.typed(json(), prefix)";
  return badArgument(`\`${field}\` ${problem}; ${advice}`, "where");
}

/** The value that a read shows in place of a stored null, or of any invalid value. */
interface Fallback {
  readonly of: NonNullable<SchemaParts["fallsBack"]>;
  readonly value: unknown;
}

export class FieldForm {
  readonly foldings: readonly Folding[];
  readonly #isFinal: boolean;
  readonly #field: string;
  readonly #probes: readonly Probe[];
  readonly #kind: "plain" | "ordered" | "unordered";
  readonly #fallback: Fallback | undefined;
  /** The stored types that a read converts. */
  readonly #converted: readonly StoredType[];
  /** The form in which a put stores an instant: as `toISOString` does, as one other text, or as the program has spelled it. */
  readonly #instants: "iso" | "other" | "any" | "unknown";

  constructor({ field, schemas, probes, change }: FieldSource) {
    if (change === "codec" && probes.some(mergesTexts)) throw oneWayError(field);
    this.foldings = typeof change === "string" ? [] : change;
    this.#isFinal = change === "final";
    this.#field = field;
    this.#probes = probes;
    const parts = schemas?.flatMap(withInnerParts);
    const kinds = (parts?.some(({ converts }) => converts) ?? true) ? probes.map(kindOf) : [];
    const [kind = "plain", ...others] = kinds;
    if (others.some((other) => other !== kind) || (kind !== "plain" && disagree(probes)))
      throw formError(field, "is converted differently in the branches of a union");
    this.#kind = kind;
    const declared = parts?.find(({ fallsBack }) => fallsBack)?.fallsBack;
    const of = declared ?? (kinds.length > 0 && fillsNull(schemas, probes) ? "null" : undefined);
    this.#fallback =
      of && !this.#isFinal
        ? { of, value: probes[0]?.read(of === "null" ? null : { "": [] }) }
        : undefined;
    const types = schemas?.length ? readTypesOf(schemas) : null;
    const kindsRead = types?.map((each) => each.kind);
    const coerces = parts?.some((each) => each.coerces) === true;
    this.#converted = [
      ...(coerces || kinds.length > 0 ? convertedTypes(probes, this.#fallback) : []),
      ...(coerces && kinds.length === 0 && kindsRead ? coercedTypes(kindsRead) : []),
      // A coercion turns `[5]` into 5.
      ...(coerces && !kindsRead?.some((it) => it === "object" || it === "array")
        ? ["object" as const]
        : []),
    ];
    // The limits of a date may reject the trial instant.
    const isDate = Array.isArray(change) && kindsRead?.join() === "date";
    this.#instants = isDate ? "iso" : instantsOf(probes, kindsRead);
  }

  /** The types that the nodes can compare. Undefined if they can compare all types. */
  storedTypes(hasDate: boolean): StoredType[] | undefined {
    if (hasDate && this.#instants === "any") {
      const advice = `read it with z.coerce.date() and call migrateAll(${JSON.stringify([this.#field])}), or give a text if all stored texts have one form`;
      const detail = `\`${this.#field}\` is a text that can spell an instant in several ways, so a Date would match the wrong values; ${advice}`;
      throw badArgument(detail, "where");
    }
    const isUnknownDate = hasDate && this.#instants === "unknown" && this.#kind === "plain";
    const needsInstants = isUnknownDate || this.#instants === "iso";
    const excluded = [...this.#converted, ...(isUnknownDate ? ["number"] : [])];
    if (this.#isFinal || (!needsInstants && excluded.length === 0)) return undefined;
    const all = [
      "null",
      "boolean",
      "number",
      needsInstants ? "instant" : "string",
      "object",
    ] as const;
    return all.filter((type) => !excluded.includes(type));
  }

  /** The stored values that a read shows as `given`. */
  spellingsOf(given: Value, probes = this.#probes): Scalar[] {
    const isFallback = this.#fallback?.value === given;
    // A stored value that the schema rejects would match, although a read shows the fallback.
    const isReplaced = () => probes.some(({ read }) => read(given) === this.#fallback?.value);
    if (
      this.#fallback?.of === "invalid" &&
      (isFallback || (this.#kind === "plain" && isReplaced()))
    )
      throw this.#fallbackError();
    const isPlain = this.#kind === "plain";
    if (isPlain && typeof given !== "string") return isFallback ? [given, null] : [given];
    const forms = probes
      .map((probe) => storedFormOf(probe, given))
      .filter((it) => it !== undefined);
    if (forms.some((form) => typeof form === "bigint"))
      throw formError(this.#field, "is stored as an integer that is too large to compare");
    if (!isPlain && forms.length === 0) throw this.#conversionError("this value has no such form");
    // Null would select the keys without the field.
    const all = isPlain ? [given, ...forms.filter((form) => form !== null)] : forms;
    return [...new Set(isFallback ? [...all, null] : all)] as Scalar[];
  }

  boundOf(name: Bound, given: Value): [Bound, Scalar] {
    this.checkOrder();
    const [probe] = this.#probes;
    if (probe === undefined) return [name, given];
    if (this.#kind === "plain" && !(this.#instants === "other" && isDateText(given))) {
      // As text, an instant with a zone or without milliseconds sorts at the wrong place.
      const form = isDateText(given) ? storedFormOf(probe, given) : undefined;
      return [name, isDateText(form) ? form : given];
    }
    // The codec may round, as from milliseconds to seconds.
    const form = probe.encode(isDateText(given) ? new Date(given) : given) ?? probe.encode(given);
    const shown = form === undefined ? undefined : probe.read(form);
    if (typeof shown !== typeof given || !isValue(form))
      throw this.#conversionError("this bound has no such form");
    const rounding = compareScalars(shown as Value, given);
    if (rounding === 0) return [name, form];
    if (name === "lt" || name === "lte") return [rounding < 0 ? "lte" : "lt", form];
    return [rounding < 0 ? "gt" : "gte", form];
  }

  /** The value of a group, as a read shows it. */
  shownFor(stored: Scalar): Scalar {
    const shown = this.#kind === "plain" ? stored : this.#probes[0]?.read(stored);
    return isValue(shown) ? shown : stored;
  }

  checkNull(): void {
    if (this.#fallback !== undefined) throw this.#fallbackError();
  }

  checkOrder(): void {
    this.checkNull();
    if (this.#kind === "unordered") throw this.#conversionError("that form may have another order");
  }

  /** For a sum, a part of a text, and a comparison that ignores case. */
  checkPlain(): void {
    this.checkNull();
    if (this.#kind !== "plain") throw this.#conversionError("this use would give a wrong result");
  }

  #conversionError(reason: string): KvError {
    return formError(this.#field, `is stored in another form than it is read, and ${reason}`);
  }

  #fallbackError(): KvError {
    return formError(this.#field, "reads some stored values as a fallback, which no node can see");
  }
}

function withInnerParts(schema: StandardSchema): SchemaParts[] {
  const parts = partsOfSchema(schema);
  return [parts, ...(parts.options ?? []).flatMap(withInnerParts)];
}

/** Whether a function reads null as it reads a missing field, and shows a value. A coercion of null to 0 does not count. */
function fillsNull(schemas: FieldSource["schemas"], [probe]: readonly Probe[]): boolean {
  const [schema] = schemas ?? [];
  if (schema === undefined) return isValue(probe?.write(null));
  const shown = probe?.read(null);
  return isValue(shown) && shown === attempt(() => contentOf(checkOf(schema)(undefined)))?.value;
}

const isValue = (json: unknown): json is Value =>
  typeof json === "string" || typeof json === "boolean" || Number.isFinite(json);

/** They differ in sign, length, letter case, day, month and year, so that a text form of a number or a date loses their order. */
const trialValues: readonly Value[] = [
  ...[-1_000, -20, -3, ...Array(13).keys(), 25, 100, 1_000, 86_400, 1_800_000_000],
  ...[false, true, "A", "Ab", "B", "a", "ab", "b", "ba", "z", "1", "2", "10"],
  ...["ada@example.org", "https://example.org/", "00000000-0000-4000-8000-000000000000"],
  ...["1999-12-31", "2001-02-20", "2027-01-30", "2027-02-01", "2027-10-09", "2030-04-02"].map(
    (day) => `${day}T00:00:00.000Z`,
  ),
];

/** Whether a codec reads two spellings of a text alike, so that its `encode` does not reverse its `decode`. */
function mergesTexts({ read, sampled }: Probe): boolean {
  const texts = [sampled, ...trialValues].filter((it) => typeof it === "string" && !isDateText(it));
  const isMerged = (text: string): boolean => {
    const shown = read(text);
    const others = [text.toUpperCase(), ` ${text}`, `${text} `].filter((it) => it !== text);
    return isSpellingOf(text, shown) && others.some((other) => read(other) === shown);
  };
  return (texts as string[]).some(isMerged) || (read("true") === true && read("1") === true);
}

const typeOf = (json: unknown) => (json === null ? "null" : typeof json) as StoredType;

/** The stored types that a put of the read value would replace with another type. */
function convertedTypes(probes: readonly Probe[], fallback: Fallback | undefined): StoredType[] {
  const isConverted = (probe: Probe, stored: Scalar): boolean => {
    const shown = probe.read(stored);
    if (!(isValue(shown) || typeof shown === "bigint") || shown === fallback?.value) return false;
    const form = storedFormOf(probe, shown);
    return isValue(form) && typeOf(form) !== typeOf(stored);
  };
  const converted = [null, "true", "false", ...trialValues].filter((stored) =>
    probes.some((probe) => isConverted(probe, stored)),
  );
  return [...new Set(converted.map(typeOf))];
}

/** The types that a coercion to `kinds` converts. It needs no trial values, because the limits of a field may reject them all. */
function coercedTypes(kinds: readonly string[]): StoredType[] {
  const stored = new Set(kinds.map((kind) => (kind === "date" ? "string" : kind)));
  return (["number", "string"] as const).filter((type) => !stored.has(type));
}

const trialInstant = "2027-01-30T00:00:00.000Z";
const otherSpellings = ["2027-01-30T00:00:00Z", "2027-01-30T02:00:00.000+02:00", "2027-01-30"];

function instantsOf(probes: readonly Probe[], kinds: readonly string[] | undefined) {
  const forms = probes.map((probe) => storedFormOf(probe, trialInstant));
  const shown = probes.flatMap((probe) => otherSpellings.map((text) => probe.read(text)));
  const isText = kinds?.includes("string") === true;
  if (forms.some((form) => isDateText(form) && form !== trialInstant)) return "other";
  const keepsSpelling = otherSpellings.some((text) => shown.includes(text));
  if (isText && keepsSpelling) return "any";
  if (isText || keepsSpelling) return "unknown";
  const isIso = forms.length > 0 && forms.every((form) => form === trialInstant);
  return isIso && (kinds?.includes("date") ?? shown.includes(trialInstant)) ? "iso" : "unknown";
}

function kindOf(probe: Probe): "plain" | "ordered" | "unordered" {
  const written = trialValues.map((value) => storedFormOf(probe, value));
  const pairs = [probe.sampled, ...trialValues, ...written].filter(isValue).flatMap((stored) => {
    const shown = probe.read(stored);
    if (!isValue(shown)) return [];
    const form = storedFormOf(probe, shown);
    return [{ shown, stored: isValue(form) ? form : stored, isWritable: form !== undefined }];
  });
  // A codec of the program may store a field that it hides.
  if (pairs.length === 0) return probe.sampled === undefined ? "unordered" : "plain";
  if (pairs.every(({ shown, stored }) => isSpellingOf(shown, stored))) return "plain";
  pairs.sort((one, other) => compareScalars(one.shown, other.shown));
  const keepsOrder = pairs.every((pair, at) => {
    const last = pairs[at - 1];
    if (last === undefined || last.shown === pair.shown) return true;
    return (
      typeof last.stored === typeof pair.stored && compareScalars(last.stored, pair.stored) < 0
    );
  });
  const writable = new Set(pairs.filter((pair) => pair.isWritable).map((pair) => pair.shown));
  return keepsOrder && writable.size > 1 ? "ordered" : "unordered";
}

const disagree = ([first, ...others]: readonly Probe[]): boolean =>
  others.some((other) => trialValues.some((value) => other.read(value) !== first?.read(value)));
