/**
 * Finds options that a call would ignore, in programs that no compiler has checked. A misspelled `prefix` would select
 * all keys, and a misspelled condition would not hold a write back.
 */

import { badArgument, type KvError } from "../values/error.ts";
import { warnOnce, type Warn } from "../values/warning.ts";
import { ownOptionFor } from "./foreign-options.ts";
import { checkedMethods, namesOf, type CheckedMethod } from "./option-names.ts";
import type { OptionRules, Rules } from "./rules.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Programs without types pass null or false for an option that they do not set. */
export const isSet = (value: unknown): boolean =>
  value !== undefined && value !== null && value !== false;

/** Returns the options for the call. Without `rules`, it rejects every unknown option, whatever the edition is. */
export function checkOptions<T extends object>(
  method: CheckedMethod,
  options: T,
  rules?: Rules,
): T {
  if (rules !== undefined) return rules.options.check(method, options);
  if (typeof options !== "object" || options === null) throw noObject(method);
  const names = namesOf(method);
  for (const name of Object.keys(options)) {
    if (!names.includes(name) && (options as Fields)[name] !== undefined)
      throw unknownOption(method, name);
  }
  rejectNarrowing(method, options);
  return options;
}

function checkExactly<T extends object>(method: CheckedMethod, options: T): T {
  // An array, a `Date` or a signal has no unknown name, but the call would ignore it.
  if (Object.prototype.toString.call(options) !== "[object Object]") throw noObject(method);
  checkOptions(method, options);
  // In other calls, these names are revisions, or values of an index.
  if (namesOf(method).includes("prefix") || method === "objects.list") checkBounds(method, options);
  return options;
}

function checkBounds(method: CheckedMethod, options: object): void {
  for (const name of ["prefix", "start", "end", "after"]) {
    const bound = (options as Fields)[name];
    const isUnset = bound === undefined || (name === "after" && bound === null);
    if (isUnset || typeof bound === "string" || !namesOf(method).includes(name)) continue;
    throw rejection(method, `\`${name}\` in ${method} is a bound of keys; use a string`, name);
  }
}

const unchanged = <T>(options: T): T => options;

/** The rules of the edition 2027. */
export const exactOptions: OptionRules = {
  check: checkExactly,
  precheck: checkExactly,
  ignore({ field, outcome }, detail) {
    throw badArgument(detail, field, { outcome });
  },
  withoutIndex: unchanged,
  newIndexFilter: () => unchanged,
};

/** The `names` that are set in `options`, also by inheritance. A method of a class, such as `equals`, is no option. */
export const namesSetIn = (options: object, names: readonly string[]): string[] =>
  names.filter((name) => {
    const value = (options as Fields)[name];
    // An empty cursor stands for the first page, so it narrows nothing.
    if (name === "cursor" && value === "") return false;
    return isSet(value) && typeof value !== "function";
  });

/** In every edition, a deletion of a range obeys or rejects each option with which a read shows only a part of that range. */
export function rejectNarrowing(
  method: CheckedMethod,
  options: object,
  names: readonly string[] = checkedMethods[method].rejected,
): void {
  if (names.length === 0) return;
  const [name] = namesSetIn(options, names);
  if (name !== undefined) throw unknownOption(method, name);
}

/** Gives one warning for each unknown option, and rejects nothing. Returns an empty object if `options` is no object. */
export function warnOfUnknown<T extends object>(method: CheckedMethod, options: T, warn: Warn): T {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    warnOfArgument(method, objectAdvice, warn);
    return {} as T;
  }
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !namesOf(method).includes(name)) warnOfOption(method, name, warn);
  }
  return options;
}

export const objectAdvice = 'options are an object, such as { prefix: "user/" } or { ttl: "30s" }';

export const warnOfArgument = (method: string, detail: string, warn: Warn): void =>
  warnOnce(warn, `kv: ${method} ignores an argument; ${detail}`);

export const warnOfOption = (method: CheckedMethod, name: string, warn: Warn): void =>
  warnOnce(warn, `kv: ${method} ignores the option \`${name}\`; ${adviceFor(method, name)}`);

export const rejection = (method: CheckedMethod, detail: string, field: string): KvError =>
  badArgument(detail, field, { outcome: checkedMethods[method].outcome });

export const unknownOption = (method: CheckedMethod, name: string): KvError =>
  rejection(
    method,
    `there is no option \`${name}\` in ${method}; ${adviceFor(method, name)}`,
    name,
  );

const noObject = (method: CheckedMethod): KvError =>
  rejection(method, `${method} takes an object; ${adviceFor(method)}`, "options");

/** `unknownName` is the option that the method does not have. */
export function adviceFor(method: CheckedMethod, unknownName = ""): string {
  if (unknownName === "keyspace") return "call the method on kv.keyspace(name) instead";
  if (unknownName === "edition") return "give the number 2027 to `connect`";
  const names = namesOf(method);
  // A method has the rejected name only with the edition.
  if (names.includes(unknownName)) return "it needs a client with `edition: 2027`";
  const all = `its options are ${names.join(", ")}`;
  if (method.endsWith("deleteRange") && ["equals", "startsWith", "cursor"].includes(unknownName))
    return `to delete by a query of an index, use index.deleteMatches(query) instead of deleteRange; ${all}`;
  const listing = method === "count" ? "list" : method === "index.count" ? "index.list" : null;
  if (listing !== null && namesOf(listing).includes(unknownName))
    return `a count covers the whole selection, so give \`${unknownName}\` only to ${listing}; ${all}`;
  if (unknownName === "expiresAt" && (method === "incr" || method === "the operation incr"))
    return `the key gets no date, so use \`ttl\`, or \`touch\` with a Date; ${all}`;
  const meant = ownOptionFor(unknownName, names);
  if (meant !== undefined) return `use ${meant}; ${all}`;
  if (method === "jobs.schedule" && namesOf("the times of jobs.schedule").includes(unknownName))
    return `it belongs in the second argument, with the times; ${all}`;
  // BullMQ takes the name of a job first, and then its data.
  return method === "jobs.add" ? `${all}; the data of a job belongs in the first argument` : all;
}
