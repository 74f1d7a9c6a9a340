/** Codecs between values and bytes. */

import { isError } from "./realms.ts";
import { bytesOf, strictTextOf } from "./bytes.ts";
import { badArgument, reasonIn } from "./error.ts";
import { jsonText, type Check } from "./read-back.ts";
import { inputOfPut, inputOfUpdate, storedValue, type SchemaWrite } from "./schema-input.ts";
import { warnOnce, warnOnConsole, type Warn } from "./warning.ts";

export interface Codec<T> {
  readonly contentType: string;
  /** May throw if it cannot encode `value`. `put` then rejects with `bad_request`. */
  encode(value: T): Uint8Array;
  /** Throws if `bytes` are not such a value. The read then rejects with `undecodable`. */
  decode(bytes: Uint8Array): T;
}

export const bytes: Codec<Uint8Array> = {
  contentType: "application/octet-stream",
  encode: (value) => value,
  decode: (value) => value,
};

export const text: Codec<string> = {
  contentType: "text/plain; charset=utf-8",
  encode: bytesOf,
  decode: strictTextOf,
};

type Validated<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The interface of Zod, Valibot, ArkType and other validators: https://standardschema.dev */
export interface StandardSchema<T = unknown> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>;
    readonly types?: { readonly input: unknown; readonly output: T } | undefined;
  };
}

export interface JsonOptions {
  /**
   * Whether `update` keeps or drops the stored fields that the schema does not name. With `keep`, a new element of an array can
   * inherit them from the element that it replaces. With `drop`, `update` also stores unchanged fields as the schema has
   * normalized them. By default, `update` keeps the fields, except in replaced elements, and warns of both.
   */
  readonly unknownFields?: "keep" | "drop" | undefined;
}

type CodecSchema = Omit<SchemaWrite, "warn"> & { readonly decode: unknown };

/** The schemas of the codecs that `json` has made, by their `encode`. A program may copy such a codec and replace its functions. */
const schemas = new WeakMap<object, CodecSchema>();

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read. A write is rejected if no read could
 * decode it, and an update also if the schema would transform a value twice. By default nothing is verified.
 */
export function json<T>(schema: StandardSchema<T>, options?: JsonOptions): Codec<T>;
export function json<T>(check?: Check<T>, options?: JsonOptions): Codec<T>;
// With this signature, `checks.map(json)` compiles although `map` passes an index.
export function json<T>(check?: Check<T>): Codec<T>;
export function json<T>(given?: StandardSchema<T> | Check<T>, options?: JsonOptions): Codec<T> {
  const unknownFields = options?.unknownFields;
  if (![undefined, "keep", "drop"].includes(unknownFields)) {
    throw badArgument('`unknownFields` is invalid; use "keep" or "drop"', "unknownFields");
  }
  const contentType = "application/json";
  const parsed = (value: Uint8Array): T => JSON.parse(strictTextOf(value)) as T;
  if (given === undefined) {
    return { contentType, encode: (value) => bytesOf(jsonText(value)), decode: parsed };
  }
  // Some schemas are functions too.
  const check = "~standard" in given ? checkOf(given) : given;
  const decode = (value: Uint8Array): T => check(parsed(value));
  const schema = { check, unknownFields, decode };
  const encode = (value: T): Uint8Array => bytesOf(inputOfPut(writeOf(schema), value));
  schemas.set(encode, schema);
  return { contentType, encode, decode };
}

function schemaIn<T>(codec: Codec<T>): CodecSchema | undefined {
  const { encode, decode } = codec as { readonly encode: object; readonly decode: unknown };
  const made = schemas.get(encode);
  return made?.decode === decode ? made : undefined;
}

const writeOf = ({ check, unknownFields }: CodecSchema, warn = warnOnConsole): SchemaWrite => ({
  check,
  unknownFields,
  warn: (message, topic) => warnOnce(warn, message, topic),
});

/** The codec for a put of a client. The warnings about a schema go to `warn`. */
export function codecOfPut<T>(codec: Codec<T>, warn: Warn | undefined): Encoder<T> {
  const schema = schemaIn(codec);
  if (schema === undefined) return codec;
  return { encode: (value) => bytesOf(inputOfPut(writeOf(schema, warn), value)) };
}

/** The codec for a value that replaces `stored`. With a schema, it keeps the parts of `stored` that the value does not change. */
export function codecOfUpdate<T>(
  codec: Codec<T>,
  stored: { readonly bytes: Uint8Array; readonly given: unknown } | undefined,
  { warn, onErased }: { readonly warn: Warn | undefined } & Required<Pick<SchemaWrite, "onErased">>,
): Encoder<T> {
  const schema = schemaIn(codec);
  if (schema === undefined) return codec;
  const write = { ...writeOf(schema, warn), onErased };
  const old = stored && storedValue(write, strictTextOf(stored.bytes), stored.given);
  return { encode: (value) => bytesOf(inputOfUpdate(write, old, value)) };
}

/** The codec for a value that is compared and not stored. No schema rejects it. */
export const codecOfCondition = <T>(codec: Codec<T>): Encoder<T> =>
  schemaIn(codec) === undefined ? codec : json<T>();

type Encoder<T> = Pick<Codec<T>, "encode">;

function checkOf<T>(schema: StandardSchema<T>): Check<T> {
  return (value) => {
    const result = validatedBy(schema, value);
    if (result === null) throw new TypeError(`the schema ${promiseProblem}`);
    if (result.issues === undefined) return result.value;
    throw new TypeError(result.issues.map(issueText).join("; "));
  };
}

/** Follows "the schema" in the message about a schema that has returned a promise. */
export const promiseProblem =
  "validates asynchronously, or one of its checks has thrown an error; use synchronous checks that do not throw";

/** Null if the schema returns a promise. Throws the error of a check that throws. */
export function validatedBy<T>(schema: StandardSchema<T>, value: unknown): Validated<T> | null {
  const result = schema["~standard"].validate(value);
  if (!("then" in result)) return result;
  // Without this handler, the runtime would report a rejection of the promise as unhandled.
  result.then(undefined, () => {});
  if (schema["~standard"].vendor === "zod") throwErrorOfZodCheck(schema, value);
  return null;
}

/** The messages of Zod 4 and Zod 3 for an asynchronous check in `safeParse`. */
const zodAsyncMessage = /during synchronous parse/;

/** Zod also returns a promise if a check throws. Its `safeParse` throws that error at once. */
function throwErrorOfZodCheck(schema: object, value: unknown): void {
  try {
    (schema as { safeParse?: (value: unknown) => unknown }).safeParse?.(value);
  } catch (error) {
    if (!(isError(error) && zodAsyncMessage.test(error.message))) throw error;
  }
}

export const namesInPath = ({ path = [] }: SchemaIssue): string[] =>
  path.map((part) => String(typeof part === "object" ? part.key : part));

function issueText(issue: SchemaIssue): string {
  const names = namesInPath(issue);
  return names.length === 0 ? issue.message : `${names.join(".")}: ${issue.message}`;
}

/** Encodes the value of a write. Throws `bad_request` if the codec cannot encode it. */
export function encodedBy<T>(codec: Encoder<T>, value: T): Uint8Array {
  try {
    return codec.encode(value);
  } catch (cause) {
    const detail = `the codec cannot encode this value${reasonIn(cause)}`;
    throw badArgument(detail, "value", { outcome: "not_applied", cause });
  }
}
