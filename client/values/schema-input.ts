/** Turns the output of a schema into its input, which differs if the schema has a codec, such as `z.codec`. */

import { attempt } from "./attempt.ts";
import { hasFields, isPlain, partOf } from "./parts.ts";
import { partsOfSchema } from "./schema-parts.ts";
import type { StandardSchema } from "./schema.ts";

interface Reversible extends Partial<StandardSchema> {
  readonly type?: string;
  /** Zod has it, and ArkType with `arktype/codecs`. */
  encode?(value: unknown): unknown;
  /** The function `encode` of Zod Mini calls it. The client cannot import that function. */
  readonly _zod?: {
    readonly version: { readonly major: number; readonly minor: number };
    run(payload: ZodPayload, context: object): ZodPayload | Promise<ZodPayload>;
  };
}

type ZodPayload = { readonly value: unknown; readonly issues: readonly unknown[] };

/** Returns null or throws if the value is no output of the schema. */
type Encoder = (value: unknown) => { readonly input: unknown } | null;

function encoderOf(schema: Reversible): Encoder | null {
  // Without `arktype/codecs`, ArkType throws when `encode` is read.
  if (attempt(() => typeof schema.encode)?.value === "function") {
    return (value) => {
      const input = schema.encode?.(value) as { readonly " arkKind"?: string } | undefined;
      // ArkType returns its errors.
      return input?.[" arkKind"] === "errors" ? null : { input };
    };
  }
  const { _zod } = schema;
  // Zod has codecs since 4.1.
  if (_zod === undefined || (_zod.version.major === 4 && _zod.version.minor === 0)) return null;
  return (value) => {
    const result = _zod.run({ value, issues: [] }, { direction: "backward", async: false });
    if (!("then" in result)) return result.issues.length > 0 ? null : { input: result.value };
    // Without this handler, the runtime would report a rejection of the promise as unhandled.
    result.catch(() => {});
    return null;
  };
}

/** Null if neither the schema nor its parts can encode. */
const encoders = new WeakMap<Reversible, Encoder | null>();

export function inputOf(schema: Reversible | undefined, value: unknown): unknown {
  if (schema === undefined || value === undefined) return value;
  if (!encoders.has(schema)) encoders.set(schema, encoderOf(schema));
  const encoder = encoders.get(schema);
  if (!encoder) return value;
  try {
    const encoded = encoder(value);
    if (encoded !== null) return encoded.input;
  } catch (error) {
    // An `encode` that throws takes longer than a whole read. The next value of a union or a record may avoid the transform.
    const hasTransform = (error as Error | undefined)?.name === "ZodEncodeError";
    const { fields, element, options } = partsOfSchema(schema as StandardSchema);
    if (hasTransform && (schema.type === "pipe" || fields || element || options?.length === 1))
      encoders.set(schema, () => null);
  }
  return inputByParts(schema as StandardSchema, value);
}

/** `encode` rejects a whole object if a default is missing, or if one field is not normalized or has a one-way transform. */
function inputByParts(schema: StandardSchema, value: unknown): unknown {
  const { fields, element, options } = partsOfSchema(schema);
  if (element !== undefined)
    return Array.isArray(value) ? value.map((each) => inputOf(element, each)) : value;
  if (fields === undefined) return options?.length === 1 ? inputOf(options[0], value) : value;
  if (!hasFields(value) || !isPlain(value)) return value;
  const inputs = Object.entries(value).map(([name, part]) => [
    name,
    inputOf(partOf(fields, name) as Reversible | undefined, part),
  ]);
  return Object.fromEntries(inputs);
}
