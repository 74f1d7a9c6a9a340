/** Types and helpers for the descriptions of routes. */

import { duration, indexSchema, ref, textSchema } from "./schemas.ts";
import { requestKeyBytesMax } from "../../state/commands/command.ts";

export type Method = "get" | "head" | "put" | "post" | "patch" | "delete";

export interface Parameter {
  readonly name: string;
  readonly in: "query" | "header" | "path";
  readonly required?: boolean;
  readonly description: string;
  readonly schema: object;
}

export interface Described {
  readonly operationId: string;
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: object;
  readonly responses: Readonly<Record<string, object>>;
}

export type PathItem = Readonly<Partial<Record<Method, Described>>>;

export type Paths = Readonly<Record<string, PathItem>>;

export const query = (name: string, schema: object, description: string): Parameter => ({
  name,
  in: "query",
  description,
  schema,
});

export const header = (
  name: string,
  description: string,
  schema: object = textSchema,
): Parameter => ({
  name,
  in: "header",
  description,
  schema,
});

export const inPath = (name: string, schema: object, description: string): Parameter => ({
  name,
  in: "path",
  required: true,
  description,
  schema,
});

export const problemBody = { "application/problem+json": { schema: ref("Problem") } };

/** The errors of one route. The `default` stands for those that every request may get. */
export function refusals(...descriptions: readonly (readonly [status: number, text: string])[]) {
  const own = descriptions.map(([status, description]) => [
    String(status),
    { description, content: problemBody },
  ]);
  return {
    ...(Object.fromEntries(own) as Record<string, object>),
    default: { $ref: "#/components/responses/Problem" },
  };
}

export const answer = (description: string, schema: object, headers: object = {}) => ({
  description,
  headers,
  content: { "application/json": { schema } },
});

export const bodyOf = (name: string) => ({
  required: true,
  content: { "application/json": { schema: ref(name) } },
});

export const once = header(
  "Idempotency-Key",
  "If a request is sent again with the same key, it is not executed again, and gets the same answer.",
  { type: "string", pattern: "^[ -~]+$", minLength: 1, maxLength: requestKeyBytesMax },
);
export const revisionHeader = {
  schema: indexSchema,
  description: "The revision of the row or the write.",
};
export const etagHeader = {
  schema: textSchema,
  description: 'The revision in quotes, such as "12".',
};
export const anyBytes = { schema: {} };
export const mismatch = [
  422,
  "The idempotency key belongs to another request, or to one that is too old.",
] as const;
export const mediaType = [415, "The body is not `application/json`."] as const;

/** The headers of the answer to a read. */
export const readingHeaders = {
  "X-KV-Revision": revisionHeader,
  "X-KV-Level": {
    schema: { enum: ["linearizable", "local"] },
    description: "The freshness of the read.",
  },
  "X-KV-Age": {
    schema: { type: "integer" },
    description:
      "In a local read: milliseconds since this node last knew that its data was current.",
  },
  "X-KV-Min-Revision": {
    schema: indexSchema,
    description: "The `min_revision` of the request. The answer includes it.",
  },
};

const level = query(
  "level",
  { enum: ["linearizable", "lease", "local"], default: "linearizable" },
  "`local` answers with the data of this node, which may be old.",
);
/** The parameters that say how recent a read must be. */
export const readingParameters = [
  level,
  query(
    "min_revision",
    indexSchema,
    "Waits until the data includes this revision. 503 `stale` if it takes too long.",
  ),
  query("max_stale", duration, "The maximum age of a `local` answer."),
  query("timeout", duration, "Maximum time to wait for `min_revision` and `max_stale`."),
];
