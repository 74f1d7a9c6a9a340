/**
 * Writes large JSON in pieces. Escapes can make a text six times as long, and a whole text would be copied twice more on its
 * way to a socket. The pieces together equal the result of `JSON.stringify`. Values must be plain data, without `toJSON`.
 */

/** Maximum size of a part that is converted at once. */
const partLengthMax = 32 << 10;

/** About the memory of a number, or of the name of a property. */
const itemLength = 16;

/** About the length of the JSON without escapes, and so about the memory of `value`. */
export function jsonLengthOf(value: unknown): number {
  if (typeof value === "string") return value.length + itemLength;
  if (typeof value !== "object" || value === null) return itemLength;
  let length = itemLength;
  if (Array.isArray(value)) for (const item of value) length += jsonLengthOf(item);
  else for (const name in value) length += jsonLengthOf((value as Record<string, unknown>)[name]);
  return length;
}

export function* jsonPieces(value: unknown): Generator<string> {
  if (jsonLengthOf(value) <= partLengthMax) yield JSON.stringify(value) ?? "null";
  else if (typeof value === "string") yield* textPieces(value);
  else if (Array.isArray(value)) yield* listPieces(value);
  else yield* objectPieces(value as object);
}

function* textPieces(text: string): Generator<string> {
  yield '"';
  for (let start = 0, end = 0; start < text.length; start = end) {
    end = start + partLengthMax;
    // The halves of a surrogate pair would be escaped if they were separated.
    if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++;
    yield JSON.stringify(text.slice(start, end)).slice(1, -1);
  }
  yield '"';
}

function* listPieces(items: readonly unknown[]): Generator<string> {
  for (const [at, item] of items.entries()) {
    yield at === 0 ? "[" : ",";
    yield* jsonPieces(item);
  }
  yield "]";
}

function* objectPieces(object: object): Generator<string> {
  let opening = "{";
  for (const [name, value] of Object.entries(object)) {
    if (value === undefined) continue;
    yield `${opening}${JSON.stringify(name)}:`;
    yield* jsonPieces(value);
    opening = ",";
  }
  yield opening === "{" ? "{}" : "}";
}
