/** Values that a program wants to store. The console has `bytes.ts` without this check, because its page is small. */

import { bytesOf, type Value } from "./bytes.ts";
import { checkedText } from "./checked-text.ts";
import { badArgument, type KvError } from "./error.ts";
import { withArticle } from "./stored-json.ts";

const storedText = (text: string): string => checkedText(text, "value", "not_applied");

/** The bytes of a value that a program wants to store. Rejects other types, which programs without types may pass. */
export function valueBytesOf(value: Value): Uint8Array {
  const body = bytesOf(typeof value === "string" ? storedText(value) : value);
  if (body instanceof Uint8Array) return body;
  if (ArrayBuffer.isView(body)) {
    const { buffer, byteOffset, byteLength } = body as ArrayBufferView;
    return new Uint8Array(buffer, byteOffset, byteLength);
  }
  if (typeof value !== "object" || value === null)
    throw noValue(withArticle(value === null ? "null" : typeof value));
  const detail = "this value must be a string or a Uint8Array; use JSON.stringify for an object";
  throw badArgument(detail, "value", { outcome: "not_applied" });
}

/** `what` says what the program has given. */
export const noValue = (what: string): KvError =>
  badArgument(
    `a value is a string, a Uint8Array, an object or an array, and not ${what}`,
    "value",
    { outcome: "not_applied" },
  );

/** The bytes of a value as they are now. The program may change or reuse its array as soon as a call returns. */
export const valueCopyOf = (value: Value): Uint8Array =>
  typeof value === "string" ? valueBytesOf(value) : new Uint8Array(valueBytesOf(value));

/** Longer text is encoded at once, so that its size is known. */
const shortTextMax = 1_024;

/** A value as it is now. Short text stays text, because it costs less to encode it into the body of a batch. */
export const valueAtCall = (value: Value): Value =>
  typeof value === "string" && value.length <= shortTextMax
    ? storedText(value)
    : valueCopyOf(value);
