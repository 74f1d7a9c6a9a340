/** Values and entries of Deno KV. A value is stored as bytes, as an unsigned integer of 64 bits, or in the format of V8. */

import { bytesInView, viewNameOf } from "../v8/inner-type.ts";
import { decodeV8 } from "../v8/reader.ts";
import { encodeV8 } from "../v8/writer.ts";
import { partsOfDenoKey, type DenoKey } from "./key-parts.ts";
import { fieldsIn, hexOf } from "./message.ts";

/** The numbers of KV Connect. */
export const valueEncodings = { v8: 1, u64: 2, bytes: 3 } as const;

export interface StoredValue {
  readonly value: Uint8Array;
  /** One of `valueEncodings`. */
  readonly encoding: number;
}

export interface StoredEntry extends StoredValue {
  readonly key: Uint8Array;
  readonly versionstamp: string;
}

/** An entry as the program gets it. If the key is missing, the value and the versionstamp are null. */
export interface DenoEntry {
  readonly key: DenoKey;
  readonly value: unknown;
  readonly versionstamp: string | null;
}

/** Reads the message `KvEntry`. */
export function storedEntryIn(message: Uint8Array): StoredEntry {
  const none: Uint8Array = new Uint8Array();
  const entry = { key: none, value: none, encoding: 0, versionstamp: "" };
  for (const { number, value } of fieldsIn(message)) {
    if (typeof value === "number") {
      if (number === 3) entry.encoding = value;
    } else if (number === 1) entry.key = value;
    else if (number === 2) entry.value = value;
    else if (number === 4) entry.versionstamp = hexOf(value);
  }
  return entry;
}

export type U64Class = new (value: bigint) => { readonly value: bigint };

/** Throws a `TypeError` or a `RangeError`, as the constructor of `Deno.KvU64` does. */
export function storedU64(value: unknown): StoredValue {
  if (typeof value !== "bigint")
    throw new TypeError(`Value must be a bigint: it is a ${typeof value}`);
  if (value !== BigInt.asUintN(64, value)) {
    throw new RangeError(`Value must fit in a 64-bit unsigned integer: it is ${value}`);
  }
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, value, true);
  return { value: bytes, encoding: valueEncodings.u64 };
}

export class DenoValues {
  readonly #u64Classes: readonly [U64Class, ...U64Class[]];

  /** Objects of all `u64Classes` are stored as unsigned integers. Integers are read as objects of the first one, which a second one accepts too. */
  constructor(u64Classes: readonly [U64Class, ...U64Class[]]) {
    this.#u64Classes = u64Classes;
  }

  /** The result shares no memory with `value`. Throws a `TypeError` if the value cannot be stored. */
  storedOf(value: unknown): StoredValue {
    if (ArrayBuffer.isView(value) && viewNameOf(value) === "Uint8Array") {
      return { value: bytesInView(value), encoding: valueEncodings.bytes };
    }
    const isU64 = this.#u64Classes.some((U64) => value instanceof U64);
    if (isU64) return storedU64((value as InstanceType<U64Class>).value);
    return { value: encodeV8(value), encoding: valueEncodings.v8 };
  }

  /** `stored` is undefined if the key is missing. */
  entryOf(key: Uint8Array, stored: StoredEntry | undefined): DenoEntry {
    const value = stored === undefined ? null : this.#valueOf(stored);
    return { key: partsOfDenoKey(key), value, versionstamp: stored?.versionstamp ?? null };
  }

  #valueOf({ value, encoding }: StoredValue): unknown {
    if (encoding === valueEncodings.v8) return decodeV8(value);
    const bytes = bytesInView(value);
    if (encoding === valueEncodings.bytes) return bytes;
    if (encoding !== valueEncodings.u64) throw new TypeError(`the encoding ${encoding} is unknown`);
    const integer = new DataView(bytes.buffer).getBigUint64(0, true);
    const [First, Second] = this.#u64Classes;
    return Second === undefined ? new First(integer) : integerOfBoth(integer, First, Second);
  }
}

/** The integers that `integerOfBoth` has made. */
const ofBoth = new WeakSet<object>();
/** The classes whose `instanceof` accepts these integers. */
const accepting = new WeakSet<U64Class>();

/**
 * With `--unstable-kv`, a program has two classes for integers of 64 bits: `Deno.KvU64`, and `KvU64` of `@deno/kv`.
 * Released programs test an integer that they have read against either class.
 * Returns a `Deno.KvU64` that also has the methods of the library's class, and passes its `instanceof`. An object has only
 * one prototype, so this changes the library's class: it accepts these integers, and no other new values.
 */
function integerOfBoth(value: bigint, ofDeno: U64Class, ofLibrary: U64Class): object {
  acceptIntegers(ofLibrary);
  // The constructor of Deno freezes its object, so the methods go on a copy.
  const original = new ofDeno(value);
  const integer = Object.create(ofDeno.prototype, {
    ...Object.getOwnPropertyDescriptors(original),
  }) as object;
  for (const [name, member] of Object.entries(
    Object.getOwnPropertyDescriptors(ofLibrary.prototype),
  )) {
    if (!(name in integer)) Object.defineProperty(integer, name, member);
  }
  ofBoth.add(integer);
  return Object.freeze(integer);
}

function acceptIntegers(ofLibrary: U64Class): void {
  if (accepting.has(ofLibrary)) return;
  accepting.add(ofLibrary);
  const isInstance = ofLibrary[Symbol.hasInstance];
  Reflect.defineProperty(ofLibrary, Symbol.hasInstance, {
    configurable: true,
    value(this: U64Class, value: object): boolean {
      // A subclass inherits this method.
      return (this === ofLibrary && ofBoth.has(value)) || isInstance.call(this, value);
    },
  });
}
