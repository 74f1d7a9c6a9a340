/** Reads JSON that may contain anything. A value is unknown until it is checked. */

import { parseJsonText } from "../../client/wire/json-names.ts";

const decoder = new TextDecoder("utf-8", { fatal: true });

/** Undefined if the bytes are not JSON in UTF-8. */
export function decodeJson(bytes: Uint8Array): unknown {
  try {
    return parseJsonText(decoder.decode(bytes));
  } catch {
    return undefined;
  }
}

export const isCount = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
