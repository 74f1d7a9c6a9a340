/**
 * Rejects a use of a field that cannot fit the schema, in programs that no compiler has checked. A misspelled field or a number
 * as text would match no value, and its negation would match all values. If the schema does not tell, every use passes.
 */

import { badArgument } from "../values/error.ts";
import { readTypesOf, type Kind, type ReadType } from "../values/read-types.ts";
import { isDateText } from "../values/respelling.ts";
import type { StandardSchema } from "../values/schema.ts";
import { keyField } from "../wire/query.ts";
import type { FieldTest, Value } from "./checked-filter.ts";
import { fieldsMax } from "./field-defaults.ts";

/** The schemas of a field. Empty if the schema lacks the field, and null if they are unknown. */
type SchemaSource = (field: string) => readonly StandardSchema[] | null;

const nouns: Record<Kind, string> = {
  string: "a text",
  number: "a number",
  boolean: "a boolean",
  date: "a Date",
  array: "an array",
  object: "an object",
};

const scalarKinds: readonly Kind[] = ["string", "number", "boolean", "date"];

const storedAdvice = "to ask for stored values that the schema lacks, use kv.typed(json(), prefix)";

/** `tags[]` stands for the elements of an array. */
export const comparedField = ({ field, name }: FieldTest): string =>
  name === "has" && !field.includes("[]") ? `${field}[]` : field;

export class FieldFit {
  readonly #schemasOf: SchemaSource;
  readonly #types = new Map<string, readonly ReadType[] | null>();

  constructor(schemasOf: SchemaSource) {
    this.#schemasOf = schemasOf;
  }

  /** Each check throws `bad_request`. */
  checkTest(test: FieldTest): void {
    const { field, name, values, mode } = test;
    const compared = comparedField(test);
    if (compared !== field) this.#checkKind(field, ["array"], "op.has", "where");
    const types = this.#typesOf(compared, "where");
    if (types === null || name === "isNull") return;
    this.#checkKind(compared, scalarKinds, "a test of a single value", "where");
    if (name === "startsWith" || name === "endsWith" || name === "contains")
      return this.#checkKind(field, ["string", "date"], `op.${name}`, "where");
    const isExact = (name === "in" || name === "has") && mode === undefined;
    for (const value of values) {
      const fitting = types.filter(({ kind }) => isOfKind(value, kind));
      if (fitting.length === 0) {
        const given = test.hasDate ? nouns.date : nouns[typeof value as Kind];
        const detail = `\`${compared}\` is ${described(types)}, but the query has ${given} for it; convert the value`;
        throw badArgument(detail, "where");
      }
      if (isExact && !fitting.some((each) => (each.value ?? value) === value)) {
        const detail = `the schema of \`${compared}\` does not list this value; correct the value, or, ${storedAdvice}`;
        throw badArgument(detail, "where");
      }
    }
  }

  checkOrder(field: string, option: "orderBy" | "by"): void {
    this.#checkKind(field, scalarKinds, `\`${option}\``, option);
  }

  checkSum(field: string): void {
    this.#checkKind(field, ["number"], "`sum`", "sum");
  }

  #checkKind(field: string, kinds: readonly Kind[], use: string, option: string): void {
    const types = this.#typesOf(field, option);
    if (types === null || types.some(({ kind }) => kinds.includes(kind))) return;
    const advice = types.some(({ kind }) => kind === "array")
      ? "test its elements with op.has"
      : types.some(({ kind }) => kind === "object")
        ? "name one of its fields, as in `address.city`"
        : `it needs ${nouns[kinds[0] as Kind]}`;
    const detail = `\`${field}\` is ${described(types)}, so ${use} does not fit it; ${advice}`;
    throw badArgument(detail, option);
  }

  #typesOf(field: string, option: string): readonly ReadType[] | null {
    if (field === keyField) return [{ kind: "string" }];
    const known = this.#types.get(field);
    if (known !== undefined) return known;
    const schemas = this.#schemasOf(field);
    if (schemas?.length === 0) {
      const detail = `the schema has no field \`${field}\`; correct its spelling, write a field of elements as in \`orders[].sku\`, or, ${storedAdvice}`;
      throw badArgument(detail, option);
    }
    const types = schemas && readTypesOf(schemas);
    if (this.#types.size >= fieldsMax) this.#types.clear();
    this.#types.set(field, types);
    return types;
  }
}

const isOfKind = (value: Value, kind: Kind): boolean =>
  kind === "date" ? isDateText(value) || /^[+-]\d{6}-/.test(String(value)) : kind === typeof value;

const described = (types: readonly ReadType[]): string =>
  [...new Set(types.map(({ kind }) => nouns[kind]))].join(" or ") || "null";
