/** The error with which a method rejects a call, and the parts of it that reach callers in other processes. */

import { parseJson, stringifyJson } from "../wire/users-json.ts";
import { bytesOf } from "../values/bytes.ts";
import type { RefusalJson } from "../values/error.ts";
import { problemOf, storedJson } from "../values/stored-json.ts";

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

/** The fields that `instanceof Refusal` makes known to the compiler. */
export interface RefusalFields {
  /** Text, unless a subclass in this process has a field of its own with this name. */
  readonly code?: unknown;
  /** The JSON form of the given data, so that every caller sees the same value. */
  readonly data?: unknown;
}

/**
 * The type of a `Value` that is an `Instance`. It stays `Instance` if the value is declared as a refusal, so that the compiler
 * removes it from a union, and if a subclass has a private field with one of the names. A value that has got the fields from an
 * earlier `instanceof` cannot have private ones too, so it gets the public members of such a subclass.
 */
type Caught<Instance, Value> = [unknown extends Value ? never : Extract<Value, Refusal>] extends [
  never,
]
  ? [Instance & RefusalFields] extends [never]
    ? Instance
    : Instance & RefusalFields
  : [Value & Instance] extends [never]
    ? Pick<Instance, keyof Instance>
    : Instance;

/** Marks the refusals of all copies of this class, as with `KvError`. */
const brand = Symbol.for("kv.Refusal");
/** Holds the code and data that the constructor got. Fields that a subclass sets may be private, so they are not sent. */
const sent = Symbol.for("kv.Refusal.sent");

/**
 * Thrown by a method: nothing is changed, and the caller gets the message, the code and the data.
 *
 * The class declares neither `code` nor `data`, because subclasses of released programs have members with these names, of any type.
 */
export class Refusal extends Error {
  override readonly name = "Refusal";

  /** Throws a `TypeError` if the code or the data cannot be sent. */
  constructor(message?: string, options?: RefusalOptions | ErrorOptions) {
    super(message, options);
    const { code, data }: RefusalOptions = options ?? {};
    if (code === undefined && data === undefined) return;
    if (code !== undefined) checkCode(code);
    checkData(data);
    const json = stringifyJson({ code, data });
    Object.defineProperty(this, sent, { value: json });
    const fields = Object.entries(parseJson(json) as RefusalJson);
    // A subclass may have an accessor or a method with the name.
    Object.assign(this, Object.fromEntries(fields.filter(([name]) => !(name in this))));
  }

  static override [Symbol.hasInstance]<Instance extends object, Value>(
    this: { readonly prototype: Instance },
    value: Value | object,
  ): value is Caught<Instance, Value> {
    if (!Object.is(this, Refusal)) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === "object" && value !== null && brand in value;
  }
}

Object.defineProperty(Refusal.prototype, brand, { value: true });

/** Undefined if the refusal has neither a code nor data. */
export function refusalJson(refusal: Refusal): RefusalJson | undefined {
  const json = (refusal as { readonly [sent]?: string })[sent];
  return json === undefined ? undefined : (parseJson(json) as RefusalJson);
}

function checkCode(code: unknown): void {
  if (typeof code === "string" && code !== "" && code.length <= codeCharactersMax) return;
  const advice = `use text of 1 to ${codeCharactersMax} characters, such as "taken"`;
  throw new TypeError(`the code of a refusal is invalid; ${advice}`);
}

function checkData(data: unknown): void {
  const json = storedJson(
    data,
    (cause) => new TypeError(`the data of a refusal has ${problemOf(cause)}`, { cause }),
  );
  const bytes = bytesOf(json ?? "").length;
  if (bytes > dataBytesMax)
    throw new TypeError(`the data of a refusal has ${bytes} bytes; the maximum is ${dataBytesMax}`);
}
