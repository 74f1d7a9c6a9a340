/** The types of the values that a schema returns, for the libraries of `schema-parts.ts`. */

import { attempt } from "./attempt.ts";
import { partsOfSchema } from "./schema-parts.ts";
import type { StandardSchema } from "./schema.ts";

export type Kind = "string" | "number" | "boolean" | "date" | "array" | "object";

export interface ReadType {
  readonly kind: Kind;
  /** The only value of a literal, or one value of an enum. */
  readonly value?: unknown;
}

/** By the name of a type in Zod and Valibot, in lower case. A query has a bigint as a number or as a text. */
const kindsByName = new Map<string, readonly Kind[]>([
  ...(["string", "number", "boolean", "date", "array", "object"] as const).map(
    (kind) => [kind, [kind]] as const,
  ),
  ...["strict_object", "loose_object", "record"].map((name) => [name, ["object"]] as const),
  ["template_literal", ["string"]],
  ["tuple", ["array"]],
  ["bigint", ["number", "string"]],
  ["null", []],
  ["undefined", []],
]);

type Types = readonly ReadType[] | null;

const ofName = (name: string): Types => kindsByName.get(name)?.map((kind) => ({ kind })) ?? null;

const ofValues = (values: readonly unknown[]): Types =>
  values.flatMap((value) => {
    const kinds = value === null ? [] : (kindsByName.get(typeof value) ?? []);
    return kinds.map((kind) => (kind === typeof value ? { kind, value } : { kind }));
  });

/** A conversion may turn other spellings into the values of an enum. */
const withoutValues = (types: Types): Types => types && types.map(({ kind }) => ({ kind }));

interface ZodDefinition {
  readonly type: string;
  readonly typeName?: string;
  readonly out?: StandardSchema;
  readonly value?: unknown;
  readonly values?: object;
  readonly entries?: object;
}

function typesOfZod(schema: { _zod?: { def: ZodDefinition }; _def: ZodDefinition }): Types {
  const { type, typeName, out, value, values, entries } = schema._zod?.def ?? schema._def;
  if (out !== undefined) return withoutValues(readTypesOf([out]));
  const name = typeName?.replace("Zod", "").toLowerCase() ?? type;
  if (!/literal$|enum$/.test(name) || name === "template_literal") return ofName(name);
  return ofValues(Object.values(values ?? entries ?? [value]));
}

interface ValibotSchema {
  readonly kind: string;
  readonly type: string;
  readonly literal?: unknown;
  readonly options?: readonly unknown[];
  readonly pipe?: readonly ValibotSchema[];
}

const valibotSteps = (step: ValibotSchema): ValibotSchema[] =>
  step.pipe?.flatMap(valibotSteps) ?? [step];

/** Undefined if no step of a pipe changes the type. */
function typesOfValibotPipe(schema: ValibotSchema): Types | undefined {
  const last = valibotSteps(schema)
    .slice(1)
    .findLast(
      ({ kind, type }) =>
        kind === "schema" ||
        (kind === "transformation" &&
          !/^trim|_case$|_value$|^(normalize|brand|readonly)$/.test(type)),
    );
  if (last?.kind === "schema") return withoutValues(readTypesOf([last as never]));
  return last && ofName(last.type.replace(/^(to|parse)_/, ""));
}

function typesOfValibot({ type, literal, options = [literal] }: ValibotSchema): Types {
  return ["literal", "picklist", "enum"].includes(type) ? ofValues(options) : ofName(type);
}

interface ArkSchema {
  readonly json: object;
  readonly out: ArkSchema;
  extends(definition: string): boolean;
  overlaps(definition: string): boolean;
  exclude(definition: string): ArkSchema;
}

function typesOfArk({ json, out }: ArkSchema): Types {
  const branches = [json].flat() as { readonly unit?: unknown }[];
  if (branches.every((each) => Object.hasOwn(each, "unit")))
    return ofValues(branches.map(({ unit }) => unit));
  if (out.overlaps("symbol")) return null;
  const names = ["string", "number", "boolean", "bigint"].filter((name) => out.overlaps(name));
  const objects = out.exclude("string | number | boolean | bigint | null | undefined");
  if (!objects.extends("never")) {
    const name = ["Date", "Array"].find((each) => objects.extends(each));
    // An instance of a class may have `toJSON`.
    if (name === undefined && JSON.stringify(objects.json).includes('"proto"')) return null;
    names.push(name?.toLowerCase() ?? "object");
  }
  return names.flatMap((name) => ofName(name) ?? []);
}

function typesOf(schema: StandardSchema): Types {
  const { vendor } = schema["~standard"];
  if (vendor === "arktype") return typesOfArk(schema as never);
  const piped = vendor === "valibot" ? typesOfValibotPipe(schema as never) : undefined;
  if (piped !== undefined) return piped;
  const { options } = partsOfSchema(schema);
  if (options !== undefined) return readTypesOf(options);
  if (vendor === "valibot") return typesOfValibot(schema as never);
  return vendor === "zod" ? typesOfZod(schema as never) : null;
}

/** Without null and undefined. Null if one of the schemas does not tell, as with `unknown` or a transform. */
export function readTypesOf(schemas: readonly StandardSchema[]): Types {
  const found = schemas.map((schema) => attempt(() => typesOf(schema))?.value ?? null);
  return found.includes(null) ? null : (found.flat() as ReadType[]);
}
