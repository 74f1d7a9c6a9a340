/**
 * The steps by which a schema changes a value after its parts are read, for the libraries of `schema-parts.ts`. Checks, defaults,
 * fallbacks and coercions are no steps. A step that is not known exactly counts as a function.
 */

import { folderOf, foldingNames, isNormalForm, type Folding } from "../wire/foldings.ts";
import { attempt } from "./attempt.ts";
import { partsOfSchema } from "./schema-parts.ts";
import { isSchema, type StandardSchema } from "./schema.ts";

/** A codec has an inverse, and a function lacks one. */
export type Change = Folding | "codec" | "function";

export interface SchemaSteps {
  /** The schemas of which one reads the value first. */
  readonly branches?: readonly StandardSchema[] | undefined;
  /** A schema among them reads the value too, as in a pipe or an intersection. */
  readonly steps: readonly (Change | StandardSchema)[];
}

type Steps = SchemaSteps["steps"];

const changesByName = new Map<string, readonly Change[]>([
  ["trim", ["trimStart", "trimEnd"]],
  ...foldingNames.map((name) => [name, [name]] as const),
]);

/** Each normal form gives another result for this text. */
const formSample = "\u1e9b\u0323";

/** Zod and ArkType keep their own steps as plain functions, so only the source tells that one calls nothing but a method of the text. */
function changesOfFunction(step: unknown): readonly Change[] {
  const source = /^\(?([\w$]+)\)? ?=> ?\1\.(\w+)\([\w$"']*\)$/.exec(String(step));
  const [, , method = ""] = source ?? [];
  if (method !== "normalize") return changesByName.get(method) ?? ["function"];
  const result = (step as (text: string) => string)(formSample);
  return foldingNames.filter(
    (name) => isNormalForm(name) && folderOf([name])(formSample) === result,
  );
}

/** A fallback whose function has a parameter may depend on the stored value. */
const changesOfFallback = (fallback: unknown): Steps =>
  typeof fallback === "function" && fallback.length > 0 ? ["function"] : [];

/** `own` is the list of steps of a type that `schema-parts.ts` does not inspect, if that type is known. */
function withOwn(schema: StandardSchema, own: Steps | undefined, more: Steps): SchemaSteps {
  const { fields, element, options, isScalar, addsNoFields } = partsOfSchema(schema);
  const isKnown = (fields ?? element ?? options) !== undefined || isScalar || addsNoFields;
  return {
    branches: options,
    steps: [...(own ?? (isKnown ? [] : ["function" as const])), ...more],
  };
}

/** A record with such keys renames its fields. */
const changesOfKeys = (keys: unknown): Steps =>
  isSchema(keys) && stepsOfSchema(keys).steps.length > 0 ? ["function"] : [];

interface ZodCheck {
  readonly check?: string;
  readonly format?: string;
  readonly normalize?: boolean;
  readonly tx?: unknown;
}

interface ZodDefinition extends Readonly<Record<"in" | "out" | "left" | "right", StandardSchema>> {
  readonly keyType?: unknown;
  readonly catchValue?: unknown;
}

interface Zod4Definition extends ZodDefinition, ZodCheck {
  readonly type: string;
  readonly reverseTransform?: unknown;
  readonly checks?: readonly { readonly _zod: { readonly def: ZodCheck } }[];
}

interface Zod3Definition extends ZodDefinition {
  readonly typeName: string;
  readonly type: StandardSchema;
  readonly getter: () => StandardSchema;
  readonly checks?: readonly { readonly kind: string }[];
}

function changesOfZodCheck({ check, format, normalize, tx }: ZodCheck): Steps {
  if (check === "overwrite") return changesOfFunction(tx);
  if (format !== "url") return [];
  return normalize === true ? ["function"] : ["trimStart", "trimEnd", "stripBreaks"];
}

function stepsOfZod(schema: StandardSchema): SchemaSteps {
  const { _zod, _def } = schema as { _zod?: { def: Zod4Definition }; _def?: Zod3Definition };
  if (_zod === undefined) return stepsOfZod3(schema, _def as Zod3Definition);
  const { def } = _zod;
  const own: Record<string, Steps> = {
    pipe: def.reverseTransform ? [def.in, "codec", def.out] : [def.in, def.out],
    intersection: [def.left, def.right],
    record: changesOfKeys(def.keyType),
    catch: changesOfFallback(def.catchValue),
    custom: [],
  };
  const checks = [def, ...(def.checks ?? []).map((each) => each._zod.def)];
  return withOwn(schema, own[def.type], checks.flatMap(changesOfZodCheck));
}

function stepsOfZod3(schema: StandardSchema, def: Zod3Definition): SchemaSteps {
  const { typeName, checks = [] } = def;
  if (typeName === "ZodLazy") return { branches: [def.getter()], steps: [] };
  if (typeName === "ZodBranded") return { branches: [def.type], steps: [] };
  const own: Record<string, Steps> = {
    ZodPipeline: [def.in, def.out],
    ZodIntersection: [def.left, def.right],
    ZodRecord: changesOfKeys(def.keyType),
    ZodCatch: changesOfFallback(def.catchValue),
  };
  return withOwn(
    schema,
    own[typeName],
    checks.flatMap(({ kind }) => changesByName.get(kind) ?? []),
  );
}

interface ValibotStep extends StandardSchema {
  readonly kind: string;
  readonly type: string;
  readonly pipe?: readonly ValibotStep[];
  readonly options?: Steps;
  readonly form?: string;
  readonly key?: unknown;
  readonly fallback?: unknown;
}

const keepingInValibot = /^(brand|flavor|readonly|guard|to_(number|bigint|string|date|boolean))$/;

function stepsOfValibotAction(step: ValibotStep): Steps {
  const { kind, type, form = "NFC" } = step;
  if (kind === "schema") return [step];
  if (kind !== "transformation" || keepingInValibot.test(type)) return [];
  const name = type.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  return changesByName.get(type === "normalize" ? form : name) ?? ["function"];
}

function stepsOfValibot(schema: StandardSchema): SchemaSteps {
  const { type, pipe: [first, ...actions] = [], options, key, fallback } = schema as ValibotStep;
  const more = [...changesOfFallback(fallback), ...actions.flatMap(stepsOfValibotAction)];
  if (first !== undefined) return { branches: [first], steps: more };
  const own: Record<string, Steps | undefined> = {
    intersect: options,
    record: changesOfKeys(key),
    custom: [],
  };
  return withOwn(schema, own[type], more);
}

interface ArkSchema extends StandardSchema {
  readonly kind: string;
  readonly branches: readonly StandardSchema[];
  readonly resolution: StandardSchema;
  readonly inner: { readonly morphs: readonly unknown[] };
  readonly $: { type(keyword: string): ArkSchema };
  encode(value: unknown): unknown;
}

const arkCoercions = ["numeric", "integer", "date", "date.iso"].map((it) => `string.${it}.parse`);

function stepsOfArk(given: StandardSchema): SchemaSteps {
  const schema = given as ArkSchema;
  if (schema.kind === "union") return { branches: schema.branches, steps: [] };
  if (schema.kind === "alias") return { branches: [schema.resolution], steps: [] };
  if (schema.kind !== "morph") return { steps: [] };
  const coercions = arkCoercions.map((keyword) => schema.$.type(keyword).inner.morphs.at(-1));
  // It throws if a morph lacks an inverse, and only returns its errors for a wrong value.
  const other = attempt(() => schema.encode(undefined)) === null ? "function" : "codec";
  const steps = schema.inner.morphs.flatMap((step): Steps => {
    if (isSchema(step)) return [step];
    const changes = coercions.includes(step) ? [] : changesOfFunction(step);
    return changes.includes("function") ? [other] : changes;
  });
  return { branches: [], steps };
}

const stepsByVendor = new Map([
  ["zod", stepsOfZod],
  ["valibot", stepsOfValibot],
  ["arktype", stepsOfArk],
]);

const known = new WeakMap<StandardSchema, SchemaSteps>();

export function stepsOfSchema(schema: StandardSchema): SchemaSteps {
  let steps = known.get(schema);
  if (steps === undefined) {
    const find = () => stepsByVendor.get(schema["~standard"].vendor)?.(schema);
    known.set(schema, (steps = attempt(find)?.value ?? { steps: ["function"] }));
  }
  return steps;
}
