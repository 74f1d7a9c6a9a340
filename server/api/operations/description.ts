/** Describes operations as the paths and schemas of an OpenAPI 3.1 document. */

import { toJsonSchema, type JsonSchema } from "@valibot/to-json-schema";
import * as v from "valibot";
import {
  documented,
  isOptional,
  namedObject,
  ownTraits,
  traitsOf,
  type Field,
  type FieldSet,
} from "../../store/field.ts";
import { isWrite } from "../http/answer.ts";
import { requestKeyField } from "./common-fields.ts";
import { layoutHeader } from "./keyspace-request.ts";
import {
  methodOf,
  templateOf,
  type Content,
  type JsonBody,
  type HttpOperation,
} from "./operation.ts";
import { problemTypes } from "./problem-types.ts";

const anyProblem =
  "Any request may fail with 400 (invalid), 401 (no valid token), 403 (missing right, or web page of another origin), 405, 414 (key too long), 421 " +
  "(another host name or cluster), 429 and 503 (not executed; see `Retry-After`), 500, 501, or 504 (it is " +
  "unknown whether a write was executed).";

const idempotencyHeader = {
  "Idempotency-Key": documented(
    requestKeyField,
    "If a request is sent again with the same key, it is not executed again, and gets the same answer. " +
      "A key is kept for a day, or for 10 minutes if it begins with `kv-10m-`.",
  ),
};

const layoutHeaders = {
  [layoutHeader]: documented(
    v.string(),
    "Only in a keyspace with several shards: `COUNT; depth=SEGMENTS`.",
  ),
};

const mergedHeaders = {
  "X-KV-Revisions": documented(
    v.string(),
    "In place of `X-KV-Revision`, if the answer is merged from all shards: the revision of each, with commas.",
  ),
};

/** Adds the headers that a successful answer has in a keyspace with several shards. */
function withShardHeaders(content: Content, operation: HttpOperation): Content {
  if (operation.shardBy === undefined) return content;
  const { headers = {} } = content;
  const isMerged = operation.overShards !== undefined && "X-KV-Revision" in headers;
  return { ...content, headers: { ...headers, ...(isMerged && mergedHeaders), ...layoutHeaders } };
}

const mapValues = <From, To>(record: Readonly<Record<string, From>>, map: (value: From) => To) =>
  Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]));

function bodySchema({ component: name, fields }: JsonBody<FieldSet>): Field {
  const properties = Object.entries(fields).flatMap(([each, field]) =>
    Object.entries(traitsOf(field).inBody?.properties ?? { [each]: field }),
  );
  return namedObject(name, Object.fromEntries(properties));
}

const refOf = (name: string | undefined): string => `#/components/schemas/${name}`;

/** Whether a schema describes a request or a response. */
type Side = "request" | "response";

/**
 * Returns the keywords that `toJsonSchema` omits. Client generators need them. A later version may add fields to a response,
 * so its objects are open, which is the default of JSON Schema. With `additionalProperties: true`, generated TypeScript would give
 * each form of a response every field, and a program could not tell the forms apart with `in`.
 */
function impliedBy(source: { readonly type: string }, schema: JsonSchema, side: Side): JsonSchema {
  if (typeof schema.const === "string") return { type: "string" };
  if (source.type === "object") return side === "request" ? { additionalProperties: false } : {};
  if (source.type !== "loose_object") return {};
  const isAnyObject = Object.keys(schema.properties ?? {}).length === 0;
  return isAnyObject ? { additionalProperties: true } : {};
}

/** Moves the default of a field with several forms into the first one. Otherwise the generator for Go writes invalid code. */
function withDefaultInForm(schema: JsonSchema): JsonSchema {
  const { default: value, oneOf: [first, ...others] = [], ...rest } = schema;
  if (value === undefined || typeof first !== "object" || first.type !== typeof value)
    return schema;
  return { ...rest, oneOf: [{ ...first, default: value }, ...others] };
}

const int32Max = 2 ** 31 - 1;

/** Adds the size of each number in a part of the document. Without it, generators for Go and Java choose 32 bits, which cannot hold a revision. */
function withFormats<Part>(part: Part): Part {
  if (typeof part !== "object" || part === null) return part;
  if (Array.isArray(part)) return part.map(withFormats) as Part;
  const { type, maximum = Infinity } = part as JsonSchema;
  return {
    ...mapValues(part as Record<string, unknown>, withFormats),
    ...(type === "integer" && maximum > int32Max && { format: "int64" }),
    ...(type === "number" && { format: "double" }),
  } as Part;
}

/** Tells generated clients which option of a variant an object is. Each option is a component. */
function discriminatorOf(source: { readonly type: string }): object {
  if (source.type !== "variant") return {};
  const { key, options } = source as v.VariantSchema<string, Option[], undefined>;
  const refs = options.map((each) => [
    each.entries[key]?.literal,
    refOf(ownTraits(each).component),
  ]);
  return { discriminator: { propertyName: key, mapping: Object.fromEntries(refs) as object } };
}

type Option = v.ObjectSchema<Record<string, v.LiteralSchema<string, undefined>>, undefined>;

/** Collects the named schemas while it describes operations. */
class Description {
  readonly schemas: Record<string, object> = {};

  schemaOf(field: Field, side: Side): JsonSchema {
    const { $schema: _, ...schema } = toJsonSchema(field, {
      target: "draft-2020-12",
      // Checks that JSON Schema cannot express are left out.
      errorMode: "ignore",
      typeMode: "input",
      overrideSchema: ({ valibotSchema, jsonSchema }) =>
        this.#final(valibotSchema, jsonSchema, side),
    });
    return schema;
  }

  #final(source: { readonly type: string }, converted: JsonSchema, side: Side): JsonSchema {
    const { component: name, jsonSchema } = ownTraits(source);
    const { description, ...own } = withDefaultInForm(converted);
    const schema = jsonSchema ?? {
      ...own,
      ...impliedBy(source, own, side),
      ...discriminatorOf(source),
    };
    const about = description === undefined ? {} : { description };
    if (name === undefined) return { ...schema, ...about };
    // A schema that both sides use stays open.
    const isKept = side === "request" && name in this.schemas;
    if (!("$ref" in schema) && !isKept) this.schemas[name] = schema;
    return { $ref: refOf(name), ...about };
  }

  /** A parameter or a header has its description beside its schema. */
  #beside(field: Field, side: Side): object {
    const { description, ...schema } = this.schemaOf(field, side);
    // A field such as a duration has text as its first form, and that text can express the other forms too.
    const first = schema.oneOf?.[0] as JsonSchema | undefined;
    return { description, schema: first?.type === "string" ? first : schema };
  }

  #parameters(place: string, fields: FieldSet = {}): object[] {
    return Object.entries(fields).map(([name, field]) => {
      const isRequired = place === "header" ? traitsOf(field).isRequired : !isOptional(field);
      return {
        name,
        in: place,
        ...(isRequired && { required: true }),
        ...this.#beside(field, "request"),
      };
    });
  }

  content({ description, types, headers }: Content, side: Side = "response"): object {
    return {
      description,
      headers: headers && mapValues(headers, (field) => this.#beside(field, side)),
      content: types && mapValues(types, (field) => ({ schema: this.schemaOf(field, side) })),
    };
  }

  operation(operation: HttpOperation, isHead: boolean): object {
    const { id, summary, description, body, ownBody, answer } = operation;
    const takesKey =
      isWrite(methodOf(operation), templateOf(operation)) &&
      operation.refusesKey === undefined &&
      !operation.ignoresKey &&
      operation.serve === undefined;
    const errors = {
      ...(body && { 415: "The body is not `application/json`." }),
      ...(takesKey && {
        410: "The request was applied before with this idempotency key, at `revision`. Its large result is no longer stored.",
        422: "The idempotency key belongs to another request, or to one that is too old.",
      }),
      ...operation.errors,
    };
    const answers: Record<string, Content> = {
      ...(answer && { [answer.status]: { ...answer, types: { [json]: answer.schema } } }),
      ...mapValues(errors, (text) => ({ description: text, types: problemTypes })),
      ...operation.ownAnswers,
    };
    for (const [status, content] of Object.entries(answers)) {
      if (Number(status) < 300) answers[status] = withShardHeaders(content, operation);
    }
    const requestBody = body === undefined ? ownBody : { types: { [json]: bodySchema(body) } };
    return {
      operationId: isHead ? `${id}Head` : id,
      summary: isHead ? `${summary}: the headers alone` : summary,
      description,
      "x-kv-scope": operation.scope,
      parameters: [
        ...this.#parameters("path", operation.path),
        ...this.#parameters("query", operation.query),
        ...this.#parameters("header", { ...operation.headers, ...(takesKey && idempotencyHeader) }),
      ],
      requestBody: requestBody && {
        ...this.content(requestBody, "request"),
        required: body === undefined ? ownBody?.isRequired === true : body.isOptional !== true,
      },
      responses: {
        default: { $ref: "#/components/responses/Problem" },
        ...mapValues(answers, ({ types, ...head }) =>
          this.content(isHead || types === undefined ? head : { ...head, types }),
        ),
      },
    };
  }
}

const json = "application/json";

export function describeOperations(operations: readonly HttpOperation[]) {
  const description = new Description();
  const paths: Record<string, Record<string, object>> = {};
  for (const operation of operations) {
    const item = (paths[templateOf(operation)] ??= {});
    const method = methodOf(operation).toLowerCase();
    item[method] = description.operation(operation, false);
    if (method === "get" && !operation.lacksHead)
      item["head"] = description.operation(operation, true);
  }
  const responses = {
    Problem: description.content({ description: anyProblem, types: problemTypes }),
  };
  return withFormats({ paths, schemas: description.schemas, responses });
}
