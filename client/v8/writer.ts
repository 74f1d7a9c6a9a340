/**
 * Writes values in the format of V8's structured clone, in which Deno KV stores them. Node.js and Deno have it built in.
 * Bun's `node:v8` has another format, and browsers have none.
 *
 * A value is a tag and its content. Objects are numbered in the order in which they begin, so that a later place can
 * refer to an earlier object. `reader.ts` reads the format.
 */

import type { UnsharedBytes } from "../values/bytes.ts";
import { bytesInView, innerTypeOf, viewNameOf } from "./inner-type.ts";
import { errorsByTag, regExpFlags, v8Version, versionTag, viewsByTag } from "./types.ts";

/** Throws a `TypeError` if the value contains a function, a symbol, or an object that has no written form. */
export function encodeV8(value: unknown): UnsharedBytes {
  const writer = new V8Writer();
  writer.write(value);
  return writer.done();
}

const [int32Min, int32Max] = [-(2 ** 31), 2 ** 31 - 1];
const indexMax = 2 ** 32 - 2;

class V8Writer {
  #bytes = new Uint8Array(256);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;
  /** The number of each object. */
  readonly #ids = new Map<object, number>();

  constructor() {
    this.#byte(versionTag);
    this.#byte(v8Version);
  }

  done(): UnsharedBytes {
    return this.#bytes.slice(0, this.#length);
  }

  write(value: unknown): void {
    switch (typeof value) {
      case "undefined":
        return this.#tag("_");
      case "boolean":
        return this.#tag(value ? "T" : "F");
      case "number":
        return this.#number(value);
      case "bigint":
        this.#tag("Z");
        return this.#bigint(value);
      case "string":
        return this.#text(value);
      case "object":
        return value === null ? this.#tag("0") : this.#object(value);
      default:
        throw new TypeError(`a ${typeof value} cannot be stored; store plain data`);
    }
  }

  // ------------------------------------------------------------------ objects

  #object(value: object): void {
    const known = this.#ids.get(value);
    if (known !== undefined) {
      this.#tag("^");
      return this.#varint(known);
    }
    if (ArrayBuffer.isView(value)) return this.#bufferView(value);
    this.#ids.set(value, this.#ids.size);
    if (Array.isArray(value)) return this.#array(value);
    this.#content(value);
  }

  /** Calls the methods of the built-in classes, because a subclass may replace them. */
  #content(value: object): void {
    switch (innerTypeOf(value)) {
      case "Object":
        return this.#plain(value);
      case "ArrayBuffer":
        return this.#buffer(value as ArrayBuffer);
      case "Date":
        this.#tag("D");
        return this.#double(Date.prototype.getTime.call(value));
      case "Map":
        return this.#entries(";", ":", [...Map.prototype.entries.call(value)].flat(1));
      case "Set":
        return this.#entries("'", ",", [...Set.prototype.values.call(value)]);
      case "RegExp":
        return this.#regExp(value as RegExp);
      case "Error":
        return this.#error(value as Error);
      case "Boolean":
        return this.#tag(Boolean.prototype.valueOf.call(value) ? "y" : "x");
      case "Number":
        this.#tag("n");
        return this.#double(Number.prototype.valueOf.call(value));
      case "BigInt":
        this.#tag("z");
        return this.#bigint(BigInt.prototype.valueOf.call(value));
      case "String":
        this.#tag("s");
        return this.#text(String.prototype.valueOf.call(value));
    }
  }

  #plain(value: object): void {
    this.#tag("o");
    const count = this.#properties(value, Object.keys(value));
    this.#tag("{");
    this.#varint(count);
  }

  #properties(value: object, keys: readonly string[]): number {
    for (const key of keys) {
      const index = Number(key);
      const isIndex = Number.isInteger(index) && index <= indexMax && String(index) === key;
      if (isIndex && index >= 0) this.#number(index);
      else this.#text(key);
      this.write((value as Readonly<Record<string, unknown>>)[key]);
    }
    return keys.length;
  }

  #array(value: readonly unknown[]): void {
    const keys = Object.keys(value);
    const { length } = value;
    // The keys of the elements come first. If there is one for each element, the array has no holes.
    const isDense = length === 0 || keys[length - 1] === String(length - 1);
    this.#tag(isDense ? "A" : "a");
    this.#varint(length);
    if (isDense) for (const element of value) this.write(element);
    const count = this.#properties(value, isDense ? keys.slice(length) : keys);
    this.#tag(isDense ? "$" : "@");
    this.#varint(count);
    this.#varint(length);
  }

  #entries(begin: string, end: string, items: readonly unknown[]): void {
    this.#tag(begin);
    for (const item of items) this.write(item);
    this.#tag(end);
    this.#varint(items.length);
  }

  #buffer(value: ArrayBuffer): void {
    this.#tag(value.resizable ? "~" : "B");
    this.#varint(value.byteLength);
    if (value.resizable) this.#varint(value.maxByteLength);
    this.#raw(new Uint8Array(value));
  }

  /**
   * A view follows its buffer. The rest of a buffer may hold other data of the program: small `Buffer`s of Node.js share
   * one. So a view gets a buffer of its own, unless all bytes of its buffer are part of the value anyway.
   */
  #bufferView(value: ArrayBufferView): void {
    const name = viewNameOf(value);
    const tag = Object.keys(viewsByTag).find((each) => viewsByTag[each] === name);
    if (tag === undefined) throw new TypeError(`a ${name} cannot be stored; store a Uint8Array`);
    const { buffer, byteOffset, byteLength } = value;
    const isFixed = (buffer as Partial<ArrayBuffer>).resizable === false;
    const keepsBuffer = isFixed && (byteLength === buffer.byteLength || this.#ids.has(buffer));
    this.#object(keepsBuffer ? buffer : bytesInView(value).buffer);
    this.#ids.set(value, this.#ids.size);
    this.#tag("V");
    this.#tag(tag);
    this.#varint(keepsBuffer ? byteOffset : 0);
    this.#varint(byteLength);
    this.#varint(0);
  }

  #regExp({ source, flags }: RegExp): void {
    this.#tag("R");
    this.#text(source);
    this.#varint([...flags].reduce((bits, flag) => bits | (regExpFlags[flag] ?? 0), 0));
  }

  #error(error: Error): void {
    this.#tag("r");
    const found = Object.entries(errorsByTag).find(([, Class]) => error.name === Class.name);
    if (found !== undefined) this.#tag(found[0]);
    // The message of a `DOMException` is not a property of its own.
    const { message } = error as { readonly message: unknown };
    if (Object.hasOwn(error, "message") || message !== "") {
      this.#tag("m");
      this.#text(String(message));
    }
    if (typeof error.stack === "string") {
      this.#tag("s");
      this.#text(error.stack);
    }
    if (Object.hasOwn(error, "cause")) {
      this.#tag("c");
      this.write(error.cause);
    }
    this.#tag(".");
  }

  // ------------------------------------------------------------------ texts and numbers

  #text(value: string): void {
    if (/^[\0-\xff]*$/.test(value)) {
      this.#tag('"');
      this.#varint(value.length);
      this.#reserve(value.length);
      for (let at = 0; at < value.length; at++) this.#bytes[this.#length++] = value.charCodeAt(at);
      return;
    }
    const bytes = 2 * value.length;
    // The units begin at an even place.
    if ((this.#length + 1 + varintBytes(bytes)) % 2 === 1) this.#byte(0);
    this.#tag("c");
    this.#varint(bytes);
    this.#reserve(bytes);
    for (let at = 0; at < value.length; at++) {
      this.#view.setUint16(this.#length, value.charCodeAt(at), true);
      this.#length += 2;
    }
  }

  #number(value: number): void {
    const isInt32 = Number.isInteger(value) && value >= int32Min && value <= int32Max;
    if (isInt32 && !Object.is(value, -0)) {
      this.#tag("I");
      // The sign is the lowest bit, so that numbers near 0 are short.
      return this.#varint(((value << 1) ^ (value >> 31)) >>> 0);
    }
    this.#tag("N");
    this.#double(value);
  }

  #bigint(value: bigint): void {
    const digits: bigint[] = [];
    for (let rest = value < 0n ? -value : value; rest > 0n; rest >>= 64n) {
      digits.push(BigInt.asUintN(64, rest));
    }
    this.#varint(digits.length * 8 * 2 + (value < 0n ? 1 : 0));
    this.#reserve(digits.length * 8);
    for (const digit of digits) {
      this.#view.setBigUint64(this.#length, digit, true);
      this.#length += 8;
    }
  }

  #double(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#length, value, true);
    this.#length += 8;
  }

  #varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#byte((rest % 0x80) | 0x80);
    this.#byte(rest);
  }

  #tag(tag: string): void {
    this.#byte(tag.charCodeAt(0));
  }

  #byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  #raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #reserve(count: number): void {
    if (this.#length + count <= this.#bytes.length) return;
    const larger = new Uint8Array(2 * (this.#length + count));
    larger.set(this.#bytes);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

function varintBytes(value: number): number {
  let count = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) count++;
  return count;
}
