/** The JSON of states, rows and results. Each function throws a `KvError` that says why a value cannot be read or stored. */

import { parseJson } from "../wire/users-json.ts";
import { KvError } from "../values/error.ts";
import { callError } from "./call-error.ts";
import { NoJson, storedJson, withArticle } from "../values/stored-json.ts";
import { bytesBeyond } from "./stored-size.ts";

/** The nodes refuse larger values. */
const valueBytesMax = 1_048_576;
const keysAdvice = "keys of objects are written only by their methods";

export function parsedValue(key: string, json: string): unknown {
  try {
    return parseJson(json);
  } catch (cause) {
    throw callError("undecodable", `the value of ${key} is not JSON; ${keysAdvice}`, cause);
  }
}

export function notAState(key: string, stored: unknown): KvError {
  const detail = `the value of ${key} is ${withArticle(typeOf(stored))}, not the state of an object`;
  return callError("undecodable", `${detail}; ${keysAdvice}`);
}

/** A missing argument or field becomes `NaN` or `undefined` in the data, or the method reads one of its fields. */
export const comesFromUndefined = (error: unknown): boolean =>
  error instanceof TypeError || (KvError.is(error, "internal") && error.cause instanceof NoJson);

/** Undefined if `value` is undefined. `what` names the value in an error. */
export function checkedJson(value: unknown, what: string): string | undefined {
  return storedJson(value, (lost) => {
    const detailAt = (place: string): string =>
      `${what} contains ${lost.message}${place}, which JSON cannot hold`;
    if (lost.path === "") return callError("internal", detailAt(""), lost);
    return callError("internal", detailAt(` at \`${lost.path}\``), new PrivatePath(detailAt("")));
  });
}

/** The cause of an error whose text has a path, which may repeat stored keys. Its own message is that text without the path. */
export class PrivatePath extends NoJson {}

/** The JSON of a state or a row. */
export function checkedValue(value: unknown, what: string): string {
  const json = checkedJson(value, what);
  if (json === undefined)
    throw callError("internal", `${what} is undefined`, new NoJson("undefined"));
  const bytes = bytesBeyond(json, valueBytesMax);
  if (bytes === null) return json;
  const advice = `the maximum is ${valueBytesMax}; put data that grows into rows`;
  throw callError("too_large", `${what} would have ${bytes} bytes; ${advice}`);
}

interface StateChange {
  /** The method, such as `cart.add`. */
  readonly label: string;
  readonly key: string;
  readonly initial: object;
  /** The JSON of the state that the method got. */
  readonly before: string;
}

/**
 * Each field keeps the type that it has in `initial`, unless it is null or undefined there. So a wrong argument of a
 * client that no compiler has checked cannot turn a number into text. If an older version of the service has stored
 * another type, the field may keep that one.
 */
export function checkedState(state: object, given: StateChange): string {
  const { label, key, initial, before } = given;
  const what = `the state of ${key}`;
  if (typeOf(state) !== "object") {
    throw callError("internal", `${label} would replace ${what} by ${withArticle(typeOf(state))}`);
  }
  for (const [field, first] of Object.entries(initial)) {
    const [from, to] = [typeOf(first), typeOf((state as Record<string, unknown>)[field])];
    if (from === "null" || from === "undefined" || from === to) continue;
    const stored = (parseJson(before) as Record<string, unknown>)[field];
    if (stored !== undefined && typeOf(stored) === to) continue;
    const change = `change \`${field}\` from ${withArticle(from)} to ${withArticle(to)}`;
    throw callError("bad_request", `${label} would ${change}; check the arguments`);
  }
  return checkedValue(state, what);
}

/** A remembered result is a value of the store. `label` names the method. */
export function checkRememberedResult(label: string, json: string): void {
  const bytes = bytesBeyond(json, valueBytesMax);
  if (bytes === null) return;
  const advice = `the maximum for a call with an idempotency key is ${valueBytesMax}`;
  throw callError("too_large", `the result of ${label} has ${bytes} bytes; ${advice}`);
}

const typeOf = (value: unknown): string =>
  value === null ? "null" : Array.isArray(value) ? "array" : typeof value;
