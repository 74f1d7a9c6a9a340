/** The parameters that name an index and select its entries, and their checks. */

import * as v from "valibot";
import { isJsonObject } from "../../../../client/wire/query.ts";
import { parseJson } from "../../../../client/wire/users-json.ts";
import type { CommandProblem } from "../../../api/operations/command.ts";
import { booleanField } from "../../../api/operations/common-fields.ts";
import {
  arrayFieldOf,
  arrayMark,
  fieldPathBytesMax,
  fieldTextLengthMax,
  hasAtMostOneArray,
  indexFieldsMax,
  isFieldPath,
  isIndexPrefix,
  isInexact,
  type FieldValue,
} from "../state/field-index.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";
import { encodeField, textStart } from "../state/field-encoding.ts";
import { documented, optionalField, parsedBy, withTraits } from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import type { IndexQuery } from "../store/index-port.ts";

export const indexPrefixField = withTraits(
  parsedBy(
    v.string(),
    (text) => (isIndexPrefix(text) ? text : null),
    `the beginning of keys: 0 to ${keyBytesMax} bytes without NUL`,
  ),
  { label: "PREFIX", word: "prefix", jsonSchema: { type: "string" } },
);

/** A space beside a comma, or the syntax of JSONPath. Such a field would be missing in every value. */
const foreignPath = /^\s|\s$|^\$\.|\[.*\]/;

function pathsIn(text: string): readonly string[] | null {
  const paths = text.split(",");
  const fits = paths.length <= indexFieldsMax && new Set(paths).size === paths.length;
  const isOwn = (path: string) =>
    isFieldPath(path) && !foreignPath.test(path.replace(arrayMark, ""));
  return fits && paths.every(isOwn) && hasAtMostOneArray(paths) ? paths : null;
}

const pathsField = withTraits(
  parsedBy(
    v.string(),
    pathsIn,
    `1 to ${indexFieldsMax} different fields of at most ${fieldPathBytesMax} bytes, with at most one [] and without $., [0] or a space beside a comma, such as team,address.city or tags[]`,
  ),
  { label: "FIELDS", toWire: (paths) => paths.join(), jsonSchema: { type: "string" } },
);

export const definitionFields = {
  prefix: documented(indexPrefixField, "The beginning of the indexed keys. May be empty."),
  fields: documented(
    pathsField,
    "The indexed fields, such as `team,address.city`. One field may name the elements of an array, as in `tags[]` or `orders[].sku`.",
  ),
  flat: documented(
    v.optional(booleanField, false),
    "The index omits keys with a slash after `prefix`.",
  ),
  unique: optionalField(
    booleanField,
    "No two keys may have equal values in all fields, unless one value is null.",
  ),
};

/** Undefined if the text is not JSON. */
export function jsonInText(text: string, parse: (text: string) => unknown = JSON.parse): unknown {
  try {
    return parse(text);
  } catch {
    return undefined;
  }
}

const largeIdMax = 2 ** 64;

/** Does what `jsonInText` does. An integer that would lose digits becomes a value that `queryProblem` rejects. */
export function equalityInText(text: string): unknown {
  const json = jsonInText(text, parseJson);
  const checked = (value: unknown) => (typeof value === "bigint" ? largeIdMax : value);
  return Array.isArray(json) ? json.map(checked) : checked(json);
}

export const isFieldValue = (value: unknown): value is FieldValue =>
  typeof value === "string"
    ? value.isWellFormed()
    : value === null || typeof value === "boolean" || Number.isFinite(value);

export const boundForm = `true, false, a number or valid Unicode text of at most ${fieldTextLengthMax} characters`;

/** Null if the value is no bound. No range of nulls exists. */
export const boundOf = (value: unknown) => (isFieldValue(value) ? value : null);

const jsonParameter = <T>(parse: (text: string) => T | null, form: string) =>
  withTraits(parsedBy(v.string(), parse, form), {
    toWire: (value) => JSON.stringify(value),
    jsonSchema: { type: "string" },
  });

const equalsField = jsonParameter<readonly FieldValue[]>((text) => {
  const json = equalityInText(text);
  return Array.isArray(json) && json.every(isFieldValue) ? json : null;
}, `a JSON array in which each value is null, ${boundForm}`);

const boundField = jsonParameter(
  (text) => boundOf(jsonInText(text)),
  `JSON: ${boundForm} in double quotes`,
);

export const queryFields = {
  ...definitionFields,
  equals: documented(
    v.optional(equalsField, "[]"),
    "The values of the first fields, as a JSON array.",
  ),
  start: optionalField(boundField, "The smallest value of the next field, as JSON."),
  end: optionalField(boundField, "The next field is less than this JSON value."),
  defaults: optionalField(
    jsonParameter((text) => {
      const json = jsonInText(text);
      return isJsonObject(json) ? json : null;
    }, "a JSON object"),
    "The values of missing fields, as in a query.",
  ),
  unknown_defaults: optionalField(
    jsonParameter((text) => {
      const json = jsonInText(text);
      return v.is(v.array(v.string()), json) ? json : null;
    }, "a JSON array of fields"),
    "As `unknownDefaults` in a query.",
  ),
};

/** An index has numbers as doubles, so up to 2,048 ids of 64 bits would match this value. */
const isLargeId = (value: FieldValue): boolean =>
  isInexact(value) && Math.abs(Number(value)) <= largeIdMax;

const isLongText = (value: FieldValue | undefined): boolean =>
  typeof value === "string" && textStart(value, fieldTextLengthMax) !== value;

/** Null if the parts of a query fit together. `named` writes the name of a parameter or a flag. */
export function queryProblem(
  { fields, equals, start, end }: IndexQuery,
  named: (name: string) => string,
): CommandProblem | null {
  if (equals.length > fields.length) {
    const detail = `the query has ${equals.length} values, but the index has ${counted(fields.length, "field", "fields")}`;
    return { at: "equals", problem: [detail, "give at most one value for each field"] };
  }
  const arrayAt = arrayFieldOf({ fields });
  if (arrayAt >= equals.length) {
    const detail = `the query has no value for the array field ${fields[arrayAt]}`;
    return {
      at: "equals",
      problem: [detail, "give one element, and a value for each field before it"],
    };
  }
  const long = Object.entries({ equals, start: [start], end: [end] }).find(([, values]) =>
    values.some(isLongText),
  );
  if (long !== undefined) {
    const detail = `an index finds only the first ${fieldTextLengthMax} characters of a text, and the query has a longer one`;
    return { at: long[0], problem: [detail, "store a hash of the text, and index that field"] };
  }
  if (equals.some(isLargeId)) {
    const detail = "an index cannot tell integers beyond 2^53 from their neighbours";
    return { at: "equals", problem: [detail, "store and query such ids as text"] };
  }
  if ((start ?? end) !== undefined && equals.length === fields.length) {
    const at = start === undefined ? "end" : "start";
    const detail = `${named(at)} limits the next field, but all fields have a value`;
    return { at, problem: [detail, "remove it, or the last value"] };
  }
  if (start === undefined || end === undefined) return null;
  if (typeof start !== typeof end) {
    const detail = `${named("start")} is a ${typeof start}, and ${named("end")} is a ${typeof end}`;
    return { at: "end", problem: [detail, "use one type"] };
  }
  if (compareKeys(encodeField(start), encodeField(end)) <= 0) return null;
  return { at: "end", problem: [`${named("end")} is before ${named("start")}`, "exchange them"] };
}
