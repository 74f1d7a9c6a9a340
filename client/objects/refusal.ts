/** The error with which a method rejects a call, and the parts of it that reach callers in other processes. */

import { warnOnce } from "../values/warning.ts";
import { bytesOf } from "../values/bytes.ts";
import type { RefusalJson } from "../values/error.ts";
import { storedJson, warnOfLoss, type NoJson, type OnLoss } from "../values/stored-json.ts";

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
const mark = Symbol.for("kv.Refusal");
/** Holds the code and data that the constructor got. Fields that a subclass sets may be private, so they are not sent. */
const sent = Symbol.for("kv.Refusal.sent");

/**
 * Thrown by a method: nothing is changed, and the caller gets the message, the code and the data.
 *
 * The class declares neither `code` nor `data`, because subclasses of released programs have members with these names, of any type.
 */
export class Refusal extends Error {
  override readonly name = "Refusal";

  /** A code or data that cannot be sent is left out with a warning, because released programs pass on options of their own. */
  constructor(message?: string, options?: RefusalOptions | ErrorOptions) {
    super(message, options);
    const { code, data }: RefusalOptions = options ?? {};
    if (code === undefined && data === undefined) return;
    const json = JSON.stringify({ code: sendableCode(code), data: sendableData(data) });
    if (json === "{}") return;
    Object.defineProperty(this, sent, { value: json });
    const fields = Object.entries(JSON.parse(json) as RefusalJson);
    // A subclass may have an accessor or a method with the name.
    Object.assign(this, Object.fromEntries(fields.filter(([name]) => !(name in this))));
  }

  static override [Symbol.hasInstance]<Instance extends object, Value>(
    this: { readonly prototype: Instance },
    value: Value | object,
  ): value is Caught<Instance, Value> {
    if (!Object.is(this, Refusal)) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === "object" && value !== null && mark in value;
  }
}

Object.defineProperty(Refusal.prototype, mark, { value: true });

/** Undefined if the refusal has neither a code nor data. */
export function refusalJson(refusal: Refusal): RefusalJson | undefined {
  const json = (refusal as { readonly [sent]?: string })[sent];
  return json === undefined ? undefined : (JSON.parse(json) as RefusalJson);
}

function sendableCode(code: unknown): unknown {
  if (code === undefined) return undefined;
  if (typeof code === "string" && code !== "" && code.length <= codeCharactersMax) return code;
  return leftOut("code", `use text of 1 to ${codeCharactersMax} characters, such as "taken"`);
}

function sendableData(data: unknown): unknown {
  try {
    if (bytesOf(storedJson(data, onLoss) ?? "").length <= dataBytesMax) return data;
    return leftOut("data", `use at most ${dataBytesMax} bytes of JSON`);
  } catch (error) {
    return leftOut("data", `it contains ${(error as NoJson).message}, which JSON cannot hold`);
  }
}

const warn = (text: string): void => console.warn(`kv: ${text}`);

const onLoss: OnLoss = (loss) => warnOfLoss(warn, "the data of a refusal", loss);

function leftOut(part: string, advice: string): undefined {
  warnOnce(warn, `the ${part} of a refusal is left out; ${advice}`);
}
