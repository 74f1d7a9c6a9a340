/** The error with which a method rejects a call, and the parts of it that reach callers in other processes. */

import { bytesOf } from "../values/bytes.ts";
import type { RefusalJson } from "../values/error.ts";
import { storedJson, type NoJson } from "./stored-json.ts";

const codeCharactersMax = 64;
const dataBytesMax = 8_192;

export interface RefusalOptions {
  /** A name by which programs tell refusals apart, such as `taken`. 1 to 64 characters. */
  readonly code?: string | undefined;
  /** Details for the caller. At most 8 KiB of JSON. */
  readonly data?: unknown;
  /** Stays in this process. */
  readonly cause?: unknown;
}

/** Marks the refusals of all copies of this class, as with `KvError`. */
const mark = Symbol.for("kv.Refusal");
/** Holds the code and data that the constructor got. Fields that a subclass sets may be private, so they are not sent. */
const sent = Symbol.for("kv.Refusal.sent");

/** Thrown by a method: nothing is changed, and the caller gets the message, the code and the data. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  declare readonly code?: string | undefined;
  /** The JSON form of the given data, so that every caller sees the same value. */
  declare readonly data?: unknown;

  /** Throws a `TypeError` if the code or the data cannot be sent. */
  constructor(message?: string, options?: RefusalOptions) {
    super(message, options);
    const { code, data } = options ?? {};
    if (code === undefined && data === undefined) return;
    const json = JSON.stringify({ code: checkedCode(code), data: checkedData(data) });
    Object.assign(this, JSON.parse(json));
    Object.defineProperty(this, sent, { value: json });
  }

  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== Refusal) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === "object" && value !== null && mark in value;
  }
}

Object.defineProperty(Refusal.prototype, mark, { value: true });

/** Undefined if the refusal has neither a code nor data. */
export function refusalJson(refusal: Refusal): RefusalJson | undefined {
  const json = (refusal as { readonly [sent]?: string })[sent];
  return json === undefined ? undefined : (JSON.parse(json) as RefusalJson);
}

function checkedCode(code: unknown): string | undefined {
  if (code === undefined) return undefined;
  if (typeof code === "string" && code !== "" && code.length <= codeCharactersMax) return code;
  const form = `use text of 1 to ${codeCharactersMax} characters, such as "taken"`;
  throw new TypeError(`the code of a refusal is invalid; ${form}`);
}

function checkedData(data: unknown): unknown {
  let bytes: number;
  try {
    bytes = bytesOf(storedJson(data) ?? "").length;
  } catch (cause) {
    const what = (cause as NoJson).message;
    throw new TypeError(`the data of a refusal contains ${what}, which JSON cannot hold`, {
      cause,
    });
  }
  if (bytes <= dataBytesMax) return data;
  throw new TypeError(`the data of a refusal has ${bytes} bytes; the maximum is ${dataBytesMax}`);
}
