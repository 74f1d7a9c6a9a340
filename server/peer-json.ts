/** Writes and reads the JSON that nodes send each other. A received value is unknown until it is checked. */

export const encodeJson = (value: unknown): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(value));

/** Undefined if the bytes are not JSON in UTF-8. */
export function decodeJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch {
    return undefined;
  }
}

export function objectOf(value: unknown): Record<string, unknown> | null {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return null;
  return value as Record<string, unknown>;
}

/** Returns the properties of a plain object if there are exactly `count`; otherwise null. */
export function fieldsOf(value: unknown, count: number): Record<string, unknown> | null {
  const fields = objectOf(value);
  return fields !== null && Object.keys(fields).length === count ? fields : null;
}

export const isCount = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
