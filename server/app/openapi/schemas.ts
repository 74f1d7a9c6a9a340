/** The JSON of requests and answers, as JSON Schema 2020-12. */

export const ref = (name: string) => ({ $ref: `#/components/schemas/${name}` });
export const textSchema = { type: "string" } as const;
export const flag = { type: "boolean" } as const;
export const indexSchema = {
  type: "integer",
  minimum: 0,
  maximum: Number.MAX_SAFE_INTEGER,
} as const;
/** The id of a lease or a token. Both are revisions of a write. */
export const positive = { ...indexSchema, minimum: 1 } as const;

export const duration = {
  type: "string",
  pattern: "^[0-9]+(\\.[0-9]+)?(ms|s|m|h|d)?$",
  examples: ["500ms", "30s"],
};

interface ObjectOptions {
  /** Names of properties that may be missing. */
  readonly optional?: readonly string[];
  /** Whether unknown properties are allowed. */
  readonly open?: boolean;
}

export function object(properties: Readonly<Record<string, object>>, options: ObjectOptions = {}) {
  const { optional = [], open = false } = options;
  const required = Object.keys(properties).filter((name) => !optional.includes(name));
  return { type: "object", required, properties, additionalProperties: open } as const;
}
