/** The fields of JSON values as the columns of a table. A field of an inner object has a column of its own, such as `address.city`. */

import { attempt } from "../client/values/attempt.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import { isConnective, isJsonObject, keyField, type JsonObject } from "../client/wire/query.ts";
import { ExactNumber, parseExactJson, stringifyJson } from "../client/wire/users-json.ts";
import { keyText, visibleText } from "./format.ts";
import { valueIn } from "./value.ts";

/** An object with a longer path is one cell. */
const levelsMax = 3;
const cellUnitsMax = 80;

export const tooDeep = "(too many levels)";

export interface Column {
  readonly names: readonly string[];
  readonly label: string;
  /** The name in a query. Null if a query would read that name as something else. */
  readonly field: string | null;
  /** A query sorts arrays and objects as null, so a column needs another value to be sorted. */
  readonly hasScalar: boolean;
}

const hasFields = (part: unknown): part is JsonObject =>
  isJsonObject(part) && !(part instanceof ExactNumber);

/** The object that a query has tested. Its numbers keep their stored digits. Null if it has too many levels for the browser. */
export function objectOf(entry: JsonEntry): JsonObject | null {
  const json = attempt(() => parseExactJson(new TextDecoder().decode(valueIn(entry))))?.value;
  // An array matches a query only if it is `["kv:version", VERSION, OBJECT]`.
  const object: unknown = Array.isArray(json) ? json[2] : json;
  return hasFields(object) ? object : null;
}

function columnOf(names: readonly string[], hasScalar: boolean): Column {
  const path = names.join(".");
  const isOdd = (name: string): boolean => /^$|[.[\]"]/.test(name) || !name.isWellFormed();
  const isReserved = path === keyField || isConnective(path) || path.startsWith("$.");
  const label = names.map((name) => (isOdd(name) || isReserved ? JSON.stringify(name) : name));
  const field = isReserved || names.some(isOdd) ? null : path;
  return { names, label: keyText(label.join(".")), field, hasScalar };
}

/** The columns of the fields in `first` come first, also if no value has them. The others follow as they occur. */
export function columnsOf(objects: readonly JsonObject[], first: readonly string[]): Column[] {
  const columns = new Map<string, Column>();
  const add = (names: readonly string[], hasScalar: boolean): void => {
    const id = JSON.stringify(names);
    if (!columns.get(id)?.hasScalar) columns.set(id, columnOf(names, hasScalar));
  };
  const addFields = (object: JsonObject, above: readonly string[]): void => {
    for (const [name, part] of Object.entries(object)) {
      const names = [...above, name];
      const isOpened = hasFields(part) && names.length < levelsMax && Object.keys(part).length > 0;
      if (isOpened) addFields(part, names);
      else add(names, !hasFields(part) && !Array.isArray(part));
    }
  };
  for (const field of first)
    if (field !== "" && field !== keyField) add(field.replace(/\[\].*/s, "").split("."), false);
  for (const object of objects) addFields(object, []);
  return [...columns.values()];
}

const partOf = (object: JsonObject, { names }: Column): unknown =>
  names.reduce<unknown>(
    (outer, name) => (hasFields(outer) && Object.hasOwn(outer, name) ? outer[name] : undefined),
    object,
  );

/** The type of all values of the column, or of their elements, as a filter names it. Null does not count, and mixed types give `text`. */
export function typeOfColumn(objects: readonly JsonObject[], column: Column): string {
  const parts = objects
    .flatMap((object) => partOf(object, column) ?? [])
    .filter((part) => part !== null);
  if (parts.length === 0) return "text";
  if (parts.every((part) => typeof part === "number" || part instanceof ExactNumber))
    return "number";
  return parts.every((part) => typeof part === "boolean") ? "boolean" : "text";
}

/** The start of a field as JSON, so a text has quotes and a number does not. Empty if the field is missing. */
export function cellText(object: JsonObject, column: Column): string {
  const part = partOf(object, column);
  if (part === undefined) return "";
  const json = attempt(() => stringifyJson(part))?.value ?? tooDeep;
  const start = json.slice(0, cellUnitsMax).toWellFormed();
  return visibleText(start) + (json.length > cellUnitsMax ? "…" : "");
}
