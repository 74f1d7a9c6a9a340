/** Looks into the schemas of Zod, Zod Mini, Valibot and ArkType, because a Standard Schema can only validate a whole value. */

import { attempt } from "./attempt.ts";
import type { StandardSchema } from "./schema.ts";

export interface SchemaParts {
  readonly fields?: Readonly<Record<string, StandardSchema>> | undefined;
  readonly element?: StandardSchema | undefined;
  /** The branches of a union, or the one schema within `optional`, `default` and the like. */
  readonly options?: readonly StandardSchema[] | undefined;
  /** Whether the schema may change its parts after their own schemas have run. */
  readonly rewrites?: boolean | undefined;
}

interface ZodDefinition {
  readonly shape?: SchemaParts["fields"];
  readonly element?: StandardSchema;
  readonly options?: readonly StandardSchema[];
  readonly innerType?: StandardSchema;
  readonly getter?: () => StandardSchema;
  readonly checks?: readonly { readonly _zod: { readonly def: { readonly check: string } } }[];
}

function partsOfZod({ _zod }: { readonly _zod?: { readonly def: ZodDefinition } }): SchemaParts {
  const { shape, element, options, innerType, getter, checks } = _zod?.def ?? {};
  const inner = innerType ?? getter?.();
  const rewrites = checks?.some((each) => each._zod.def.check === "overwrite");
  return { fields: shape, element, options: inner ? [inner] : options, rewrites };
}

interface ValibotSchema extends Pick<SchemaParts, "options"> {
  readonly type: string;
  readonly entries?: SchemaParts["fields"];
  readonly item?: StandardSchema;
  readonly wrapped?: StandardSchema;
  readonly pipe?: readonly { readonly kind: string }[];
}

const partsOfValibot = ({ type, entries, item, wrapped, options, pipe }: ValibotSchema) => ({
  fields: entries,
  element: item,
  // The `options` of an enum are values.
  options: wrapped ? [wrapped] : type === "union" || type === "variant" ? options : undefined,
  rewrites: pipe?.slice(1).some(({ kind }) => kind === "transformation" || kind === "schema"),
});

interface ArkSchema extends StandardSchema {
  readonly props: readonly { readonly key: PropertyKey; readonly value: StandardSchema }[];
  extract(definition: string): ArkSchema;
  extends(definition: string): boolean;
  get(index: number): StandardSchema;
}

/** ArkType throws if a schema has no such parts. */
function partsOfArk(schema: ArkSchema): SchemaParts {
  const object = schema.extract("object");
  if (object.extends("never")) return {};
  if (object.extends("Array")) return { element: object.get(0) };
  return { fields: Object.fromEntries(object.props.map(({ key, value }) => [key, value])) };
}

const partsByVendor = new Map<string, (schema: never) => SchemaParts>([
  ["zod", partsOfZod],
  ["valibot", partsOfValibot],
  ["arktype", partsOfArk],
]);

const known = new WeakMap<StandardSchema, SchemaParts>();

/** Has no members if the schema has no parts, or if they cannot be known. */
export function partsOfSchema(schema: StandardSchema): SchemaParts {
  let parts = known.get(schema);
  if (parts === undefined) {
    const find = () => partsByVendor.get(schema["~standard"].vendor)?.(schema as never);
    known.set(schema, (parts = attempt(find)?.value ?? {}));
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
  const { fields, element, options, rewrites } = partsOfSchema(schema);
  if (rewrites === true) return null;
  if (options !== undefined) {
    const found = options.map((each) => schemasAt(each, path));
    return found.includes(null) ? null : (found.flat() as StandardSchema[]);
  }
  if (name === "[]") return element === undefined ? null : schemasAt(element, rest);
  if (fields === undefined) return null;
  return Object.hasOwn(fields, name) ? schemasAt(fields[name] as StandardSchema, rest) : [];
}
