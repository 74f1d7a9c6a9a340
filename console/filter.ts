/**
 * The filter of Keys. The address has all of it, so that Back and links work:
 *
 *   #keys?prefix=order/&show=values&field0=total&operator0=gt&type0=number&value0=7&sort=total&reverse=true
 *
 * Each value has a type, because `7` may be a number or a text.
 */

import {
  isConnective,
  keyField,
  type JsonObject,
  type Scalar,
  type WireQuery,
} from "../client/wire/query.ts";
import type { QueryParameters } from "./api.ts";
import { keyText, visibleText } from "./format.ts";

export const operatorLabels = {
  equals: "equals",
  not: "does not equal",
  lt: "is less than",
  lte: "is at most",
  gt: "is greater than",
  gte: "is at least",
  startsWith: "starts with",
  endsWith: "ends with",
  contains: "contains",
  has: "has an element",
  isNull: "is null",
  isNotNull: "is not null",
} as const;

export const typeLabels = { text: "Text", number: "Number", boolean: "Boolean" } as const;

/** One row of the form, as typed. An address may have any text in each part. */
export type FilterRow = Readonly<Record<"field" | "operator" | "type" | "value", string>>;

export interface Filter {
  readonly prefix: string;
  /** A value has to match all rows. */
  readonly rows: readonly FilterRow[];
  /** Empty for the order of the keys. */
  readonly sort: string;
  readonly isReversed: boolean;
  /** As typed. Empty for the default of the nodes. */
  readonly scanMax: string;
}

export function filterIn(address: URLSearchParams): Filter {
  const text = (name: string): string => address.get(name) ?? "";
  const numbers = [...address.keys()].flatMap(
    (name) => /^(?:field|operator|type|value)(\d+)$/.exec(name)?.[1] ?? [],
  );
  const rows = [...new Set(numbers)].map((at) => ({
    field: text(`field${at}`),
    operator: text(`operator${at}`),
    type: text(`type${at}`),
    value: text(`value${at}`),
  }));
  const isReversed = text("reverse") === "true";
  return { prefix: text("prefix"), rows, sort: text("sort"), isReversed, scanMax: text("scanMax") };
}

export function parametersOf({ prefix, rows, sort, isReversed, scanMax }: Filter): QueryParameters {
  const parts = rows.flatMap((row, at) =>
    Object.entries(row).map(([name, text]) => [`${name}${at}`, text] as const),
  );
  const reverse = isReversed ? "true" : null;
  return { prefix, show: "values", ...Object.fromEntries(parts), sort, reverse, scanMax };
}

export const takesValue = (operator: string): boolean => !/^is(?:Not)?Null$/.test(operator);

export const comparesTexts = (operator: string): boolean => /With$|^contains$/.test(operator);

const isBoolean = (typed: string): boolean => typed === "true" || typed === "false";

const isNumber = (typed: string): boolean =>
  /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(typed) && Number.isFinite(Number(typed));

/** The row with another type, if its text looks like a number or a boolean. Otherwise null. */
export function retyped(row: FilterRow): FilterRow | null {
  const { field, operator, type } = row;
  if (type !== "text" || field === keyField || !takesValue(operator) || comparesTexts(operator))
    return null;
  const typed = row.value.trim();
  if (isNumber(typed)) return { ...row, type: "number" };
  return isBoolean(typed) ? { ...row, type: "boolean" } : null;
}

function valueOf({ field, operator, type, value }: FilterRow): Scalar {
  const subject = `the value for ${keyText(field)}`;
  if (type === "text") return value;
  if (comparesTexts(operator))
    throw new Error(`${subject} must have the type Text, because its operator compares texts`);
  const typed = value.trim();
  if (type === "boolean") {
    if (isBoolean(typed)) return typed === "true";
    throw new Error(`${subject} has the type Boolean, so enter true or false`);
  }
  if (type !== "number") throw new Error(`choose the type of ${subject}`);
  if (isNumber(typed)) return Number(typed);
  throw new Error(`${subject} has the type Number, so enter a number such as 7 or -1500.25`);
}

function testOf(row: FilterRow): JsonObject {
  const { field, operator } = row;
  if (field === "") throw new Error("enter a field in each row of the filter");
  if (isConnective(field))
    throw new Error(`a filter cannot test a field named ${field}, because queries reserve it`);
  if (!Object.hasOwn(operatorLabels, operator))
    throw new Error(`choose an operator for ${keyText(field)}`);
  if (takesValue(operator)) return { [field]: { [operator]: valueOf(row) } };
  return { [field]: operator === "isNull" ? { equals: null } : { not: null } };
}

/** Throws an error that names the wrong input. The node checks the rest. */
export function queryOf({ rows, sort, isReversed, scanMax }: Filter): WireQuery {
  if (!/^(?:[1-9]\d*)?$/.test(scanMax))
    throw new Error("under Scan limit, enter a whole number from 1 on");
  const isSorted = sort !== "" || isReversed;
  return {
    where: rows.length > 0 ? { AND: rows.map(testOf) } : undefined,
    orderBy: isSorted ? [{ field: sort || "KEY", sort: isReversed ? "desc" : "asc" }] : undefined,
    scanMax: scanMax === "" ? undefined : Number(scanMax),
  };
}

/** Such as `total is at least the number 7`. `queryOf` has accepted the row. */
export function rowText(row: FilterRow): string {
  const label = operatorLabels[row.operator as keyof typeof operatorLabels];
  const start = `${keyText(row.field)} ${label}`;
  if (!takesValue(row.operator))
    return `${start} (a missing field, an array and an object count as null)`;
  const value = `the ${row.type} ${visibleText(JSON.stringify(valueOf(row)))}`;
  return row.operator === "has" ? `${start} that equals ${value}` : `${start} ${value}`;
}
