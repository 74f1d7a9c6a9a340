/** Turns values into JSON for the store. Rejects values that JSON would change without an error, such as `NaN`. */

import { warnOnce } from "./warning.ts";

type Fields = Readonly<Record<string, unknown>>;

/** What a value is that cannot be stored, such as "a Map". */
export class NoJson extends Error {}

/** `NaN` or an infinity. */
export class LostNumber extends NoJson {}

/**
 * These changes only give a warning, because released programs store such values. They read a `Buffer` back with `Buffer.from`.
 * A number is here only if its getter gave a finite number at the check.
 */
const lossAdvice = {
  "a Buffer": '{"type":"Buffer","data":[…]}; use text, such as buffer.toString("base64")',
  "an invalid date": "null; check the date first",
  "NaN or an infinity": "null; use a plain number instead of a getter",
} as const;

interface Loss {
  readonly what: keyof typeof lossAdvice;
  /** Such as `seats[1].free`. Empty for the whole value, and for a `Buffer`. */
  readonly path: string;
}

export type OnLoss = (loss: Loss) => void;

/** Warns once for each subject and each kind of loss. `subject` is a method or a call, and has no id. */
export function warnOfLoss(
  warn: (text: string) => void,
  subject: string,
  { what, path }: Loss,
): void {
  const topic = `${subject} has ${what}`;
  const place = path === "" ? "" : ` at \`${path}\``;
  warnOnce(warn, `${topic}${place}, which JSON turns into ${lossAdvice[what]}`, topic);
}

/** Undefined if `value` is undefined. Throws `NoJson`. */
export function storedJson(value: unknown, onLoss?: OnLoss): string | undefined {
  if (typeof value !== "object") return JSON.stringify(refuseLosses(value));
  try {
    // A replacer takes several times as long as the rest, and most values need none.
    const seen = { nulls: 0 };
    const isBare = isBareJson(value, bareDepthMax, seen);
    const json = isBare ? JSON.stringify(value) : jsonByReplacer(value, onLoss);
    if (onLoss !== undefined && json !== undefined && nullsIn(json) > seen.nulls) {
      for (const loss of lossesToNull(value, JSON.parse(json), "")) onLoss(loss);
    }
    return json;
  } catch (error) {
    if (error instanceof NoJson) throw error;
    // A getter or `toJSON` may throw, and deep nesting overflows the stack. Their text may repeat stored data.
    const { name = "error", message } = (error ?? {}) as Partial<Error>;
    const isCycle = name === "TypeError" && /circular|cyclic/i.test(String(message));
    throw new NoJson(isCycle ? "a cycle" : `a value that throws ${withArticle(name)}`);
  }
}

const jsonByReplacer = (value: unknown, onLoss: OnLoss | undefined): string | undefined =>
  JSON.stringify(value, function (this: Fields, key, each) {
    // `each` is the result of `toJSON`. The original is read only then, because it may be a getter.
    if (isJsonOfBuffer(each) && ArrayBuffer.isView(this[key]))
      onLoss?.({ what: "a Buffer", path: "" });
    return refuseLosses(each);
  });

/** Also counts the word in strings. That only costs a needless search. */
function nullsIn(json: string): number {
  let count = 0;
  for (let at = json.indexOf("null"); at >= 0; at = json.indexOf("null", at + 1)) count++;
  return count;
}

/** The dates and numbers of `value` that are null in `written`, which is its parsed JSON. */
function* lossesToNull(value: unknown, written: unknown, path: string): Generator<Loss> {
  if (written === null && typeof value === "number") yield { what: "NaN or an infinity", path };
  if (typeof written !== "object" || typeof value !== "object" || value === null) return;
  const own = value as { toJSON?: unknown; valueOf?: () => unknown };
  if (written === null) {
    // The dates of libraries have a `valueOf` too.
    if (Number.isNaN(own.valueOf?.())) yield { what: "an invalid date", path };
    return;
  }
  const fields = (typeof own.toJSON === "function" ? own.toJSON("") : value) as Fields | undefined;
  for (const [key, part] of Object.entries(written)) {
    if (typeof part === "object")
      yield* lossesToNull(fields?.[key], part, pathTo(path, written, key));
  }
}

const pathTo = (path: string, parent: unknown, key: string): string =>
  Array.isArray(parent) ? `${path}[${key}]` : path === "" ? key : `${path}.${key}`;

/** Returns the path of the first `NaN` or infinity in `value`, such as `seats[1].free`. The path is empty if no field has such a number. */
export function pathOfLostNumber(value: unknown): string {
  const paths = new Map<unknown, string>();
  let found: string | undefined;
  JSON.stringify(value, function (this: unknown, key, each: unknown) {
    const parent = paths.get(this);
    const path = parent === undefined ? "" : pathTo(parent, this, key);
    if (typeof each === "number" && !Number.isFinite(each)) found ??= path;
    if (typeof each === "object") paths.set(each, path);
    return found === undefined ? each : undefined;
  });
  return found ?? "";
}

/** The search for bare JSON ends here, so it also ends in a cycle. */
const bareDepthMax = 32;

/** Whether `value` has only what `JSON.parse` returns, and `undefined`. Counts the nulls that it passes in `seen`. */
function isBareJson(value: unknown, depth: number, seen: { nulls: number }): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (value === null) seen.nulls++;
  if (value === null || value === undefined) return true;
  if (typeof value !== "object") return typeof value === "string" || typeof value === "boolean";
  if (depth === 0 || "toJSON" in value || !isPlain(value)) return false;
  const parts: unknown[] = Array.isArray(value) ? value : Object.values(value);
  return parts.every((each) => isBareJson(each, depth - 1, seen));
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
