/**
 * An index has the stored JSON, and a program asks with the value that it has written. A schema or a codec may have changed that
 * value, and older keys may have it unchanged. So a value in `equals` has up to two *spellings*: as it is given, and as a put would
 * store it. A query finds both (`merged-pages.ts`).
 *
 * A *probe* writes and reads one field. It uses the schema of that field. If that is unknown, as with a function or a codec of the
 * program, it replaces the field in a stored value, its *sample*. If no key has the field, a query has nothing to miss.
 *
 * A spelling counts only if it means the given value. So a fallback, a default or a derived field never leads to another key.
 */

import { attempt } from "../values/attempt.ts";
import { bytesOf, strictTextOf } from "../values/bytes.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { codecConversion, schemaConversion } from "../values/conversions.ts";
import type { Entry } from "../values/entry.ts";
import { badArgument, type KvError } from "../values/error.ts";
import type { Conversion } from "../values/json-form.ts";
import { contentOf, hasFields, partOf, type Path } from "../values/parts.ts";
import { isDateText, lostPlaceOf } from "../values/respelling.ts";
import { schemasAt } from "../values/schema-parts.ts";
import { isSchema } from "../values/schema.ts";
import { parseExactJson, parseJson, stringifyJson } from "../wire/users-json.ts";
import type { FieldValue } from "./field-types.ts";
import type { GivenSelection, IndexDefinition } from "./index-parameters.ts";
import { hasField } from "./stored-fields.ts";

/**
 * Gets a selection whose types are checked, and a source of samples. Returns the selection in each combination of its spellings, the
 * given one first. Rejects with `bad_request` if a value is ambiguous.
 */
export type Speller = (
  selection: GivenSelection,
  stored: SampleSource,
) => Promise<GivenSelection[]>;

/** Yields stored values. If a key has these values in its first fields and a value in the next field, it yields such a key. */
export type SampleSource = (equals: readonly FieldValue[]) => AsyncIterable<Entry>;

/** `read` and `write` return undefined if the schema rejects their argument. */
export interface Probe {
  /** The stored part of the sample. */
  readonly sampled?: unknown;
  readonly read: (json: unknown) => unknown;
  write(value: unknown): unknown;
  /** Unlike `write`, it lets a codec round the value. */
  encode(value: unknown): unknown;
  /** Whether a put accepts the value, and stores no field for it. */
  omits(value: unknown): boolean;
}

/** Undefined for `json()` without a schema, which stores all values as they are given. */
export function spellerOf(
  codec: Codec<unknown>,
  { fields, unique }: IndexDefinition,
): Speller | undefined {
  const made = jsonArgumentsOf(codec);
  if (made !== undefined && made.schema === undefined) return undefined;
  return async (selection, stored) => {
    const conversion = made?.schema ? schemaConversion(made.schema, {}) : codecConversion(codec);
    let spellings: FieldValue[][] = [[]];
    const formsOf = async (given: unknown, option: string): Promise<FieldValue[]> => {
      const field = fields[spellings[0]?.length ?? 0];
      // Null stands for a missing field, and never for its default.
      if (field === undefined || given === undefined || given === null) return [];
      const entries = async function* (...next: FieldValue[]) {
        for (const first of spellings) yield* stored([...first, ...next]);
      };
      const probes = await probesOf(conversion, field, {
        entries,
        asked: option === "equals" ? given : null,
      });
      const forms = probes.map((probe) => checkedFormOf(probe, given, { field, option }));
      return forms.filter((form) => form !== undefined).filter((form) => form !== null || !unique);
    };
    for (const given of (selection.equals ?? []) as readonly FieldValue[]) {
      const forms = [...new Set([given, ...(await formsOf(given, "equals"))])];
      spellings = spellings.flatMap((first) => forms.map((form) => [...first, form]));
    }
    const boundOf = async (name: "start" | "end" | "startsWith"): Promise<unknown> => {
      const given = selection[name];
      const [form] = await formsOf(given, name);
      // As text, an instant with a zone or without milliseconds sorts at the wrong place.
      return isDateText(given) && isDateText(form) && !form.startsWith(given) ? form : given;
    };
    // It stays as it is given, and is only checked.
    await boundOf("startsWith");
    const bounds = { start: await boundOf("start"), end: await boundOf("end") };
    return spellings.map((each) => ({ ...bounds, equals: each }));
  };
}

/** The result of `storedFormOf`. Throws if the query would select wrong keys. */
function checkedFormOf(
  probe: Probe,
  given: unknown,
  { field, option }: { readonly field: string; readonly option: string },
): FieldValue | undefined {
  const form = storedFormOf(probe, given);
  const isUnusable = option !== "equals" && form !== undefined && !isSpellingOf(given, form);
  if (isUnusable || isAmbiguous(probe, given, form)) throw convertedError(field, option);
  if (option === "equals" && form === undefined && isNulledBlank(probe, given)) {
    const detail = `\`${field}\` stores a blank text as null or not at all, which would select every key without the field; handle a blank before the query, or ask for null`;
    throw badArgument(detail, option);
  }
  if (typeof form !== "bigint") return form;
  const detail = `\`${field}\` is stored as an integer that is too large to compare; store such ids as text`;
  throw badArgument(detail, option);
}

/** Null is no spelling of a blank, because an empty parameter of a request would then select the keys without the field. */
const isNulledBlank = (probe: Probe, given: unknown): boolean =>
  typeof given === "string" &&
  given.trim() === "" &&
  (probe.write(given) === null || probe.omits(given));

function convertedError(field: string, option: string): KvError {
  const advice = "query by the stored form, through the same index of kv.typed(json(), prefix)";
  const detail = `\`${field}\` is stored in another form than it is read, so \`${option}\` would select the wrong keys; ${advice}`;
  return badArgument(detail, option);
}

const means = (given: unknown, other: unknown): boolean =>
  other !== null && lostPlaceOf(given, other) === null;

export const isSpellingOf = (given: unknown, other: unknown): boolean =>
  typeof given === typeof other && means(given, other);

/** Undefined unless a put would store the value in a form that means it. */
export function storedFormOf(probe: Probe, given: unknown): FieldValue | bigint | undefined {
  let form = probe.write(given);
  // A query has a `Date` as its text.
  if (form === undefined && isDateText(given)) form = probe.write(new Date(given));
  if (form === undefined || (typeof form === "object" && form !== null)) return undefined;
  return means(given, form) || means(given, probe.read(form))
    ? (form as FieldValue | bigint)
    : undefined;
}

/** Whether the value is both a read form and the stored form of another value, as 500 is for euros that are stored as cents. */
function isAmbiguous(probe: Probe, given: unknown, form: unknown): boolean {
  if (form !== undefined && means(given, form)) return false;
  const read = probe.read(given);
  if (typeof read !== typeof given || means(given, read)) return false;
  return form !== undefined || probe.write(read) === given;
}

// ------------------------------------------------------------------ probes

export const pathOf = (field: string): Path => field.replace("[]", ".[]").split(".");

/** The fields of an index that do not fit the schema. */
export interface UnfitFields {
  /** A field, or the start of its path, that is an array but lacks `[]`. An index would have null for it in every key. */
  readonly bareArray?: string | undefined;
  /** The fields that no write through the schema can store. */
  readonly undeclared?: readonly string[];
}

export function unfitFieldsOf(codec: Codec<unknown>, fields: readonly string[]): UnfitFields {
  const schema = jsonArgumentsOf(codec)?.schema;
  if (!isSchema(schema)) return {};
  const starts = fields.flatMap((field) =>
    field.split(".").map((_, at, names) => names.slice(0, at + 1).join(".")),
  );
  return {
    bareArray: starts.find((start) => schemasAt(schema, [...pathOf(start), "[]"])?.length),
    undeclared: fields.filter((field) => schemasAt(schema, pathOf(field))?.length === 0),
  };
}

interface SampleSearch {
  /** Yields stored values. With an argument, it yields those that have this value in the field. */
  readonly entries: (...value: FieldValue[]) => AsyncIterable<Entry>;
  /** The value of an equality, or null for a bound. */
  readonly asked: unknown;
}

export async function probesOf(
  conversion: Conversion<unknown>,
  field: string,
  { entries, asked }: SampleSearch,
): Promise<Probe[]> {
  const path = pathOf(field);
  const schemas = isSchema(conversion.reader) ? schemasAt(conversion.reader, path) : null;
  if (schemas !== null) return schemas.map((each) => probeOf(schemaConversion(each, {}), []));
  const reader = conversion.reader as object;
  const known = samples.get(reader) ?? new Map<string, Sample>();
  const sample = known.get(field) ?? (await sampleAmong(entries(), conversion, field));
  if (sample === undefined) return [];
  const probes = [probeOf(conversion, path, sample)];
  if (!hasField(sample.json, field)) return probes;
  samples.set(reader, known.set(field, sample));
  if (typeof asked !== "string" || probes[0]?.write(asked) !== undefined) return probes;
  // The other fields of the sample may reject the text, as a country rejects a foreign postal code. So try the likely matches.
  const text = asked.trim();
  for (const likely of new Set([text, text.toLowerCase(), text.toUpperCase()])) {
    const match =
      likely === asked ? undefined : await sampleAmong(entries(likely), conversion, field);
    if (match !== undefined) probes.push(probeOf(conversion, path, match));
  }
  return probes;
}

interface Sample {
  readonly json: unknown;
  readonly value: unknown;
}

/** The sample of each field, by the schema or the codec. */
const samples = new WeakMap<object, Map<string, Sample>>();

/** Prefers a value that has the field, because another branch of a union may lack it. */
async function sampleAmong(
  entries: AsyncIterable<Entry>,
  conversion: Conversion<unknown>,
  field: string,
): Promise<Sample | undefined> {
  let withoutField: Sample | undefined;
  for await (const { value: bytes } of entries) {
    // A codec may change the bytes that it decodes, so the JSON comes first.
    const sample = attempt(() => ({
      json: parseExactJson(strictTextOf(bytes)),
      value: conversion.decode(bytes).value,
    }))?.value;
    if (sample === undefined) continue;
    if (hasField(sample.json, field)) return sample;
    withoutField ??= sample;
  }
  return withoutField;
}

function probeOf(conversion: Conversion<unknown>, path: Path, sample?: Sample): Probe {
  const read = (json: unknown) =>
    conversion.decode(bytesOf(stringifyJson(withPart(sample?.json, path, json)))).value;
  const write = (value: unknown) =>
    parseJson(strictTextOf(conversion.written(withPart(sample?.value, path, value)).bytes));
  const encode = (value: unknown) =>
    parseJson(conversion.textOf(withPart(sample?.value, path, value)));
  return {
    sampled: sample && (partAt(sample.json, path) ?? undefined),
    encode: (value) => attempt(() => partAt(encode(value), path))?.value,
    read: (json) => attempt(() => contentOf(partAt(read(json), path)))?.value,
    write: (value) => attempt(() => partAt(write(value), path))?.value,
    omits(value) {
      // The schema of one field cannot write undefined. A schema that hides the field omits every value.
      const isHidden = sample !== undefined && partAt(sample.value, path) === undefined;
      const stored = attempt(() => partAt((sample ? write : read)(value), path));
      return !isHidden && stored !== null && stored.value === undefined;
    },
  };
}

/** `[]` is the first element. */
const partAt = (whole: unknown, path: Path): unknown =>
  path.reduce((part, name) => partOf(part, name === "[]" ? "0" : name), whole);

/** An array keeps only its first element. */
function withPart(whole: unknown, [name, ...rest]: Path, part: unknown): unknown {
  if (name === undefined) return part;
  const inner = withPart(partAt(whole, [name]), rest, part);
  return name === "[]" ? [inner] : { ...(hasFields(whole) && whole), [name]: inner };
}
