/** The last error of a step, as its record carries it. The first run gets the same copy as each later run. */

import { attempt } from "../values/attempt.ts";
import { KvError } from "../values/error.ts";
import { hasTag, isError } from "../wire/realms.ts";
import { parseJson } from "../wire/users-json.ts";

export type ErrorClass = abstract new (...parts: never[]) => unknown;

/** A step has thrown an error of a class that the worker cannot know. List the class in `expect` to get it instead. */
export class StepFailed extends Error {
  override readonly name = "StepFailed";
  /** The name of the step. */
  readonly step: string;
  /** A copy of the error, with its name, message, stack, cause and JSON fields. */
  declare readonly cause: Error;

  constructor(step: string, cause: Error) {
    super(cause.message, { cause });
    this.step = step;
  }
}

/** A bundler may rename a class, so the records have these names. */
const knownClasses: Readonly<Record<string, ErrorClass>> = {
  ...{ Error, TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError },
  ...{ AggregateError, KvError, StepFailed },
};

const [textUnitsMax, fieldUnitsMax, fieldsMax, innerMax, depthMax] = [2_048, 1_024, 16, 4, 2];

/** `fields` is missing if the thrown value is no error. */
interface StoredError {
  readonly value?: unknown;
  /** The name of a known class, or of a class in `expect`. */
  readonly class?: string | undefined;
  /** The position of the class in `expect`. It counts if no class there has the name. */
  readonly expected?: number | undefined;
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly cause?: StoredError | undefined;
  readonly errors?: readonly StoredError[] | undefined;
}

/** Undefined if the value is large, or no JSON. */
function smallCopyOf(value: unknown): unknown {
  if (typeof value === "string") return value.slice(0, textUnitsMax);
  const text = attempt(() => JSON.stringify(value) as string | undefined)?.value;
  return text !== undefined && text.length <= fieldUnitsMax ? parseJson(text) : undefined;
}

const isDomException = (thrown: unknown): boolean => hasTag(thrown, "[object DOMException]");

function knownClassOf(error: Error): string | undefined {
  if (KvError.is(error)) return "KvError";
  if (isDomException(error)) return "DOMException";
  // An error of another realm has another prototype.
  const isOwn = ([name, known]: [string, ErrorClass]): boolean =>
    error.constructor === known || (!(error instanceof Error) && error["name"] === name);
  return Object.entries(knownClasses).find(isOwn)?.[0];
}

function stored(thrown: unknown, expect: readonly ErrorClass[], depth: number): StoredError {
  const at = expect.findIndex((each) => thrown instanceof each);
  if (at < 0 && !isError(thrown) && !isDomException(thrown)) return { value: smallCopyOf(thrown) };
  const error = thrown as Error & { readonly errors?: unknown };
  const names = [...Object.keys(error).slice(0, fieldsMax), "name", "message", "stack"];
  const inner = (each: unknown): StoredError => stored(each, expect, depth + 1);
  const errors = error instanceof AggregateError ? (error.errors as unknown[]) : undefined;
  return {
    class: expect[at]?.name ?? knownClassOf(error),
    expected: at < 0 ? undefined : at,
    fields: Object.fromEntries(names.map((name) => [name, smallCopyOf(Reflect.get(error, name))])),
    cause: depth < depthMax && error.cause !== undefined ? inner(error.cause) : undefined,
    errors: depth === 0 ? errors?.slice(0, innerMax).map(inner) : undefined,
  };
}

/** Never throws, although a program may throw any value, such as one whose getters throw. */
export const jsonOfError = (thrown: unknown, expect: readonly ErrorClass[]): string =>
  attempt(() => JSON.stringify(stored(thrown, expect, 0)))?.value ??
  JSON.stringify({ fields: { message: "an error without a text" } });

function classOf(error: StoredError, expect: readonly ErrorClass[]): ErrorClass | undefined {
  const { class: name = "", expected } = error;
  if (expected === undefined) return knownClasses[name];
  const named = expect.filter((each) => each.name === name);
  return named.length === 1 ? named[0] : expect[expected];
}

function restored(error: StoredError, expect: readonly ErrorClass[]): unknown {
  const { fields, cause, errors } = error;
  if (fields === undefined) return error.value;
  const copy: unknown =
    error.class === "DOMException"
      ? new DOMException(String(fields["message"]), String(fields["name"]))
      : Object.setPrototypeOf(new Error(), (classOf(error, expect) ?? Error).prototype as object);
  const inner = {
    ...(cause && { cause: restored(cause, expect) }),
    ...(errors && { errors: errors.map((each) => restored(each, expect)) }),
  };
  for (const [name, value] of Object.entries({ ...fields, ...inner })) {
    const enumerable = !/^(?:name|message|stack|cause|errors)$/.test(name);
    Object.defineProperty(copy, name, { value, enumerable, writable: true, configurable: true });
  }
  return copy;
}

/** The value with which the step rejects. */
export function errorOfJson(json: string, step: string, expect: readonly ErrorClass[]): unknown {
  const error = parseJson(json) as StoredError;
  const copy = restored(error, expect);
  const isKnown = error.class === "DOMException" || classOf(error, expect) !== undefined;
  return isKnown || error.fields === undefined ? copy : new StepFailed(step, copy as Error);
}
