/** Codecs between values and bytes. */

import { valueBytesOf } from "./value-bytes.ts";
import { isError } from "../wire/realms.ts";
import { bytesOf, strictTextOf } from "./bytes.ts";
import { badArgument, reasonIn } from "./error.ts";
import { jsonText, type Check } from "./read-back.ts";
import { schemasOfChecks } from "./stripping.ts";
import type { Entry } from "./entry.ts";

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
  encode: valueBytesOf,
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
   * Whether `update` keeps or drops the stored fields that the schema does not name. With `drop`, `update` also stores unchanged
   * fields as the schema has normalized them. With an edition, the default is `keep`.
   *
   * Without an edition, `keep` lets a new element of an array inherit such fields from the element that it replaces.
   * The default then keeps the fields, except in replaced elements, and warns of both.
   */
  readonly unknownFields?: "keep" | "drop" | undefined;
}

export interface Encoder<T> {
  /** `onOutput` gets the outputs that a schema returns during the call. The first is the output for `value`. */
  encode(value: T, onOutput?: (output: unknown) => void): Uint8Array;
}

/** The arguments of the call of `json` that has made a codec. Other versions of the library read them, so members are only added. */
export interface JsonArguments extends JsonOptions {
  readonly check?: Check | undefined;
  /** The first option that `json` does not know, or `options` if that argument is no object. */
  readonly unknownOption?: string | undefined;
}

/** The `encode` of a JSON codec has this key. A `WeakMap` would miss the codecs of another copy of the library. */
const argumentsKey = Symbol.for("kv.json");

interface Functions {
  readonly encode?: object & { readonly [argumentsKey]?: JsonArguments & Functions };
  readonly decode?: unknown;
}

/** Without arguments, this is `json()`. Each codec needs its own function `encode`. */
export function jsonCodec<T>(
  given: JsonArguments = {},
  encode = (value: T): Uint8Array => bytesOf(jsonText(value)),
): Codec<T> {
  const { check = (parsed) => parsed } = given;
  const decode = (value: Uint8Array): T => check(JSON.parse(strictTextOf(value))) as T;
  Object.defineProperty(encode, argumentsKey, { value: { ...given, encode, decode } });
  return { contentType: "application/json", encode, decode };
}

/** Undefined for a codec of the program, which includes a copy of a JSON codec with a replaced function. */
export function jsonArgumentsOf({ encode, decode }: Functions): JsonArguments | undefined {
  const made = encode?.[argumentsKey];
  return made?.encode === encode && made?.decode === decode ? made : undefined;
}

export const jsonOptionsAdvice = 'its options are an object, such as { unknownFields: "drop" }';

/** How a client writes through a codec. Its edition decides this. */
export interface CodecRules {
  /** Reports an unknown option of `json`, which has no client that could report it. */
  readonly checkOptions: (codec: Codec<unknown>) => void;
  readonly ofPut: <T>(codec: Codec<T>) => Encoder<T>;
  /** For one try of an update. `given` is the decoded value of `entry`. Call this before the program can change `given`. */
  readonly ofUpdate: <T>(
    codec: Codec<T>,
    entry: Entry | undefined,
    given: unknown,
  ) => UpdateEncoder<T>;
  /** For a value that is compared and not stored. No schema rejects it. */
  readonly ofCondition: <T>(codec: Codec<T>) => Encoder<T>;
}

export interface UpdateEncoder<T> {
  readonly encoder: Encoder<T>;
  /** Called if the encoded value may have been stored. */
  readonly onStored?: (() => void) | undefined;
}

export function checkOf<T>(schema: StandardSchema<T>): Check<T> {
  const check = (value: unknown): T => {
    const result = validatedBy(schema, value);
    if (result === null) throw new TypeError(`the schema ${promiseProblem}`);
    if (result.issues === undefined) return result.value;
    throw new TypeError(result.issues.map(issueText).join("; "));
  };
  schemasOfChecks.set(check, schema);
  return check;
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
