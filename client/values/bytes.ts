/** Converts values between bytes, text and base64 with functions that every runtime has. */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const strict = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });

export type Value = string | Uint8Array;

/** Bytes in memory that is not shared. TypeScript before 5.7 cannot name this type with a type argument. */
export type UnsharedBytes = ReturnType<Uint8Array["slice"]>;

export const bytesOf = (value: Value): Uint8Array =>
  typeof value === "string" ? encoder.encode(value) : value;

/**
 * Returns a copy of all pieces, one after the other. It shares no memory with them, because a runtime may use its buffers
 * again, and a small value must not keep a large buffer.
 */
export function joined(pieces: readonly Uint8Array[]): UnsharedBytes {
  const all = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    all.set(piece, at);
    at += piece.length;
  }
  return all;
}

/** Decodes UTF-8. Bytes that are not UTF-8 become U+FFFD. */
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes);

/** Decodes UTF-8. Throws a `TypeError` if `bytes` are not UTF-8. */
export const strictTextOf = (bytes: Uint8Array): string => strict.decode(bytes);

/** Some JavaScript engines do not accept many more arguments in one call. */
const charactersAtOnce = 8_192;

export function base64Of(bytes: Uint8Array): string {
  let binary = "";
  for (let start = 0; start < bytes.length; start += charactersAtOnce) {
    const part = bytes.subarray(start, start + charactersAtOnce);
    // A spread would run the iterator of the bytes, which takes several times as long.
    binary += Reflect.apply(String.fromCharCode, null, part) as string;
  }
  return btoa(binary);
}

export function bytesOfBase64(text: string): Uint8Array {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}
