/** Derives the tables, their indexes and their references from the schema of Better Auth and its plugins. */

import { badArgument } from "../../values/error.ts";
import { isConnective, keyField } from "../../wire/query.ts";
import type { Model, Schema } from "./library.ts";

export interface TableIndex {
  readonly fields: readonly string[];
  readonly unique: boolean;
}

/** A field of the table `model` that holds the value of `target` in another table. */
export interface Reference {
  readonly model: string;
  readonly field: string;
  readonly target: string;
  readonly onDelete: string;
}

/** All names are the stored ones. */
export interface Table {
  readonly name: string;
  readonly indexes: readonly TableIndex[];
  /** The fields that are unique by themselves. */
  readonly uniqueFields: ReadonlySet<string>;
  /** The fields whose name, in the schema or in the row, ends with "token". */
  readonly tokenFields: ReadonlySet<string>;
  /** The references to this table. */
  readonly referrers: readonly Reference[];
}

const [fieldsPerIndexMax, indexesPerKeyMax] = [4, 8];

/** Logins search by these fields, although the schema declares no index. */
const searchedFields = new Map([
  ["account", "accountId"],
  ["verification", "expiresAt"],
  ["walletAddress", "address"],
]);

const storedName = (model: Model, field: string): string => model.fields[field]?.fieldName || field;

/** Throws `bad_request` if kv cannot store the schema. */
export function tablesOf(schema: Schema): ReadonlyMap<string, Table> {
  const names = new Set(Object.values(schema).map(({ modelName }) => modelName));
  return new Map([...names].map((name) => [name, tableOf(name, schema)]));
}

function tableOf(name: string, schema: Schema): Table {
  if (name.includes("/")) {
    const detail = `the table ${JSON.stringify(name)} has a slash in its name; change its \`modelName\``;
    throw badArgument(detail, "modelName");
  }
  // Several models can share a table.
  const models = Object.entries(schema).filter(([, { modelName }]) => modelName === name);
  const fields = models.flatMap(([, model]) =>
    Object.keys(model.fields).map((field) => ({ field, stored: storedName(model, field) })),
  );
  const tokens = fields.filter((each) => /token$/i.test(each.field) || /token$/i.test(each.stored));
  const indexes = neededIndexes(models.flatMap(([key, model]) => wantedIndexes(key, model)));
  const wide = indexes.find((index) => index.fields.length > fieldsPerIndexMax);
  if (wide !== undefined) {
    const detail = `the unique index of ${name} on ${wide.fields.join()} has more than ${fieldsPerIndexMax} fields; combine some fields into one`;
    throw badArgument(detail, "indexes");
  }
  const singles = indexes.filter((index) => index.unique && index.fields.length === 1);
  return {
    name,
    indexes,
    uniqueFields: new Set(singles.flatMap((index) => index.fields)),
    tokenFields: new Set(tokens.map(({ stored }) => stored)),
    referrers: referrersOf(name, schema),
  };
}

function wantedIndexes(key: string, model: Model): TableIndex[] {
  const ofFields = Object.entries(model.fields).flatMap(([name, field]) => {
    const { unique = false, index = false, references, type } = field;
    const isSearched = index || references !== undefined || searchedFields.get(key) === name;
    const isScalar = type !== "json" && type !== "string[]" && type !== "number[]";
    return unique || (isSearched && isScalar) ? [{ fields: [name], unique }] : [];
  });
  return [...ofFields, ...(model.indexes ?? [])].map(({ fields, unique = false }) => ({
    fields: fields
      .slice(0, unique ? Infinity : fieldsPerIndexMax)
      .map((field) => queriedName(storedName(model, field))),
    unique,
  }));
}

/** An index that only adds speed is left out if another index does its work, or if a key would have too many indexes. */
function neededIndexes(wanted: readonly TableIndex[]): TableIndex[] {
  const ordered = wanted
    // The id is the key, so it is unique and sorted already. A unique index with the id guards nothing.
    .map(({ fields, unique }) =>
      fields.includes(keyField)
        ? { fields: fields.slice(0, fields.indexOf(keyField)), unique: false }
        : { fields, unique },
    )
    .filter(({ fields }) => fields.length > 0)
    .sort((a, b) => Number(b.unique) - Number(a.unique) || b.fields.length - a.fields.length);
  const needed: TableIndex[] = [];
  for (const index of ordered) {
    const isCovered = needed.some(
      ({ fields }) =>
        index.fields.every((field, at) => fields[at] === field) &&
        (!index.unique || fields.length === index.fields.length),
    );
    if (!isCovered && (index.unique || needed.length < indexesPerKeyMax)) needed.push(index);
  }
  return needed;
}

function referrersOf(name: string, schema: Schema): Reference[] {
  return Object.values(schema).flatMap((model) =>
    Object.entries(model.fields).flatMap(([field, { references }]) => {
      const parent = references && schema[references.model];
      if (references === undefined || parent?.modelName !== name) return [];
      return {
        model: model.modelName,
        field: storedName(model, field),
        target: storedName(parent, references.field),
        onDelete: references.onDelete ?? "cascade",
      };
    }),
  );
}

/** The name of a stored field in a query. Throws `bad_request` if a query would take the name for a path or a keyword. */
export function queriedName(field: string): string {
  if (field === "id") return keyField;
  if (!/[.[\]]/.test(field) && field !== keyField && !isConnective(field)) return field;
  const detail = `a query cannot name the field ${JSON.stringify(field)}; give it a \`fieldName\` such as "fullName"`;
  throw badArgument(detail, "fieldName");
}
