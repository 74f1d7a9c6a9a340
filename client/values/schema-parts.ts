/** Looks into the schemas of Zod 3 and 4, Zod Mini, Valibot and ArkType, because a Standard Schema can only validate a whole value. */

import { attempt } from "./attempt.ts";
import { checkOf, type StandardSchema } from "./schema.ts";

export interface SchemaParts {
  readonly fields?: Readonly<Record<string, StandardSchema>> | undefined;
  /** Whether the schema also keeps fields that are not in `fields`. */
  readonly isOpen?: boolean | undefined;
  /** The schema of a field that is not in `fields`, as in a record. It may throw if there is no such schema. */
  readonly otherField?: ((name: string) => StandardSchema | undefined) | undefined;
  readonly element?: StandardSchema | undefined;
  /** Whether its values are texts, numbers or the like, which have no parts. */
  readonly isScalar?: boolean | undefined;
  /** The branches of a union, or the one schema within `optional`, `default` and the like. */
  readonly options?: readonly StandardSchema[] | undefined;
  /** Whether the schema may change its parts after their own schemas have run. */
  readonly rewrites?: boolean | undefined;
  /** Whether a function of the program or a codec takes part in reading the value. */
  readonly converts?: boolean | undefined;
  /** Whether it turns a value of any type into its own type, as `z.coerce` does. */
  readonly coerces?: boolean | undefined;
  /** The stored values in whose place a read shows a fallback. */
  readonly fallsBack?: "invalid" | "null" | undefined;
  /** Whether the schema takes any fields, and adds none, as a record does. */
  readonly addsNoFields?: boolean | undefined;
  /** The value that a read shows if one of `fields` is missing. It may throw if the field is required. */
  readonly shownForMissing?: ((name: string) => unknown) | undefined;
}

/** The names of such types in Zod and Valibot, in lower case. */
const scalarTypes = new Set([
  ...["string", "number", "bigint", "boolean", "date", "null", "undefined"],
  ...["literal", "template_literal", "enum", "nativeenum", "picklist"],
]);

const openTypes = new Set(["any", "unknown", "record", "never"]);

/** Zod passes undefined to the schema of a missing field. */
const missingInZod = (fields: SchemaParts["fields"]) => (name: string) =>
  fields?.[name] && checkOf(fields[name])(undefined);

/** The other libraries declare a default as a value or as a function, and pass it to the schema of the field. */
const shownDefault = (schema: StandardSchema, given: unknown): unknown =>
  given === undefined ? undefined : checkOf(schema)(typeof given === "function" ? given() : given);

interface ZodDefinition {
  readonly type: string;
  readonly coerce?: boolean;
  readonly valueType?: StandardSchema;
  readonly keyType?: { readonly _zod: { readonly values?: unknown } };
  readonly shape?: SchemaParts["fields"];
  readonly catchall?: { readonly _zod: { readonly def: { readonly type: string } } };
  readonly element?: StandardSchema;
  readonly options?: readonly StandardSchema[];
  readonly innerType?: StandardSchema;
  readonly getter?: () => StandardSchema;
  readonly checks?: readonly {
    readonly _zod: { readonly def: { readonly check: string } };
  }[];
}

interface Zod3Definition extends Pick<
  ZodDefinition,
  "options" | "innerType" | "valueType" | "coerce"
> {
  readonly typeName: string;
  readonly shape?: () => SchemaParts["fields"];
  readonly unknownKeys?: string;
  readonly catchall?: { readonly _def: Zod3Definition };
  readonly type?: StandardSchema;
  readonly schema?: StandardSchema;
  readonly effect?: { readonly type: string };
}

interface ZodSchema {
  readonly _zod?: { readonly def: ZodDefinition };
  readonly _def: Zod3Definition;
}

function partsOfZod(schema: ZodSchema): SchemaParts {
  if (schema._zod === undefined) return partsOfZod3(schema._def);
  const { type, shape, catchall, element, options, innerType, getter, checks } = schema._zod.def;
  const inner = innerType ?? getter?.();
  const isOpen = catchall !== undefined && catchall._zod.def.type !== "never";
  const isScalar = scalarTypes.has(type);
  const rewrites = !isScalar && checks?.some((each) => each._zod.def.check === "overwrite");
  return {
    fields: shape,
    isOpen,
    element,
    isScalar,
    options: inner ? [inner] : options,
    rewrites,
    converts: type === "pipe" || type === "transform",
    coerces: schema._zod.def.coerce,
    fallsBack: type === "catch" ? "invalid" : undefined,
    // A record with an enum as its key has all these keys.
    addsNoFields: openTypes.has(type) && schema._zod.def.keyType?._zod.values === undefined,
    otherField: () => schema._zod?.def.valueType ?? (catchall as StandardSchema | undefined),
    shownForMissing: missingInZod(shape),
  };
}

function partsOfZod3(definition: Zod3Definition): SchemaParts {
  const { typeName, shape, unknownKeys, catchall, type, options, innerType, effect } = definition;
  const inner = effect?.type === "refinement" ? definition.schema : innerType;
  const type3 = typeName.replace("Zod", "").toLowerCase();
  return {
    fields: shape?.(),
    isOpen: unknownKeys === "passthrough" || catchall?._def.typeName !== "ZodNever",
    element: typeName === "ZodArray" ? type : undefined,
    isScalar: scalarTypes.has(type3),
    options: inner ? [inner] : options,
    converts: type3 === "pipeline" || (type3 === "effects" && inner === undefined),
    coerces: definition.coerce,
    fallsBack: type3 === "catch" ? "invalid" : undefined,
    addsNoFields: openTypes.has(type3),
    otherField: () => definition.valueType ?? (catchall as StandardSchema | undefined),
    shownForMissing: missingInZod(shape?.()),
  };
}

interface ValibotStep {
  readonly kind: string;
  readonly type: string;
  /** Its first step is the schema that it extends. */
  readonly pipe?: readonly ValibotStep[];
}

interface ValibotSchema extends ValibotStep, Pick<SchemaParts, "options"> {
  readonly entries?: Readonly<Record<string, StandardSchema & ValibotSchema>>;
  readonly default?: unknown;
  readonly fallback?: unknown;
  readonly value?: StandardSchema;
  readonly rest?: StandardSchema;
  readonly item?: StandardSchema;
  readonly wrapped?: StandardSchema;
}

/** The transformations of Valibot that turn a scalar into a scalar. */
const scalarTransformations = new Set([
  ...["trim", "trim_start", "trim_end", "to_lower_case", "to_upper_case", "normalize"],
  ...["to_min_value", "to_max_value", "to_number", "to_bigint", "to_string", "to_date"],
  ...["to_boolean", "parse_boolean", "brand", "flavor", "readonly", "guard"],
]);

const stepsOf = (step: ValibotStep): ValibotStep[] => step.pipe?.flatMap(stepsOf) ?? [step];

function partsOfValibot(schema: ValibotSchema): SchemaParts {
  const { type, entries, item, wrapped, options } = schema;
  const isScalar = scalarTypes.has(type);
  const changes = stepsOf(schema)
    .slice(1)
    .filter(({ kind }) => kind === "transformation" || kind === "schema");
  const keepsScalar = (step: ValibotStep): boolean =>
    isScalar && (scalarTypes.has(step.type) || scalarTransformations.has(step.type));
  const replacesNull = type.startsWith("null") && (schema.default ?? null) !== null;
  return {
    fields: entries,
    isOpen: type !== "object" && type !== "strict_object",
    element: item,
    isScalar,
    // The `options` of an enum are values.
    options: wrapped ? [wrapped] : type === "union" || type === "variant" ? options : undefined,
    rewrites: !changes.every(keepsScalar),
    converts: !changes.every(keepsScalar),
    coerces: changes.some((step) => /^to_(number|bigint|string|date|boolean)$/.test(step.type)),
    fallsBack: schema.fallback !== undefined ? "invalid" : replacesNull ? "null" : undefined,
    addsNoFields: openTypes.has(type),
    otherField: () => schema.value ?? schema.rest,
    shownForMissing(name) {
      const entry = entries?.[name];
      if (entry?.default !== undefined && /optional|nullish/.test(entry.type))
        return shownDefault(entry, entry.default);
      return entry && shownDefault(entry, entry.fallback);
    },
  };
}

interface ArkSchema extends StandardSchema {
  readonly props: readonly {
    readonly key: PropertyKey;
    readonly value: StandardSchema;
    readonly default?: unknown;
  }[];
  readonly json: { readonly undeclared?: string; readonly index?: unknown };
  readonly out: ArkSchema;
  extract(definition: string): ArkSchema;
  extends(definition: string): boolean;
  get(name: number | string): StandardSchema;
}

/** ArkType throws if a schema has no such parts. */
function partsOfArk(schema: ArkSchema): SchemaParts {
  const object = schema.extract("object");
  if (object.extends("never"))
    return {
      isScalar: schema.out.extends("string | number | bigint | boolean | null | undefined"),
      converts: JSON.stringify(schema.json).includes('"morphs"'),
    };
  if (object.extends("Array")) return { element: object.get(0) };
  return {
    fields: Object.fromEntries(object.props.map(({ key, value }) => [key, value])),
    isOpen: object.json.undeclared === undefined || object.json.index !== undefined,
    otherField: (name) => object.get(name),
    shownForMissing(name) {
      const prop = object.props.find(({ key }) => key === name);
      return prop && shownDefault(prop.value, prop.default);
    },
  };
}

const partsByVendor = new Map<string, (schema: never) => SchemaParts>([
  ["zod", partsOfZod],
  ["valibot", partsOfValibot],
  ["arktype", partsOfArk],
]);

const known = new WeakMap<StandardSchema, SchemaParts>();

/** Has only `converts` if the parts cannot be known. */
export function partsOfSchema(schema: StandardSchema): SchemaParts {
  let parts = known.get(schema);
  if (parts === undefined) {
    const find = () => partsByVendor.get(schema["~standard"].vendor)?.(schema as never);
    known.set(schema, (parts = attempt(find)?.value ?? { converts: true }));
  }
  return parts;
}

/**
 * The schemas that alone decide the part at `path`, in which `[]` stands for an element. A union has several, and a hidden field has
 * none. Null if that cannot be known, as for a transform of the whole value.
 */
export function schemasAt(
  schema: StandardSchema,
  path: readonly string[],
): StandardSchema[] | null {
  const [name, ...rest] = path;
  if (name === undefined) return [schema];
  const parts = partsOfSchema(schema);
  const { fields, isOpen, element, isScalar, options, rewrites, addsNoFields } = parts;
  if (rewrites === true) return null;
  if (options !== undefined) {
    const found = options.map((each) => schemasAt(each, path));
    return found.includes(null) ? null : (found.flat() as StandardSchema[]);
  }
  if (name === "[]") return element === undefined ? null : schemasAt(element, rest);
  // A schema such as `unknown` decides all its parts itself.
  if (addsNoFields === true) return schemasAt(parts.otherField?.(name) ?? schema, rest);
  if (fields === undefined) return isScalar === true || element !== undefined ? [] : null;
  if (Object.hasOwn(fields, name)) return schemasAt(fields[name] as StandardSchema, rest);
  return isOpen === true ? null : [];
}
