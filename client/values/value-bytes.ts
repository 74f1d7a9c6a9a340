/** Values that a program wants to store. The console has `bytes.ts` without this check, because its page is small. */

import { bytesOf, type Value } from "./bytes.ts";
import { checkedText } from "./checked-text.ts";
import { badArgument } from "./error.ts";

const storedText = (text: string): string => checkedText(text, "value", "not_applied");

/** The bytes of a value that a program wants to store. Rejects objects, which programs without types may pass. */
export function valueBytesOf(value: Value): Uint8Array {
  const body = bytesOf(typeof value === "string" ? storedText(value) : value);
  if (body instanceof Uint8Array) return body;
  if (ArrayBuffer.isView(body)) {
    const { buffer, byteOffset, byteLength } = body as ArrayBufferView;
    return new Uint8Array(buffer, byteOffset, byteLength);
  }
  const detail = "a value is a string or a Uint8Array";
  throw badArgument(detail, "value", { outcome: "not_applied" });
}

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
