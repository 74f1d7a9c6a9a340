/** Codecs between values and bytes. */

import { bytesOf, strictTextOf } from "./bytes.ts";
import { badArgument, reasonIn } from "./error.ts";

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

type Check<T> = (value: unknown) => T;

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read. By default nothing
 * is verified.
 */
export function json<T>(schema: StandardSchema<T>): Codec<T>;
export function json<T>(check?: Check<T>): Codec<T>;
export function json<T>(given: StandardSchema<T> | Check<T> = (value) => value as T): Codec<T> {
  // Some schemas are functions too.
  const check = "~standard" in given ? checkOf(given) : given;
  return {
    contentType: "application/json",
    encode(value) {
      const written = JSON.stringify(value) as string | undefined;
      if (written === undefined) throw new TypeError("this value cannot be written as JSON");
      return bytesOf(written);
    },
    decode: (value) => check(JSON.parse(strictTextOf(value))),
  };
}

function checkOf<T>(schema: StandardSchema<T>): Check<T> {
  return (value) => {
    const result = validatedBy(schema, value);
    if (result === null) {
      throw new TypeError("the schema validates asynchronously; use one that does not");
    }
    if (result.issues === undefined) return result.value;
    throw new TypeError(result.issues.map(issueText).join("; "));
  };
}

/** Null if the schema validates asynchronously. */
export function validatedBy<T>(schema: StandardSchema<T>, value: unknown): Validated<T> | null {
  const result = schema["~standard"].validate(value);
  if (!("then" in result)) return result;
  // Without this handler, the runtime would report a rejection of the promise as unhandled.
  result.then(undefined, () => {});
  return null;
}

export const namesInPath = ({ path = [] }: SchemaIssue): string[] =>
  path.map((part) => String(typeof part === "object" ? part.key : part));

function issueText(issue: SchemaIssue): string {
  const names = namesInPath(issue);
  return names.length === 0 ? issue.message : `${names.join(".")}: ${issue.message}`;
}

/** Encodes the value of a write. Throws `bad_request` if the codec cannot encode it. */
export function encodedBy<T>(codec: Codec<T>, value: T): Uint8Array {
  try {
    return codec.encode(value);
  } catch (cause) {
    const detail = `the codec cannot encode this value${reasonIn(cause)}`;
    throw badArgument(detail, "value", { outcome: "not_applied", cause });
  }
}
