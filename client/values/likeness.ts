/** Compares values that a schema returns. They may contain dates, maps, big integers and instances of classes. */

type Fields = Readonly<Record<string, unknown>>;

const hasOwnJson = (value: object): boolean =>
  typeof (value as { toJSON?: unknown }).toJSON === "function";

/** The kind `fields` is an object that JSON writes field by field. JSON writes a `collection` as `{}`. */
export function kindOf(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return typeof value;
  if (hasOwnJson(value)) return "own JSON";
  if (Array.isArray(value)) return "array";
  return value instanceof Map || value instanceof Set ? "collection" : "fields";
}

export const hasFields = (value: unknown): value is Fields => kindOf(value) === "fields";

/** An own field of an object, or an element of an array. Undefined for all other values. */
export const partOf = (value: unknown, name: string): unknown =>
  typeof value === "object" && value !== null && Object.hasOwn(value, name)
    ? (value as Fields)[name]
    : undefined;

/** Deep equality. A field that is undefined equals a missing field, and methods do not count. */
export function isAlike(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  const kind = kindOf(one);
  if (kind !== kindOf(other)) return false;
  if (kind === "function") return true;
  if (kind === "own JSON") return JSON.stringify(one) === JSON.stringify(other);
  if (kind === "collection") return isAlike([...(one as Set<unknown>)], [...(other as Set<never>)]);
  if (Array.isArray(one) && Array.isArray(other)) {
    return one.length === other.length && one.every((item, at) => isAlike(item, other[at]));
  }
  if (!hasFields(one) || !hasFields(other)) return Object.is(one, other);
  const names = new Set([...Object.keys(one), ...Object.keys(other)]);
  if (names.size === 0) return !isOpaque(one) || !isOpaque(other);
  return [...names].every((name) => isAlike(partOf(one, name), partOf(other, name)));
}

/** Whether the object is an instance without public fields, such as a `RegExp`. Its content cannot be compared. */
export function isOpaque(value: Fields): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  return !isPlain && Object.keys(value).length === 0;
}
