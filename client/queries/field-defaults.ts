/**
 * Finds the values that a schema shows for missing fields, in their stored form. They travel with each query, so that it also finds
 * the values that older code has written.
 *
 * A default is *unknown* if it varies, if the branches of a union disagree, or if a function or a codec of the program reads the
 * parent of the field. The nodes then reject a query whose result depends on it.
 */

import { attempt } from "../values/attempt.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { schemaConversion } from "../values/conversions.ts";
import { hasFields, isAlike, partOf } from "../values/parts.ts";
import { isDateText } from "../values/respelling.ts";
import { partsOfSchema } from "../values/schema-parts.ts";
import { isSchema, type StandardSchema } from "../values/schema.ts";
import type { Defaults } from "../wire/query.ts";
import { isFinal } from "../indexes/stored-fields.ts";

/** The parent of the field cannot be inspected. */
const opaque = Symbol("opaque");
/** A branch of a union has a default, and another branch has another default or no default. */
const disputed = Symbol("disputed");
/** The schema has a default, but it is no constant. */
const varying = Symbol("varying");

/** Reads one missing field, and returns its JSON. */
type Absence = () => unknown;

/** One name of a path. It has one absence for each branch of a union, and none if no branch has a default. */
interface Level {
  readonly path: string;
  /** The names below this level. */
  readonly rest: readonly string[];
  absences: readonly Absence[] | typeof opaque | typeof disputed | typeof varying;
  /** The absences, also after they have turned out to differ. */
  readonly branches?: readonly Absence[];
}

export class FieldDefaults {
  /** Undefined if reads return all fields as they are stored, and null if the reader cannot be inspected. */
  readonly #schema: StandardSchema | null | undefined;
  readonly #codec: Codec<unknown>;
  readonly #levels = new Map<string, Level[]>();

  constructor(codec: Codec<unknown>) {
    this.#codec = codec;
    const made = jsonArgumentsOf(codec);
    const isPlain = made !== undefined && made.schema === undefined;
    this.#schema = isPlain ? undefined : isSchema(made?.schema) ? made.schema : null;
  }

  /** With `hidden`, only these fields count as having a default that a union, a pipe or a function hides. */
  of(fields: Iterable<string>, { hidden }: { readonly hidden?: readonly string[] } = {}): Defaults {
    const [defaults, unknown] = [new Map<string, unknown>(), new Set<string>()];
    for (const field of fields) {
      for (const level of this.#levelsOf(field)) {
        const value = defaultAt(level);
        // No test of the elements can tell an empty array from a missing array.
        const isEmpty =
          value === undefined ||
          (field.includes("[]") && Array.isArray(value) && value.length === 0);
        const isHidden = value === opaque || value === disputed;
        if (isEmpty || (isHidden && hidden?.includes(field) === false)) continue;
        if (isHidden || value === varying) unknown.add(level.path);
        else defaults.set(level.path, merged(defaults.get(level.path), value));
      }
    }
    for (const path of unknown) defaults.delete(path);
    return {
      ...(defaults.size > 0 && { defaults: Object.fromEntries(defaults) }),
      ...(unknown.size > 0 && { unknownDefaults: [...unknown] }),
    };
  }

  /** Whether the schema hides a default of the field, or may hide one. */
  hidingOf(field: string): "default" | "unknown" | undefined {
    const values = this.#levelsOf(field).map(defaultAt);
    return values.includes(disputed) ? "default" : values.includes(opaque) ? "unknown" : undefined;
  }

  /** False if each branch of the schema shows a constant for the missing field, and no branch shows this JSON. */
  mayShow(field: string, json: unknown): boolean {
    return this.#levelsOf(field).some(({ branches, rest }) => {
      if (branches === undefined) return true;
      if (rest.length > 0 || field.includes("[]")) return branches.length > 0;
      return branches.some((read) => {
        const shown = read();
        return shown === json || shown === varying || isRecent(shown) || !isAlike(shown, read());
      });
    });
  }

  #levelsOf(field: string): Level[] {
    if (this.#schema === undefined || isFinal(this.#codec, field)) return [];
    let levels = this.#levels.get(field);
    if (levels === undefined) {
      // The names of fields may come from requests.
      if (this.#levels.size >= fieldsMax) this.#levels.clear();
      this.#levels.set(field, (levels = levelsOf(this.#schema, field)));
    }
    return levels;
  }
}

/** A store remembers its findings for at most this many fields. */
export const fieldsMax = 256;

function levelsOf(schema: StandardSchema | null, field: string): Level[] {
  const names = field.split(".");
  let parents: StandardSchema[] | null = schema && [schema];
  return names.map((written, at) => {
    const name = written.replace(/\[\]$/, "");
    const place = { path: [...names.slice(0, at), name].join("."), rest: names.slice(at + 1) };
    const objects = branchesOf(parents)?.filter(mayHaveFields);
    if (objects === undefined) {
      parents = null;
      return { ...place, absences: opaque };
    }
    const absences = objects.map((each) => absenceOf(each, name));
    parents = objects.flatMap((each) => fieldOf(each, name) ?? otherFieldOf(each, name) ?? []);
    if (name !== written)
      parents = branchesOf(parents)?.flatMap((it) => partsOfSchema(it).element ?? it) ?? null;
    const hasDefault = absences.some((read) => (read() ?? null) !== null);
    const branches = hasDefault ? absences : [];
    return { ...place, absences: branches, branches };
  });
}

/** The schemas without their unions and wrappers. Null if one of them cannot be inspected. */
function branchesOf(schemas: readonly StandardSchema[] | null): StandardSchema[] | null {
  const found = schemas?.map((schema) => {
    const { options, rewrites, fallsBack, fields, element, isScalar, addsNoFields } =
      partsOfSchema(schema);
    if (rewrites === true || fallsBack === "invalid") return null;
    if (options !== undefined) return branchesOf(options);
    return fields || element || isScalar || addsNoFields ? [schema] : null;
  });
  return found === undefined || found.includes(null) ? null : (found.flat() as StandardSchema[]);
}

function mayHaveFields(schema: StandardSchema): boolean {
  const { fields, addsNoFields } = partsOfSchema(schema);
  return fields !== undefined || addsNoFields === true;
}

const otherFieldOf = (parent: StandardSchema, name: string) =>
  attempt(() => partsOfSchema(parent).otherField?.(name))?.value;

const fieldOf = (parent: StandardSchema, name: string) =>
  partOf(partsOfSchema(parent).fields, name) as StandardSchema | undefined;

function absenceOf(parent: StandardSchema, name: string): Absence {
  const field = fieldOf(parent, name);
  if (field === undefined) return () => undefined;
  const conversion = schemaConversion(field, {});
  return () => {
    const shown = attempt(() => partsOfSchema(parent).shownForMissing?.(name))?.value;
    if (shown === undefined) return undefined;
    const json = attempt((): unknown => JSON.parse(conversion.textOf(shown)));
    return json === null ? varying : json.value;
  };
}

/** Zod hides whether a function makes a default. So each query reads it again, until two reads differ. */
function defaultAt(level: Level): unknown {
  const { absences, rest } = level;
  if (typeof absences === "symbol") return absences;
  const [first, ...others] = [...absences, ...absences].map((read) => pruned(read(), rest));
  if (first !== varying && !isRecent(first) && others.every((each) => isAlike(first, each)))
    return first ?? undefined;
  return (level.absences = absences.length > 1 ? disputed : varying);
}

/** Keeps only the part at `path`. A missing part is null, because Zod fills no defaults into the default of a parent. */
function pruned(json: unknown, [name, ...rest]: readonly string[]): unknown {
  if (name === undefined || !hasFields(json)) return json ?? null;
  const own = name.replace(/\[\]$/, "");
  return { [own]: pruned(partOf(json, own), rest) };
}

function merged(one: unknown, other: unknown): unknown {
  if (!hasFields(one) || !hasFields(other)) return other;
  const parts = Object.entries(other).map(([name, it]) => [name, merged(partOf(one, name), it)]);
  return { ...one, ...Object.fromEntries(parts) };
}

/** Wide enough for a default such as "in a month". */
const recentMs = 400 * 86_400_000;

/** Two reads of a clock can be equal. So a time near the present counts as a clock's, as text, in milliseconds or in seconds. */
function isRecent(json: unknown): boolean {
  if (hasFields(json)) return Object.values(json).some(isRecent);
  const times = isDateText(json)
    ? [Date.parse(json)]
    : typeof json === "number"
      ? [json, 1_000 * json]
      : [];
  return times.some((ms) => Math.abs(ms - Date.now()) < recentMs);
}
