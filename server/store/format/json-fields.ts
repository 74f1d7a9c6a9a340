/**
 * Reads the fields of a JSON object from a request. A mistake ends the reading, and the failure names the path
 * to the wrong field, such as `then[2].ttl`:
 *
 *     const read = reading(() => {
 *       const fields = new Fields(json, "");
 *       const ttlMs = fields.duration("ttl");
 *       fields.end();                            // rejects unknown fields
 *       return { ttlMs };
 *     });
 *     if (!read.ok) return problemAnswer(read);
 */

import { durationForm, durationOfJson } from "./duration.ts";
import { Buffer } from "node:buffer";
import { type Failure, type Result, badRequest, invalidValue, shownName } from "../failure.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "../../state/commands/row.ts";
import { isKey } from "../../state/commands/msgpack.ts";
import { textIfUtf8 } from "./json-row.ts";
import { isInteger, parseInteger } from "../../state/commands/integer.ts";

/** Thrown by `Fields` and caught by `reading`. */
class WrongField extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

/** Returns what `read` returns, or the first mistake that it finds. */
export function reading<T>(read: () => T): Result<{ readonly value: T }> {
  try {
    return { ok: true, value: read() };
  } catch (error) {
    if (error instanceof WrongField) return error.failure;
    throw error;
  }
}

/** Ends a `reading` with a mistake that another reader has found. */
export function endReading(failure: Failure): never {
  throw new WrongField(failure);
}

const contentTypeForm = /^[ -~]+$/;
/** It has no repeated group, because that would overflow the stack for a text of several megabytes. */
const base64 = /^[A-Za-z0-9+/]*={0,2}$/;
/** Drops a byte order mark, which some editors put before the JSON (RFC 8259 §8.1). */
const bodyDecoder = new TextDecoder("utf-8", { fatal: true });

/** Has no limits and accepts a repeated name, so the body of a request needs `parseRequestJson`. */
export function parseJson(
  body: Uint8Array,
  parse: (text: string) => unknown = JSON.parse,
): Result<{ readonly value: unknown }> {
  try {
    return { ok: true, value: parse(bodyDecoder.decode(body)) };
  } catch (error) {
    if (error instanceof RangeError) return badRequest("the body is nested too deeply", "body");
    const why = error instanceof SyntaxError ? error.message : "it is not UTF-8";
    return badRequest(`the body is not valid JSON: ${why}`, "body");
  }
}

/** Whether `given` is certainly a valid key. A UTF-16 code unit takes at most three bytes in UTF-8, so most keys need no exact count. */
export const isShortKey = (given: unknown): given is string =>
  typeof given === "string" &&
  3 * given.length <= keyBytesMax &&
  isKey(given) &&
  given.isWellFormed();

/** A name that is joined for each request takes several times as long to look up in an object. Only the source gives names. */
const base64Names = new Map<string, string>();

/** The name of the field that has the bytes of the field `name` in base64. */
function base64Name(name: string): string {
  const known = base64Names.get(name);
  if (known !== undefined) return known;
  const joined = `${name}Base64`;
  base64Names.set(name, joined);
  return joined;
}

interface CountBounds {
  readonly min?: number;
  readonly max: number;
  /** The value if the field is missing. Without it, the field is required. */
  readonly otherwise?: number;
}

export class Fields {
  readonly #object: Readonly<Record<string, unknown>>;
  readonly #path: string;
  /** Names that were asked for. `end` rejects all others. */
  readonly #known: string[] = [];

  /** `path` leads to `value` within the body. It is empty for the body itself. */
  constructor(value: unknown, path: string) {
    this.#path = path;
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw new WrongField(
        path === ""
          ? badRequest("the body is not a JSON object; send `{…}`", "body")
          : invalidValue(path, value, "a JSON object"),
      );
    }
    this.#object = value as Readonly<Record<string, unknown>>;
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#object, name);
  }

  /** Whether the field is there, as it is or with the suffix `Base64`. */
  hasInAnyForm(name: string): boolean {
    return this.has(name) || this.has(base64Name(name));
  }

  /** Returns undefined if the field is missing. */
  get(name: string): unknown {
    this.#known.push(name);
    return this.has(name) ? this.#object[name] : undefined;
  }

  /** Ends the reading. `detail` follows the name of the field. */
  fail(name: string, detail: string, code: Failure["code"] = "bad_request"): never {
    const field = this.path(name);
    throw new WrongField({ ok: false, code, detail: `\`${field}\` ${detail}`, field });
  }

  /** Ends the reading because the value is invalid or missing. `right` says which values are valid. */
  wrong(name: string, right: string): never {
    const value = this.get(name);
    if (value === undefined) return this.fail(name, `is missing; use ${right}`);
    throw new WrongField(invalidValue(this.path(name), value, right));
  }

  path(name: string): string {
    if (name === "") return this.#path;
    return this.#path === "" ? name : `${this.#path}.${name}`;
  }

  /** An optional array. */
  list(name: string, lengthMax: number): unknown[] {
    const value = this.get(name) ?? [];
    if (!Array.isArray(value)) return this.wrong(name, "a JSON array");
    if (value.length > lengthMax) {
      const detail = `has ${value.length} elements; use at most ${lengthMax}`;
      this.fail(name, detail, "too_large");
    }
    return value;
  }

  /** The fields of a required object within this one. */
  object(name: string): Fields {
    const value = this.get(name) ?? this.wrong(name, "a JSON object");
    return new Fields(value, this.path(name));
  }

  boolean(name: string, otherwise: boolean): boolean {
    const value = this.get(name) ?? otherwise;
    return typeof value === "boolean" ? value : this.wrong(name, "true or false");
  }

  /** A whole number from `min` to `max`. */
  count(name: string, { min = 0, max, otherwise }: CountBounds): number {
    const value = this.get(name) ?? otherwise;
    const isRight = Number.isSafeInteger(value) && (value as number) >= min;
    return isRight && (value as number) <= max
      ? (value as number)
      : this.wrong(name, `a whole number from ${min} to ${max}`);
  }

  /** An optional duration, in milliseconds. */
  duration(name: string): number | undefined {
    const value = this.get(name);
    if (value === undefined) return undefined;
    return durationOfJson(value) ?? this.wrong(name, durationForm);
  }

  /** An integer of 64 bits, as a JSON number or as decimal text. */
  integer(name: string, otherwise?: bigint): bigint {
    const value = this.get(name);
    if (value === undefined && otherwise !== undefined) return otherwise;
    const found =
      typeof value === "string"
        ? parseInteger(value)
        : Number.isSafeInteger(value)
          ? BigInt(value as number)
          : null;
    if (found !== null && isInteger(found)) return found;
    return this.wrong(name, "an integer of 64 bits, as a string if it is beyond 2^53");
  }

  text(name: string): string {
    const value = this.get(name);
    if (typeof value !== "string") return this.wrong(name, "a string");
    return value.isWellFormed() ? value : this.fail(name, "is not valid Unicode");
  }

  /** The bytes of a string, or those that the field with the suffix `Base64` encodes. */
  bytes(name: string): Uint8Array {
    const inBase64 = base64Name(name);
    if (!this.has(inBase64)) {
      if (!this.has(name)) this.fail(name, `is missing; give a string, or \`${inBase64}\``);
      return Buffer.from(this.text(name));
    }
    if (this.has(name)) this.fail(inBase64, `and \`${name}\` are both given; give one of them`);
    const text = this.text(inBase64);
    if (text.length % 4 === 0 && base64.test(text)) return Buffer.from(text, "base64");
    return this.fail(inBase64, "is not base64 with padding, such as `AAEC`");
  }

  /** An optional media type. Null if the field is missing. */
  contentType(name = "contentType"): string | null {
    if (!this.has(name)) return null;
    const type = this.text(name);
    if (contentTypeForm.test(type) && type.length <= contentTypeBytesMax) return type;
    return this.wrong(name, `1 to ${contentTypeBytesMax} printable ASCII characters`);
  }

  value(name = "value"): Uint8Array {
    const bytes = this.bytes(name);
    if (bytes.byteLength <= valueBytesMax) return bytes;
    return this.fail(name, `is longer than ${valueBytesMax} bytes`, "too_large");
  }

  /** A key. With `mayBeEmpty`, a prefix or a bound of a range. */
  key(name = "key", mayBeEmpty = false): string {
    const given = this.has(name) && !this.has(base64Name(name)) ? this.get(name) : null;
    if (isShortKey(given)) return given;
    const bytes = this.bytes(name);
    if (bytes.byteLength > keyBytesMax) {
      this.fail(name, `is longer than ${keyBytesMax} bytes`, "key_too_long");
    }
    if (bytes.byteLength === 0 && !mayBeEmpty) this.fail(name, "is empty; use at least one byte");
    if (bytes.includes(0)) this.fail(name, "contains a NUL byte, which keys cannot have");
    return textIfUtf8(bytes) ?? this.fail(name, "is not valid UTF-8; keys are text");
  }

  /** Rejects fields that were not asked for. */
  end(): void {
    for (const name in this.#object) {
      if (this.#known.includes(name)) continue;
      const names = [...new Set(this.#known)].join(", ");
      this.fail(shownName(name), `is not a known field here; the fields are ${names}`);
    }
  }
}
