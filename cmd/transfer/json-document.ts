/** Finds the records in one JSON document. */

import { stringifyJson } from "../../client/wire/users-json.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderKey, shorten } from "../../server/store/format/terminal-text.ts";
import {
  etcdRecords,
  plainAdvice,
  storeResembling,
  undecodedWarning,
  wranglerEnd,
  wranglerRecords,
  type DocumentOptions,
} from "./dumps.ts";
import { InputProblem, keyNameOf, listed, shortened, type EntryNames } from "./entry.ts";
import { jsonMistakeIn } from "./json-mistake.ts";
import {
  isNumber,
  isObject,
  memberNames,
  parseExactly,
  type RecordFields,
} from "./record-fields.ts";

export interface JsonOptions extends DocumentOptions {
  readonly names: EntryNames;
}

/** A list of records lies in at most this many objects. */
const depthMax = 3;

/** Throws an `InputProblem`. */
export function documentRecords(whole: string, options: JsonOptions): readonly RecordFields[] {
  const hasEnd = whole.endsWith(wranglerEnd);
  const text = hasEnd ? whole.slice(0, -wranglerEnd.length) : whole;
  const document = parseExactly(text);
  if (document === undefined) {
    const advice = "use one JSON document, or one object on each line";
    throw new InputProblem(null, `is not valid JSON: ${jsonMistakeIn(text)}; ${advice}`);
  }
  if (Array.isArray(document)) return objectsIn(document);
  if (!isObject(document)) throw new InputProblem(null, "is neither a JSON object nor a list");
  const { names } = options;
  // With `--key`, the user expects records. A misspelled name must not make a key of each field.
  const isNamed = keyNameOf(names) !== "key";
  const found =
    answerRecords(document, options) ??
    (isNamed ? null : wranglerRecords(document, { ...options, hasEnd }));
  if (found !== null) return found;
  if (isLoneRecord(document, names)) return [document];
  const { key } = document;
  if (!isNamed && (typeof key === "string" || isNumber(key))) throw ambiguousObject(document);
  const inner = innerRecords(document, options);
  if (inner !== null) return inner;
  return isNamed ? [document] : memberRecords(document, text, options);
}

/** Whether an object that is alone in its file is a record. With only a member `key`, it may be an object of keys and values. */
export function isLoneRecord(object: RecordFields, names: EntryNames): boolean {
  if (!Object.hasOwn(object, keyNameOf(names))) return false;
  const hasValue = "value" in object || "valueBase64" in object;
  return hasValue || (names.key ?? names.value) !== undefined || storeResembling(object) !== null;
}

function ambiguousObject(object: RecordFields): InputProblem {
  const keys = counted(Object.keys(object).length, "key", "keys");
  return new InputProblem(
    null,
    `may be one record or ${keys}, because it has a field "key" and no "value"; add --key key to store one record, ` +
      "or store each field as a key after jq -c 'to_entries[]'",
  );
}

function objectsIn(list: readonly unknown[]): readonly RecordFields[] {
  if (list.every(isObject)) return list;
  const at = list.findIndex((each) => !isObject(each));
  const other = shortened(stringifyJson(list[at]));
  throw new InputProblem(null, `has an element that is no object: ${other} (record ${at + 1})`);
}

/** The records in a listing of kv or of etcd. Null if `document` is neither. */
export function answerRecords(
  document: RecordFields,
  options: JsonOptions,
): readonly RecordFields[] | null {
  const { note } = options;
  const { rows, more, revision, prefixes } = document;
  const isListing = Array.isArray(rows) && more !== undefined && revision !== undefined;
  if (!isListing || "key" in document) return etcdRecords(document, options);
  const records = objectsIn(rows);
  if (records.some((row) => !("value" in row || "valueBase64" in row))) {
    throw new InputProblem(null, "is a listing without values; make it without --keys-only");
  }
  if (more === true || (Array.isArray(prefixes) && prefixes.length > 0)) {
    note("the listing has only a part of the keys; kv export prints all of them");
  }
  return records.map(({ expiresAtMs, ...row }) =>
    expiresAtMs === undefined ? row : { ...row, kvExpiresAtMs: expiresAtMs },
  );
}

interface InnerList {
  readonly path: string;
  readonly records: readonly RecordFields[];
}

/** The lists of objects in `object`. */
function listsIn(object: RecordFields, above: readonly string[] = []): InnerList[] {
  return Object.entries(object).flatMap(([name, member]) => {
    const path = [...above, name];
    if (isObject(member)) return path.length < depthMax ? listsIn(member, path) : [];
    const isList = Array.isArray(member) && member.length > 0 && member.every(isObject);
    return isList ? [{ path: path.join("."), records: member }] : [];
  });
}

/**
 * The records in a document such as `{"items": […]}`. Null if no list has records. The document is also an object of keys and
 * values. So unless the user expects records, it must have nothing but one list whose records all have a key and a value.
 */
function innerRecords(
  document: RecordFields,
  { names, dumps, note, noteUndecoded }: JsonOptions,
): readonly RecordFields[] | null {
  const lists = listsIn(document);
  const hasKey = (record: RecordFields): boolean => Object.hasOwn(record, keyNameOf(names));
  const keyed = lists.filter(({ records }) => records.some(hasKey));
  const [list] = keyed;
  if (list === undefined) {
    if (lists.length > 0 && dumps !== "never" && keyNameOf(names) === "key") {
      const paths = listed(lists.map(({ path }) => path));
      note(`a list is not split into keys without --key NAME: ${paths}`);
    }
    return null;
  }
  const others = namesBeside(document, list.records);
  const hasValue = (record: RecordFields): boolean =>
    (names.value ?? "value") in record || "valueBase64" in record;
  const isWhole =
    others.length === 0 && list.records.every((each) => hasKey(each) && hasValue(each));
  if (dumps === "never" && keyNameOf(names) === "key") {
    if (isWhole) noteUndecoded(undecodedWarning("list of records in an object"));
    return null;
  }
  if (!isWhole && dumps === "exact" && keyNameOf(names) === "key") {
    const path = renderKey(shorten(list.path));
    noteUndecoded(
      `read as an object of keys and values; --format dump reads the list ${path} instead`,
    );
    return null;
  }
  if (keyed.length > 1) {
    const paths = listed(keyed.map(({ path }) => path));
    throw new InputProblem(null, `has several lists of keys: ${paths}; keep one`);
  }
  const without = others.length === 0 ? "" : `, and skipped ${listed(others)}`;
  const advice = keyNameOf(names) === "key" ? `; ${plainAdvice}` : "";
  note(`read the list ${renderKey(shorten(list.path))}${without}${advice}`);
  return list.records;
}

/** The names of all members that do not lead to `list`. */
function namesBeside(object: RecordFields, list: readonly RecordFields[]): string[] {
  return Object.entries(object).flatMap(([name, member]) => {
    if (member === list) return [];
    const leads = isObject(member) && listsIn(member).some(({ records }) => records === list);
    return leads ? namesBeside(member, list).map((inner) => `${name}.${inner}`) : [name];
  });
}

/** An object of keys and values. A name that is repeated gives repeated records, so that it is reported. */
function memberRecords(
  document: RecordFields,
  text: string,
  { names, note }: JsonOptions,
): readonly RecordFields[] {
  const { value = "value" } = names;
  if (value !== "value") note("--value has no effect on an object of keys and values");
  // In a record, null stands for a missing value.
  return Array.from(memberNames(text), (key) =>
    document[key] === null
      ? { key, contentType: "application/json", [value]: "null" }
      : { key, [value]: document[key] },
  );
}
