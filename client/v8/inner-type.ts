/**
 * V8 writes an object by its inner type, not by its prototype. So a `Date` of another realm, such as one of `node:vm`, is
 * a date. A method of a built-in class shows the inner type, because it throws for every other object.
 */

import type { UnsharedBytes } from "../values/bytes.ts";

const methods = {
  Map: (value: object): unknown => Map.prototype.has.call(value, 0),
  Set: (value: object): unknown => Set.prototype.has.call(value, 0),
  Date: (value: object): unknown => Date.prototype.getTime.call(value),
  ArrayBuffer: (value: object): unknown => Reflect.get(ArrayBuffer.prototype, "byteLength", value),
  RegExp: (value: object): unknown => Reflect.get(RegExp.prototype, "source", value),
  Boolean: (value: object): unknown => Boolean.prototype.valueOf.call(value),
  Number: (value: object): unknown => Number.prototype.valueOf.call(value),
  BigInt: (value: object): unknown => BigInt.prototype.valueOf.call(value),
  String: (value: object): unknown => String.prototype.valueOf.call(value),
} as const;

type BuiltIn = keyof typeof methods;
export type InnerType = BuiltIn | "Error" | "Object";

const builtIns = Object.keys(methods) as readonly BuiltIn[];
const isBuiltIn = (name: string): name is BuiltIn => Object.hasOwn(methods, name);

/** The names of objects whose content is not in their properties, and that V8 cannot write. */
const unwritable =
  /^(?:Temporal|Intl|WebAssembly)\.| Iterator$|^(?:Iterator Helper|(?:Async)?(?:Generator|DisposableStack)|Promise|Weak(?:Map|Set|Ref)|FinalizationRegistry|SharedArrayBuffer|Symbol|Arguments|Blob|File|CryptoKey|Response|Request|(?:Readable|Writable|Transform)Stream)$/;

/** The type of an object that is neither an array nor a view on a buffer. Throws a `TypeError` if V8 cannot write it. */
export function innerTypeOf(value: object): InnerType {
  const name = Object.prototype.toString.call(value).slice(8, -1);
  if (name === "Error" || name === "DOMException") return "Error";
  if (isBuiltIn(name) && hasType(value, name)) return name;
  const isNamed = Symbol.toStringTag in value;
  // A subclass may have a name of its own.
  const found = isNamed ? builtIns.find((type) => hasType(value, type)) : undefined;
  if (found !== undefined) return found;
  if (isBuiltIn(name) || value instanceof Date || value instanceof RegExp) {
    throw new TypeError("a proxy of a built-in object cannot be stored; store the object itself");
  }
  if (unwritable.test(name)) throw unstorable(name);
  if (value instanceof Error && (isNamed || Object.keys(value).length === 0)) return "Error";
  // Deno stores a `URL` or `Headers` as `{}`, which loses its content.
  if (isNamed && Object.keys(value).length === 0) throw unstorable(name);
  return "Object";
}

function hasType(value: object, type: BuiltIn): boolean {
  try {
    methods[type](value);
    return true;
  } catch {
    return false;
  }
}

const unstorable = (name: string): TypeError =>
  new TypeError(`a ${name} cannot be stored; store plain data`);

/** The name of the built-in class of a view, such as `Uint8Array` for a `Buffer`. */
export const viewNameOf = (view: ArrayBufferView): string =>
  Reflect.get(Uint8Array.prototype, Symbol.toStringTag, view) ?? "DataView";

/** A copy of the bytes that a view shows. Throws a `TypeError` if its buffer is detached. */
export const bytesInView = (view: ArrayBufferView): UnsharedBytes =>
  new Uint8Array(view.buffer, view.byteOffset, view.byteLength).slice();
