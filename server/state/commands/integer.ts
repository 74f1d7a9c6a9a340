/** Counters: signed 64-bit integers, stored as decimal text. */

export const integerMin: bigint = -(2n ** 63n);
export const integerMax: bigint = 2n ** 63n - 1n;

/** A sign and 20 digits are enough for every 64-bit integer. */
const decimal = /^-?\d{1,20}$/;
const decimalBytesMax = 21;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Null if `text` is not a signed 64-bit integer. */
export function parseInteger(text: string): bigint | null {
  if (!decimal.test(text)) return null;
  const value = BigInt(text);
  return isInteger(value) ? value : null;
}

export const isInteger = (value: bigint): boolean => value >= integerMin && value <= integerMax;

/** Null if the bytes are not the text of a signed 64-bit integer. */
export function integerOfBytes(bytes: Uint8Array): bigint | null {
  if (bytes.byteLength > decimalBytesMax) return null;
  try {
    return parseInteger(decoder.decode(bytes));
  } catch {
    return null;
  }
}

export const integerBytes = (value: bigint): Uint8Array => encoder.encode(value.toString());

/** Null if `text` is not a revision: digits only, at most `Number.MAX_SAFE_INTEGER`. */
export function revisionOfText(text: string): number | null {
  const revision = /^\d{1,16}$/.test(text) ? Number(text) : -1;
  return Number.isSafeInteger(revision) && revision >= 0 ? revision : null;
}
