/** Turns the output of a schema into its input, which differs if the schema has a codec, such as `z.codec`. */

import { attempt } from "./attempt.ts";
import { hasFields, isPlain } from "./parts.ts";

/** Zod 4 has all these members. ArkType has `encode`. */
interface Reversible {
  readonly "~standard"?: { readonly vendor: string };
  readonly type?: string;
  readonly shape?: Readonly<Record<string, Reversible>>;
  readonly element?: Reversible;
  encode?(value: unknown): unknown;
  unwrap?(): Reversible;
}

/** Whether each schema can encode. An `encode` that throws takes longer than a whole read. */
const canEncode = new WeakMap<Reversible, boolean>();

export function inputOf(schema: Reversible | undefined, value: unknown): unknown {
  if (schema === undefined || value === undefined) return value;
  // Without `arktype/codecs`, ArkType throws when `encode` is read.
  if (!canEncode.has(schema))
    canEncode.set(schema, attempt(() => typeof schema.encode)?.value === "function");
  try {
    if (canEncode.get(schema) === true) return schema.encode?.(value);
  } catch (error) {
    const hasTransform = (error as Error | undefined)?.name === "ZodEncodeError";
    // The next value of a union or a record may avoid the transform.
    if (hasTransform && (schema.type === "pipe" || "shape" in schema || "unwrap" in schema))
      canEncode.set(schema, false);
  }
  return schema["~standard"]?.vendor === "zod" ? inputByParts(schema, value) : value;
}

/** Zod rejects a whole object if a default is missing, or if one field has a one-way transform. */
function inputByParts(schema: Reversible, value: unknown): unknown {
  const { shape, element } = schema;
  if (element !== undefined)
    return Array.isArray(value) ? value.map((each) => inputOf(element, each)) : value;
  if (shape === undefined) return inputOf(schema.unwrap?.(), value);
  if (!hasFields(value) || !isPlain(value)) return value;
  const fields = Object.entries(value).map(([name, part]) => [name, inputOf(shape[name], part)]);
  return Object.fromEntries(fields);
}
