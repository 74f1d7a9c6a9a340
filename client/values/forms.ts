/** Chooses how the values of a codec are read and written, and turns the errors of a write into `bad_request`. */

import type { Value } from "./bytes.ts";
import { jsonArgumentsOf, type Codec, type JsonArguments } from "./codec.ts";
import { codecConversion, plainConversion, schemaConversion } from "./conversions.ts";
import { Entry } from "./entry.ts";
import { badArgument, reasonIn } from "./error.ts";
import { JsonForm, type Form } from "./json-form.ts";
import { noValue, valueBytesOf } from "./value-bytes.ts";

export const jsonType = "application/json";

export const jsonFormOf = <T>({ schema, ...options }: JsonArguments<T>): Form<T> =>
  new JsonForm(
    schema === undefined ? plainConversion<T>(options) : schemaConversion(schema, options),
  );

export function formOf<T>(codec: Codec<T>): Form<T> {
  const made = jsonArgumentsOf(codec) as JsonArguments<T> | undefined;
  if (made !== undefined) return jsonFormOf({ ...made, unknownFields: codec.unknownFields });
  if (/^application\/([^;]+\+)?json\s*(;|$)/i.test(codec.contentType))
    return new JsonForm(codecConversion(codec));
  const encoded = (value: T): Uint8Array => valueBytesOf(codec.encode(value));
  return {
    hides: false,
    read: (bytes) => ({ value: codec.decode(bytes), reading: null }),
    draft(value) {
      const bytes = encoded(value);
      return () => bytes;
    },
    compared: encoded,
  };
}

/** Returns the result of `encode`. If `encode` throws, the error becomes `bad_request`. */
export function encoding<T>(encode: () => T): T {
  try {
    return encode();
  } catch (cause) {
    const detail = `this value cannot be stored${reasonIn(cause)}`;
    throw badArgument(detail, "value", { outcome: "not_applied", cause });
  }
}

/** The value of a write without a codec. An object or an array is stored as JSON. */
export type GivenValue = Value | object;

export const isObjectValue = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !ArrayBuffer.isView(value);

const anyJson = new JsonForm(plainConversion({}));

/** The JSON of an object or an array. `key` lets a value of a typed store keep its hidden fields. */
export function jsonBytesOf(value: object, key?: string): Uint8Array {
  if (value instanceof Entry) throw noValue("an entry; use its `value`");
  const bytes = encoding(() => anyJson.draft(value, key)());
  if ("{[".includes(String.fromCharCode(bytes[0] ?? 0))) return bytes;
  throw noValue("an object that JSON writes as one text or number, such as a Date");
}

/** The value and the options of a write without a codec. The JSON of an object gets its content type. */
export function storable<Options extends { readonly contentType?: string | undefined }>(
  value: GivenValue,
  options: Options,
  key?: string,
): [Value, Options] {
  if (!isObjectValue(value)) return [value, options];
  return [jsonBytesOf(value, key), { ...options, contentType: options.contentType ?? jsonType }];
}
