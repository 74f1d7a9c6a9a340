/**
 * Copies the arguments of methods. A call waits for earlier calls, and its method may run several times, so neither the caller
 * nor an earlier run may change what a run gets.
 *
 * `structuredClone` does not fit: it rejects functions and proxies, and objects of a class would lose their methods.
 */

import { isObject } from "../values/parts.ts";

/** Is called with the name of the class of each object that is neither an array nor a plain object. */
type OnClass = (className: string, isShared: boolean) => void;

/**
 * Copies arrays, plain objects, maps, sets, dates and bytes, at any depth. An object of another class may have private
 * fields, so it cannot be copied: it is shared.
 */
export function copyOf<T>(value: T, onClass?: OnClass): T {
  /** By original, so that cycles end. */
  const copies = new Map<object, object>();
  const copied = (original: unknown): unknown => {
    if (!isObject(original)) return original;
    const copy = copies.get(original) ?? shallowCopyOf(original);
    if (onClass !== undefined && !Array.isArray(original) && classNameOf(original) !== "Object") {
      onClass(classNameOf(original), copy === null);
    }
    if (copy !== null) copies.set(original, copy);
    return copy ?? original;
  };
  const result = copied(value) as T;
  // The loop also visits the copies that it adds. Recursion would overflow the stack with deeply nested JSON.
  for (const [original, copy] of copies) {
    if (copy instanceof Map) {
      for (const [key, item] of original as typeof copy) copy.set(copied(key), copied(item));
    } else if (copy instanceof Set) {
      for (const item of original as typeof copy) copy.add(copied(item));
    } else if (Array.isArray(copy)) {
      copy.forEach((item, at) => (copy[at] = copied(item)));
    } else if (!ArrayBuffer.isView(copy)) {
      const fields = copy as Record<string, unknown>;
      for (const name of Object.keys(fields)) fields[name] = copied(fields[name]);
    }
  }
  return result;
}

/** Most calls have only text and numbers. */
export const copyOfArguments = (args: readonly unknown[], onClass?: OnClass): readonly unknown[] =>
  args.some(isObject) ? copyOf(args, onClass) : args;

/** Classes are told by name, because a test runner may have its own `Object` and `Date`. */
const classNameOf = (value: object): string =>
  (Object.getPrototypeOf(value) as object | null)?.constructor?.name ?? "Object";

const typedArray = Object.getPrototypeOf(Uint8Array.prototype) as Uint8Array;

/** Maps and sets are still empty. Null if `value` cannot be copied. */
function shallowCopyOf(value: object): object | null {
  const name = classNameOf(value);
  if (Array.isArray(value)) return value.slice();
  if (name === "Object") {
    const prototype = Object.getPrototypeOf(value) as object | null;
    return Object.setPrototypeOf({ ...value }, prototype) as object;
  }
  if (name === "Map") return new Map();
  if (name === "Set") return new Set();
  if (["Date", "RegExp", "ArrayBuffer", "DataView"].includes(name)) return structuredClone(value);
  // The `slice` of a `Buffer` does not copy.
  return ArrayBuffer.isView(value) ? typedArray.slice.call(value) : null;
}

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);
