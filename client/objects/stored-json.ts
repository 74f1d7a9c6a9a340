/** Turns values into JSON for the store. Rejects values that JSON would change without an error, such as `NaN`. */

/** What a value is that cannot be stored, such as "a Map". */
export class NoJson extends Error {}

/** `NaN` or an infinity. */
export class LostNumber extends NoJson {}

/**
 * Is called if a value contains a `Buffer`. Other bytes are rejected. A `Buffer` has a `toJSON`, and released programs
 * read that form back with `Buffer.from`, so it only gives a warning.
 */
export type OnBuffer = () => void;

/** `subject` is a method or a call, and has no id, because each text is printed once. */
export const bufferWarning = (subject: string): string =>
  `${subject} has a Buffer, which JSON turns into {"type":"Buffer","data":[…]}; use text, such as buffer.toString("base64")`;

/** Undefined if `value` is undefined. Throws `NoJson`. */
export function storedJson(value: unknown, onBuffer?: OnBuffer): string | undefined {
  if (typeof value !== "object") return JSON.stringify(refuseLosses(value));
  try {
    // A replacer takes several times as long as the rest, and most values need none.
    if (isBareJson(value, bareDepthMax)) return JSON.stringify(value);
    return JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, key, each) {
      // `each` is the result of `toJSON`. The original is read only then, because it may be a getter.
      if (isJsonOfBuffer(each) && ArrayBuffer.isView(this[key])) onBuffer?.();
      return refuseLosses(each);
    });
  } catch (error) {
    if (error instanceof NoJson) throw error;
    // A getter or `toJSON` may throw, and deep nesting overflows the stack. Their text may repeat stored data.
    const { name = "error", message } = (error ?? {}) as Partial<Error>;
    const isCycle = name === "TypeError" && /circular|cyclic/i.test(String(message));
    throw new NoJson(isCycle ? "a cycle" : `a value that throws ${withArticle(name)}`);
  }
}

/** Returns the path of the first `NaN` or infinity in `value`, such as `seats[1].free`. The path is empty if no field has such a number. */
export function pathOfLostNumber(value: unknown): string {
  const paths = new Map<unknown, string>();
  let found: string | undefined;
  JSON.stringify(value, function (this: unknown, key, each: unknown) {
    const parent = paths.get(this);
    const step = Array.isArray(this) ? `[${key}]` : parent === "" ? key : `.${key}`;
    const path = parent === undefined ? "" : parent + step;
    if (typeof each === "number" && !Number.isFinite(each)) found ??= path;
    if (typeof each === "object") paths.set(each, path);
    return found === undefined ? each : undefined;
  });
  return found ?? "";
}

/** The search for bare JSON ends here, so it also ends in a cycle. */
const bareDepthMax = 32;

/** Whether `value` has only what `JSON.parse` returns, and `undefined`. */
function isBareJson(value: unknown, depth: number): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (value === null || value === undefined) return true;
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean";
  if (depth === 0 || "toJSON" in value || !isPlain(value)) return false;
  return Object.values(value).every((each) => isBareJson(each, depth - 1));
}

export const withArticle = (type: string): string =>
  type === "null" || type === "undefined" ? type : `${/^[aeio]/i.test(type) ? "an" : "a"} ${type}`;

const isJsonOfBuffer = (value: unknown): boolean =>
  typeof value === "object" && value !== null && "type" in value && value.type === "Buffer";

function refuseLosses(value: unknown): unknown {
  switch (typeof value) {
    case "number":
      if (!Number.isFinite(value)) throw new LostNumber(String(value));
      return value;
    case "bigint":
    case "function":
    case "symbol":
      throw new NoJson(`a ${typeof value}`);
    case "object":
      if (isPlain(value)) return value;
      throw new NoJson(
        value?.constructor?.name ? withArticle(value.constructor.name) : "an object of a class",
      );
    default:
      return value;
  }
}

function isPlain(value: object | null): boolean {
  if (value === null || Array.isArray(value)) return true;
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === null) return true;
  // A test runner may have its own `Object`, while `structuredClone` and `fetch` use that of the runtime.
  return Object.getPrototypeOf(prototype) === null && prototype.constructor?.name === "Object";
}
