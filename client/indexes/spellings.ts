/**
 * An index has the stored JSON, and a program asks with the value that it has written. A schema or a codec may have changed that
 * value, and older keys may have it unchanged. So a value in `equals` has up to two *spellings*: as it is given, and as a put would
 * store it. A query finds both (`merged-pages.ts`).
 *
 * A *probe* writes and reads one field. It uses the schema of that field. If that is unknown, as with a function or a codec of the
 * program, it replaces the field in a stored value, its *sample*.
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

/**
 * Gets a selection whose types are checked, and some stored values. Returns the selection in each combination of its spellings, the
 * given one first. Rejects with `bad_request` if a value is ambiguous.
 */
export type Speller = (
  selection: GivenSelection,
  stored: () => AsyncIterable<Entry>,
) => Promise<GivenSelection[]>;

/** Both functions return undefined if the schema rejects their argument. */
interface Probe {
  read(json: unknown): unknown;
  write(value: unknown): unknown;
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
    const formsAt = async (at: number, given: unknown, option: string): Promise<FieldValue[]> => {
      const field = fields[at];
      // Null stands for a missing field, and never for its default.
      if (field === undefined || given === undefined || given === null) return [];
      const probes = await probesOf(conversion, field, stored);
      const forms = probes.map((probe) => checkedFormOf(probe, given, { field, option }));
      return forms.filter((form) => form !== undefined).filter((form) => form !== null || !unique);
    };
    const equals = (selection.equals ?? []) as readonly FieldValue[];
    const boundOf = async (name: "start" | "end" | "startsWith"): Promise<unknown> => {
      const given = selection[name];
      const [form] = await formsAt(equals.length, given, name);
      // As text, an instant with a zone or without milliseconds sorts at the wrong place.
      return isDateText(given) && isDateText(form) && !form.startsWith(given) ? form : given;
    };
    // It stays as it is given, and is only checked.
    await boundOf("startsWith");
    const bounds = { start: await boundOf("start"), end: await boundOf("end") };
    let spellings: FieldValue[][] = [[]];
    for (const [at, given] of equals.entries()) {
      const forms = [...new Set([given, ...(await formsAt(at, given, "equals"))])];
      spellings = spellings.flatMap((first) => forms.map((form) => [...first, form]));
    }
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
  if (typeof form !== "bigint") return form;
  const detail = `\`${field}\` is stored as an integer that is too large to compare; store such ids as text`;
  throw badArgument(detail, option);
}

function convertedError(field: string, option: string): KvError {
  const advice = "query by the stored form, through the same index of kv.typed(json(), prefix)";
  const detail = `\`${field}\` is stored in another form than it is read, so \`${option}\` would select the wrong keys; ${advice}`;
  return badArgument(detail, option);
}

const means = (given: unknown, other: unknown): boolean =>
  other !== null && lostPlaceOf(given, other) === null;

const isSpellingOf = (given: unknown, other: unknown): boolean =>
  typeof given === typeof other && means(given, other);

/** Undefined unless a put would store the value in a form that means it. */
function storedFormOf(probe: Probe, given: unknown): FieldValue | bigint | undefined {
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

const pathOf = (field: string): Path => field.replace("[]", ".[]").split(".");

/** A field that the schema makes an array, but that lacks `[]`. An index would have null for it in every key. */
export function arrayWithoutMark(
  codec: Codec<unknown>,
  fields: readonly string[],
): string | undefined {
  const schema = jsonArgumentsOf(codec)?.schema;
  if (!isSchema(schema)) return undefined;
  return fields.find((field) => schemasAt(schema, [...pathOf(field), "[]"])?.length);
}

async function probesOf(
  conversion: Conversion<unknown>,
  field: string,
  stored: () => AsyncIterable<Entry>,
): Promise<Probe[]> {
  const path = pathOf(field);
  const schemas = isSchema(conversion.reader) ? schemasAt(conversion.reader, path) : null;
  if (schemas !== null) return schemas.map((each) => probeOf(schemaConversion(each, {}), []));
  const reader = conversion.reader as object;
  const known = samples.get(reader) ?? new Map<string, Sample>();
  const sample = known.get(field) ?? (await sampleAmong(stored(), conversion, path));
  if (sample === undefined) return [];
  samples.set(reader, known.set(field, sample));
  return [probeOf(conversion, path, sample)];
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
  path: Path,
): Promise<Sample | undefined> {
  let withoutField: Sample | undefined;
  for await (const { value: bytes } of entries) {
    // A codec may change the bytes that it decodes, so the JSON comes first.
    const sample = attempt(() => ({
      json: parseExactJson(strictTextOf(bytes)),
      value: conversion.decode(bytes).value,
    }))?.value;
    if (sample === undefined) continue;
    if (partAt(sample.json, path) !== undefined) return sample;
    if (partAt(sample.json, path.slice(0, -1)) !== undefined) withoutField ??= sample;
  }
  return withoutField;
}

function probeOf(conversion: Conversion<unknown>, path: Path, sample?: Sample): Probe {
  const read = (json: unknown) =>
    conversion.decode(bytesOf(stringifyJson(withPart(sample?.json, path, json)))).value;
  const write = (value: unknown) =>
    parseJson(strictTextOf(conversion.written(withPart(sample?.value, path, value)).bytes));
  return {
    read: (json) => attempt(() => contentOf(partAt(read(json), path)))?.value,
    write: (value) => attempt(() => partAt(write(value), path))?.value,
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
