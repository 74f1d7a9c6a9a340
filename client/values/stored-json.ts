/** Turns values into JSON for the store. Rejects values that JSON would change without an error, such as `NaN` or a `Map`. */

import { hasTag } from "../wire/realms.ts";
import { isBigint, stringifyJson } from "../wire/users-json.ts";
import { isPlain } from "./parts.ts";

/** Its message says what a value is that cannot be stored, such as "a Map". */
export class NoJson extends Error {
  /** Such as `seats[1].free`. Empty for the whole value. It may repeat stored names. */
  path = "";
}

export interface JsonLimits {
  /** Whether an instance of a class is stored as its public fields. It reads back as a plain object. */
  readonly instances?: boolean;
  /** Whether a `bigint` is stored that reads back as a `number`. */
  readonly smallBigints?: boolean;
}

/** Undefined if `value` is undefined. Throws the result of `errorOf`. */
export function storedJson(
  value: unknown,
  errorOf: (lost: NoJson) => Error = (lost) => lost,
  limits: JsonLimits = {},
): string | undefined {
  try {
    // A replacer takes several times as long as the rest, and most values need none.
    return isBareJson(value, bareDepthMax) ? JSON.stringify(value) : checkedJson(value, limits);
  } catch (cause) {
    if (cause instanceof NoJson) throw errorOf(cause);
    // A getter or `toJSON` may throw, and deep nesting overflows the stack. Their text may repeat stored data.
    const { name = "error", message } = (cause ?? {}) as Partial<Error>;
    const isCycle = name === "TypeError" && /circular|cyclic/i.test(String(message));
    const what = isCycle ? "a cycle" : `a value that throws ${withArticle(name)}`;
    throw errorOf(new NoJson(what, { cause }));
  }
}

/** Such as "a Map at `seats[1].free`, which JSON cannot hold". */
export const problemOf = ({ message, path }: NoJson): string =>
  `${message}${path === "" ? "" : ` at \`${path}\``}, which JSON cannot hold`;

function checkedJson(value: unknown, limits: JsonLimits): string | undefined {
  const paths = new Map<unknown, string>();
  return stringifyJson(value, function (name, part) {
    // `part` is the result of `toJSON`, which hides what a `Buffer` and an invalid date are.
    const lost = lostKindOf(part, typeof part === "object" ? this[name] : part, limits);
    if (lost === null && typeof part !== "object") return part;
    const parent = paths.get(this);
    const path = parent === undefined ? "" : pathTo(parent, this, name);
    if (lost !== null) throw Object.assign(new NoJson(lost), { path });
    paths.set(part, path);
    return part;
  });
}

const pathTo = (path: string, parent: unknown, name: string): string =>
  Array.isArray(parent) ? `${path}[${name}]` : path === "" ? name : `${path}.${name}`;

/** Null if JSON can hold `part`, which is `given` or the result of its `toJSON`. */
function lostKindOf(part: unknown, given: unknown, limits: JsonLimits): string | null {
  if (typeof part === "number") return Number.isFinite(part) ? null : String(part);
  if (typeof part === "bigint")
    return limits.smallBigints === true || isBigint(String(part)) ? null : "a bigint";
  if (typeof part === "function" || typeof part === "symbol") return `a ${typeof part}`;
  if (typeof part !== "object") return null;
  // The dates of libraries have a `valueOf` too.
  if (part === null) return Number.isNaN(given?.valueOf?.()) ? "an invalid date" : null;
  if (ArrayBuffer.isView(given)) return classOf(given);
  if (isPlain(part)) return null;
  const hasFields = hasTag(part, "[object Object]") && Object.keys(part).length > 0;
  return hasFields && limits.instances === true ? null : classOf(part);
}

const classOf = (part: object): string =>
  part.constructor?.name ? withArticle(part.constructor.name) : "an object of a class";

/** The search for bare JSON ends here, so it also ends in a cycle. */
const bareDepthMax = 32;

/** Whether `value` has only what `JSON.parse` returns, `undefined` and valid dates. */
function isBareJson(value: unknown, depth: number): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (value === null || value === undefined) return true;
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean";
  if ("toJSON" in value)
    return (
      value.toJSON === Date.prototype.toJSON && value instanceof Date && Number.isFinite(+value)
    );
  if (depth === 0 || !isPlain(value)) return false;
  const parts: unknown[] = Array.isArray(value) ? value : Object.values(value);
  return parts.every((each) => isBareJson(each, depth - 1));
}

export const withArticle = (type: string): string =>
  type === "null" || type === "undefined" ? type : `${/^[aeio]/i.test(type) ? "an" : "a"} ${type}`;
