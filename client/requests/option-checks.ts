/**
 * Finds options that a call would ignore, in programs that no compiler has checked. A misspelled `prefix` would select
 * all keys, and a misspelled condition would not hold a write back.
 */

import { badArgument, type KvError } from "../values/error.ts";
import { ownOptionFor } from "./foreign-options.ts";
import { checkedMethods, namesOf, type CheckedMethod, type Declaration } from "./option-names.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Programs without types pass null or false for an option that they do not set. */
export const isSet = (value: unknown): boolean =>
  value !== undefined && value !== null && value !== false;

/** Returns `options`. Throws `bad_request` if the call would ignore one of them. */
export function checkOptions<T extends object>(method: CheckedMethod, options: T): T {
  // An array, a `Date` or a signal has no unknown name, but the call would ignore it.
  if (Object.prototype.toString.call(options) !== "[object Object]") throw noObject(method);
  const names = namesOf(method);
  const given = options as Fields;
  for (const name of Object.keys(options)) {
    if (given[name] === undefined && !(name === "key" && method.endsWith("deleteRange"))) continue;
    if (!names.includes(name)) throw unknownOption(method, name);
  }
  for (const name of checkedMethods[method].rejected)
    if (isNarrowing(name, given[name])) throw unknownOption(method, name);
  checkGuards(method, given);
  // In other calls, these names are revisions, or values of an index. `start` and `end` of `rows.list` are often arguments of a
  // method, and JSON turns a missing argument into null.
  const hasBounds = names.includes("prefix")
    ? method !== "rows.list"
    : /^objects.list|migrateAll/.test(method);
  if (hasBounds) checkBounds(method, options);
  return options;
}

/** A method of a class, such as `equals`, is no option. An empty cursor stands for the first page, so it narrows nothing. */
const isNarrowing = (name: string, value: unknown): boolean =>
  isSet(value) && typeof value !== "function" && !(name === "cursor" && value === "");

function checkGuards(method: CheckedMethod, options: Fields): void {
  const { guards, names } = checkedMethods[method] as Declaration;
  const isGiven = (name: string): boolean => options[name] !== undefined && options[name] !== null;
  for (const name in guards) {
    if (!(name in options) || isGiven(name) || !names.includes(name) || guards[name]?.some(isGiven))
      continue;
    const advice = name === "ifMatch" ? "use 0 for a key that does not exist" : "set it";
    const detail = `\`${name}\` in ${method} is ${String(options[name])}; ${advice}, or leave it out`;
    throw rejection(method, detail, name);
  }
}

function checkBounds(method: CheckedMethod, options: object): void {
  for (const name of ["prefix", "start", "end", "after"]) {
    const bound = (options as Fields)[name];
    const isUnset = bound === undefined || (name === "after" && bound === null);
    if (isUnset || typeof bound === "string" || !namesOf(method).includes(name)) continue;
    throw rejection(method, `\`${name}\` in ${method} is a bound of keys; use a string`, name);
  }
}

const rejection = (method: CheckedMethod, detail: string, field: string): KvError =>
  badArgument(detail, field, { outcome: checkedMethods[method].outcome });

const unknownOption = (method: CheckedMethod, name: string): KvError =>
  rejection(
    method,
    `there is no option \`${name}\` in ${method}; ${adviceFor(method, name)}`,
    name,
  );

function noObject(method: CheckedMethod): KvError {
  const field = method.startsWith("the selection") ? "selection" : "options";
  return rejection(method, `${method} takes an object; ${adviceFor(method)}`, field);
}

/** `unknownName` is the option that the method does not have. */
function adviceFor(method: CheckedMethod, unknownName = ""): string {
  if (unknownName === "keyspace") return "call the method on kv.keyspace(name) instead";
  const names = namesOf(method);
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
  if (method === "count" && unknownName !== "")
    return `${all}; a typed store counts by fields with \`where\``;
  if (names.includes("where") && unknownName !== "")
    return `${all}; the test of a field belongs in \`where\``;
  if (method === "jobs.schedule" && namesOf("the times of jobs.schedule").includes(unknownName))
    return `it belongs in the second argument, with the times; ${all}`;
  // BullMQ takes the name of a job first, and then its data.
  return method === "jobs.add" ? `${all}; the data of a job belongs in the first argument` : all;
}
