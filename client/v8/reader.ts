/** Reads values that V8 has written (`writer.ts`), also those of Node.js with its own form of views on a buffer. */

import { strictTextOf, type UnsharedBytes } from "../values/bytes.ts";
import {
  errorsByTag,
  hostViewTags,
  regExpFlags,
  v8VersionMax,
  versionTag,
  viewsByTag,
} from "./types.ts";

/** Throws a `TypeError` if the bytes are not such a value. */
export function decodeV8(bytes: Uint8Array): unknown {
  const reader = new V8Reader(bytes);
  return reader.readAll();
}

/** The oldest version that differs from the current one in nothing that is read here. */
const versionMin = 13;
const flagsVersion = 14;
const wrong = (what: string): TypeError => new TypeError(`this is not a value of V8: ${what}`);

const fail = (what: string): never => {
  throw wrong(what);
};

/** Some JavaScript engines do not accept many more arguments in one call. */
const unitsAtOnce = 8_192;
const viewTag = "V".charCodeAt(0);

/** The flag of a view whose length follows that of a resizable buffer. */
const followsBufferFlag = 1;
const hostObject = "it has an object that only its runtime can read, such as a Blob of Deno";

interface ViewClass {
  new (buffer: ArrayBuffer, byteOffset?: number, length?: number): ArrayBufferView;
  /** Missing for `DataView`, whose length is in bytes. */
  readonly BYTES_PER_ELEMENT?: number;
}

function viewClassOf(tag: string): ViewClass {
  const name = viewsByTag[tag] ?? fail("a kind of view is unknown");
  const View = Reflect.get(globalThis, name) as ViewClass | undefined;
  if (View !== undefined) return View;
  throw new TypeError(`the value has a ${name}, which this runtime lacks; use a newer runtime`);
}

/** Stands for the end of a list, and for a hole in an array. */
const end = Symbol("end");
const hole = Symbol("hole");

class V8Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;
  #version = v8VersionMax;
  /** Objects by their numbers. */
  readonly #objects: object[] = [];

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  readAll(): unknown {
    if (this.#byte() !== versionTag) throw wrong("it has no version");
    this.#version = this.#varint();
    if (this.#version < versionMin || this.#version > v8VersionMax) {
      throw wrong(
        `its version is ${this.#version}; versions ${versionMin} to ${v8VersionMax} are known`,
      );
    }
    const value = this.#read();
    if (this.#at < this.#bytes.length) throw wrong("something follows it");
    return value;
  }

  /** Reads a value. */
  #read(): unknown {
    const value = this.#next("");
    if (typeof value === "symbol") throw wrong("an element is missing");
    return value;
  }

  /** Reads a value, or the tag `last`, which ends a list. */
  #next(last: string): unknown {
    const tag = this.#tag();
    if (tag === last) return end;
    const value = this.#valueOf(tag);
    const isView = value instanceof ArrayBuffer && this.#bytes[this.#at] === viewTag;
    if (!isView) return value;
    this.#at++;
    return this.#bufferView(value);
  }

  #valueOf(tag: string): unknown {
    switch (tag) {
      case "_":
        return undefined;
      case "0":
        return null;
      case "T":
      case "F":
        return tag === "T";
      case "-":
        return hole;
      case "I": {
        const bits = this.#varint();
        return (bits >>> 1) ^ -(bits & 1);
      }
      case "U":
        return this.#varint();
      case "N":
        return this.#double();
      case "Z":
        return this.#bigint();
      case '"':
      case "c":
      case "S":
        return this.#text(tag);
      case "^":
        return this.#objects[this.#varint()] ?? fail("a reference leads nowhere");
      default:
        return this.#object(tag);
    }
  }

  // ------------------------------------------------------------------ objects

  #object(tag: string): unknown {
    switch (tag) {
      case "o": {
        const value = this.#known({});
        this.#properties(value, "{");
        return value;
      }
      case "A":
      case "a":
        return this.#array(tag);
      case "D":
        return this.#known(new Date(this.#double()));
      case "y":
      case "x":
        return this.#known(Object(tag === "y") as object);
      case "n":
        return this.#known(Object(this.#double()) as object);
      case "z":
        return this.#known(Object(this.#bigint()) as object);
      case "s":
        return this.#known(Object(this.#text(this.#tag())) as object);
      case "R":
        return this.#regExp();
      case ";":
        return this.#map();
      case "'":
        return this.#set();
      case "B":
        return this.#known(this.#raw(this.#varint()).buffer);
      case "~":
        return this.#resizableBuffer();
      case "\\":
        return this.#hostView();
      case "r":
        return this.#error();
      default:
        return fail(`the tag ${JSON.stringify(tag)} is unknown`);
    }
  }

  #known<T extends object>(value: T): T {
    this.#objects.push(value);
    return value;
  }

  #properties(value: object, last: string): void {
    let count = 0;
    for (let key = this.#next(last); key !== end; key = this.#next(last)) {
      if (typeof key !== "string" && typeof key !== "number") throw wrong("a key is no text");
      // An assignment to `__proto__` would change the prototype.
      const property = {
        value: this.#read(),
        writable: true,
        enumerable: true,
        configurable: true,
      };
      Object.defineProperty(value, key, property);
      count++;
    }
    if (this.#varint() !== count) throw wrong("the number of properties differs");
  }

  #array(tag: "A" | "a"): unknown[] {
    const length = this.#varint();
    const value: unknown[] = this.#known([]);
    const dense = tag === "A" ? length : 0;
    for (let at = 0; at < dense; at++) {
      const element = this.#next("");
      if (element !== hole) value[at] = element;
    }
    value.length = length;
    this.#properties(value, tag === "A" ? "$" : "@");
    if (this.#varint() !== length) throw wrong("the length of an array differs");
    return value;
  }

  #map(): Map<unknown, unknown> {
    const value = this.#known(new Map<unknown, unknown>());
    let count = 0;
    for (let key = this.#next(":"); key !== end; key = this.#next(":"), count += 2) {
      value.set(key, this.#read());
    }
    if (this.#varint() !== count) throw wrong("the size of a map differs");
    return value;
  }

  #set(): Set<unknown> {
    const value = this.#known(new Set<unknown>());
    let count = 0;
    for (let item = this.#next(","); item !== end; item = this.#next(","), count++) value.add(item);
    if (this.#varint() !== count) throw wrong("the size of a set differs");
    return value;
  }

  #regExp(): RegExp {
    const source = this.#text(this.#tag());
    const bits = this.#varint();
    const flags = Object.keys(regExpFlags).filter(
      (flag) => (bits & (regExpFlags[flag] ?? 0)) !== 0,
    );
    return this.#known(new RegExp(source, flags.join("")));
  }

  #resizableBuffer(): ArrayBuffer {
    const [byteLength, maxByteLength] = [this.#varint(), this.#varint()];
    if (byteLength > maxByteLength) throw wrong("a buffer is longer than its maximum");
    const bytes = this.#raw(byteLength);
    const buffer = new ArrayBuffer(byteLength, { maxByteLength });
    new Uint8Array(buffer).set(bytes);
    return this.#known(buffer);
  }

  #bufferView(buffer: ArrayBuffer): object {
    const View = viewClassOf(this.#tag());
    const [byteOffset, byteLength] = [this.#varint(), this.#varint()];
    const flags = this.#version >= flagsVersion ? this.#varint() : 0;
    const { BYTES_PER_ELEMENT: bytesEach = 1 } = View;
    if (byteLength % bytesEach !== 0 || byteOffset % bytesEach !== 0) throw wrong("a view is odd");
    if (byteOffset + byteLength > buffer.byteLength) throw wrong("a view is too long");
    const followsBuffer = buffer.resizable && (flags & followsBufferFlag) !== 0;
    if (followsBuffer && buffer.byteLength % bytesEach === 0) {
      return this.#known(new View(buffer, byteOffset));
    }
    return this.#known(new View(buffer, byteOffset, byteLength / bytesEach));
  }

  #hostView(): object {
    const View = viewClassOf(hostViewTags[this.#varint()] ?? fail(hostObject));
    const { buffer } = this.#raw(this.#varint());
    const { BYTES_PER_ELEMENT: bytesEach = 1 } = View;
    if (buffer.byteLength % bytesEach !== 0) throw wrong("a view is odd");
    return this.#known(new View(buffer));
  }

  #error(): Error {
    const error = this.#known(new Error());
    // The stack of this place says nothing about the error that was written.
    hide(error, "stack", undefined);
    for (let tag = this.#tag(); tag !== "."; tag = this.#tag()) {
      if (tag === "m") hide(error, "message", this.#text(this.#tag()));
      else if (tag === "s") hide(error, "stack", this.#text(this.#tag()));
      else if (tag === "c") hide(error, "cause", this.#read());
      else if (Object.hasOwn(errorsByTag, tag)) {
        const { prototype } = errorsByTag[tag as keyof typeof errorsByTag];
        Object.setPrototypeOf(error, prototype);
      } else throw wrong("a part of an error is unknown");
    }
    return error;
  }

  // ------------------------------------------------------------------ texts and numbers

  #text(tag: string): string {
    const bytes = this.#raw(this.#varint());
    if (tag === "S") return strictTextOf(bytes);
    if (tag !== '"' && tag !== "c") throw wrong("a text is missing");
    const isWide = tag === "c";
    if (isWide && bytes.length % 2 === 1) throw wrong("half of a character is missing");
    const units = isWide ? new Uint16Array(bytes.buffer) : bytes;
    let text = "";
    for (let at = 0; at < units.length; at += unitsAtOnce) {
      text += String.fromCharCode(...units.subarray(at, at + unitsAtOnce));
    }
    return text;
  }

  #bigint(): bigint {
    const bits = this.#varint();
    const digits = this.#raw(Math.floor(bits / 2));
    let value = 0n;
    for (const digit of digits.toReversed()) value = (value << 8n) | BigInt(digit);
    return bits % 2 === 1 ? -value : value;
  }

  #double(): number {
    this.#need(8);
    this.#at += 8;
    return this.#view.getFloat64(this.#at - 8, true);
  }

  /** Seven bits in each byte, the lowest first. */
  #varint(): number {
    let value = 0;
    for (let factor = 1; factor <= 2 ** 28; factor *= 0x80) {
      const byte = this.#byte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value % 2 ** 32;
    }
    throw wrong("a number is too long");
  }

  #tag(): string {
    let byte = this.#byte();
    while (byte === 0) byte = this.#byte();
    return String.fromCharCode(byte);
  }

  #byte(): number {
    this.#need(1);
    return this.#bytes[this.#at++] ?? 0;
  }

  /** Returns a copy, whose buffer has nothing else. */
  #raw(count: number): UnsharedBytes {
    this.#need(count);
    this.#at += count;
    return new Uint8Array(this.#bytes.subarray(this.#at - count, this.#at));
  }

  #need(count: number): void {
    if (this.#at + count > this.#bytes.length) throw wrong("it ends too early");
  }
}

function hide(error: Error, key: string, value: unknown): void {
  Object.defineProperty(error, key, { value, writable: true, configurable: true });
}
