/** Turns the definition of an index and a query into parameters. Rejects what would change on the way. The nodes check the rest. */

import { checkOptions } from "../requests/option-checks.ts";
import { wellFormed } from "../requests/request-parts.ts";
import { isDate } from "../values/date.ts";
import { badArgument } from "../values/error.ts";
import { textAfterPrefix } from "../wire/key-order.ts";

export interface IndexOptions {
  /** Leave out the keys with a slash after the prefix. Default: false. */
  readonly flat?: boolean | undefined;
  /** The nodes reject a write that would give two keys equal values, with `duplicate`. Null equals nothing. Default: false. */
  readonly unique?: boolean | undefined;
}

/** These properties identify an index. */
export interface IndexDefinition {
  readonly prefix: string;
  readonly fields: readonly string[];
  readonly flat: boolean;
  /** Missing unless the index is unique. */
  readonly unique?: boolean;
}

/** A program without types may pass anything. */
export interface GivenSelection {
  readonly equals?: unknown;
  readonly start?: unknown;
  readonly end?: unknown;
  readonly startsWith?: unknown;
}

type Parameters = Readonly<Record<string, string | undefined>>;

export function indexDefinition(
  prefix: string,
  fields: unknown,
  options: IndexOptions,
): IndexDefinition {
  const { flat, unique } = checkOptions("index", options);
  if (!Array.isArray(fields) || fields.length === 0 || !Array.from(fields).every(isPath)) {
    const advice = 'use an array of paths without commas, such as ["team", "address.city"]';
    throw badArgument(`\`fields\` is invalid; ${advice}`, "fields");
  }
  return {
    prefix,
    fields: [...(fields as string[])],
    flat: checkedFlag(flat, "flat") ?? false,
    ...(checkedFlag(unique, "unique") === true && { unique: true }),
  };
}

const isPath = (path: unknown): boolean => typeof path === "string" && /^[^,]+$/.test(path);

export function checkedFlag(value: unknown, field: string): boolean | undefined {
  if (value === undefined || typeof value === "boolean") return value;
  throw badArgument(`\`${field}\` is not a boolean; use true or false`, field);
}

export const definitionParameters = ({
  prefix,
  fields,
  flat,
  unique,
}: IndexDefinition): Parameters => ({
  prefix,
  fields: fields.join(","),
  flat: flat ? "true" : undefined,
  unique: unique === true ? "true" : undefined,
});

export function fieldParameters(selection: GivenSelection): Parameters {
  const { equals } = selection;
  const { start, end } = boundsOf(selection);
  return {
    equals: equals === undefined ? undefined : equalsJson(equals),
    start: start === undefined ? undefined : fieldJson(start, "start"),
    end: end === undefined ? undefined : fieldJson(end, "end"),
  };
}

function boundsOf({ start, end, startsWith }: GivenSelection): GivenSelection {
  if (startsWith === undefined) return { start, end };
  if (typeof startsWith !== "string")
    throw badArgument("`startsWith` is the beginning of a text; use a string", "startsWith");
  if (start !== undefined || end !== undefined) {
    const detail = "`startsWith` cannot be combined with `start` or `end`; remove one";
    throw badArgument(detail, "startsWith");
  }
  return { start: wellFormed(startsWith, "startsWith"), end: textAfterPrefix(startsWith) };
}

/** A variable that is unset by mistake must not widen a deletion. */
export function checkDeletedQuery(query: GivenSelection & { readonly limit?: unknown }): void {
  for (const name of ["equals", "start", "end", "startsWith", "limit"] as const) {
    const value = query[name];
    if (name in query && (value === undefined || value === null))
      throw badArgument(`\`${name}\` in deleteMatches is ${value}; set it, or leave it out`, name);
  }
  const { equals = [], start = "", end, startsWith = "", limit = Infinity } = query;
  const hasBound = start !== "" || startsWith !== "" || end !== undefined;
  if (equalsJson(equals) !== "[]" || hasBound || limit !== Infinity) return;
  const advice = "give a value, a bound or a `limit`, or use deleteRange";
  throw badArgument(`deleteMatches would delete all keys of the index; ${advice}`, "equals");
}

/** Null is what a missing parameter of a URL becomes. In a unique index, it would select the keys that lack the field. */
export function checkNamesKey({ equals }: GivenSelection, method: string): void {
  if (!Array.isArray(equals) || !equals.includes(null)) return;
  const advice = "set the value, or use `list` for the keys that lack the field";
  const detail = `\`equals\` in ${method} has null, which names no key of a unique index; ${advice}`;
  throw badArgument(detail, "equals");
}

function equalsJson(equals: unknown): string {
  if (!Array.isArray(equals)) {
    const advice = 'use an array with the values of the first fields, such as ["red"]';
    throw badArgument(`\`equals\` is not an array; ${advice}`, "equals");
  }
  return `[${Array.from(equals, (value) => fieldJson(value, "equals")).join(",")}]`;
}

function fieldJson(value: unknown, field: string): string {
  const isOpen =
    field !== "equals" && (value === null || value === Infinity || value === -Infinity);
  const problem = isOpen
    ? `${String(value)}; leave it out for an open range`
    : problemOfField(value);
  if (problem !== null) throw badArgument(`\`${field}\` cannot take ${problem}`, field);
  return JSON.stringify(value);
}

function problemOfField(value: unknown): string | null {
  if (value === null || typeof value === "string" || typeof value === "boolean") return null;
  if (typeof value === "number")
    return Number.isFinite(value) ? null : `${value}; use a finite number`;
  if (value === undefined) return "undefined; set the value";
  if (typeof value === "bigint") return "a bigint; use the number or the string that is stored";
  if (isDate(value)) return "a Date; use the stored form, such as toISOString() or getTime()";
  return "this type of value; use a string, a number, a boolean or null";
}
