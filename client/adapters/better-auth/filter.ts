/**
 * Translates the clauses of Better Auth into the `where` of a query. Their values may come from a request unchecked:
 *
 * - An object or an array in place of a value is rejected, because every test is made by `op`.
 * - `undefined` matches no row, with any operator.
 * - `null` means "is null", as plugins expect. But it matches no token, and selects no row by a unique field.
 */

import { op, type Where } from "../../client.ts";
import { badArgument } from "../../values/error.ts";
import { keyField, queryLimits } from "../../wire/query.ts";
import type { Clause, Row } from "./library.ts";
import { queriedName, type Table } from "./tables.ts";

type Filter = Where<Row>;

const noRow = (): Filter => ({ [keyField]: op.in([]) });

/** The id that all matching rows have, if the clauses name one. */
export function idIn(clauses: readonly Clause[]): string | undefined {
  const { value } =
    clauses.find(
      ({ field, operator, connector, mode }) =>
        field === "id" && operator === "eq" && connector !== "OR" && mode !== "insensitive",
    ) ?? {};
  return typeof value === "string" ? value : undefined;
}

/** Without clauses, the result has no `where`, and selects all rows. */
export function whereOf(table: Table, clauses: readonly Clause[]): { where?: Where<Row> } {
  const hasId = idIn(clauses) !== undefined;
  const [all, any]: [Filter[], Filter[]] = [[], []];
  for (const clause of clauses) {
    const { field, operator, value, connector } = clause;
    // Beside an id, the test of a unique field is a guard, as in "set the name unless the user has one".
    const isCredential = table.tokenFields.has(field) || (table.uniqueFields.has(field) && !hasId);
    const findsNothing = value === null && operator === "eq" && isCredential;
    (connector === "OR" ? any : all).push(findsNothing ? noRow() : filterOf(clause));
  }
  if (any.length > 0) all.push({ OR: any });
  return all.length === 0 ? {} : { where: { AND: all } };
}

const isUnset = (value: unknown): boolean => value === undefined || value === null;

function filterOf({ field, operator, value, mode }: Clause): Filter {
  const name = queriedName(field);
  const options = mode === "insensitive" ? ({ mode } as const) : {};
  if (value === null && operator === "eq") return { [name]: op.isNull() };
  if (value === null && operator === "ne") return { [name]: op.isNotNull() };
  if (isUnset(value)) return noRow();
  // The operators check their values.
  const given = value as string;
  switch (operator) {
    case "eq":
      return { [name]: op.equals(given, options) };
    case "ne":
      return { [name]: op.not(given, options) };
    case "lt":
    case "lte":
    case "gt":
    case "gte":
      return { [name]: op[operator](given) };
    case "contains":
      return { [name]: op.contains(given, options) };
    case "starts_with":
      return { [name]: op.startsWith(given, options) };
    case "ends_with":
      return { [name]: op.endsWith(given, options) };
    case "in": {
      const lists = listsOf([given].flat().filter((each) => !isUnset(each)));
      const filters = lists.map((list) => ({ [name]: op.in(list, options) }));
      return filters.length > 1 ? { OR: filters } : (filters[0] as Filter);
    }
    case "not_in": {
      const values = [given].flat();
      // As in SQL, no value is known to differ from null.
      if (values.some(isUnset)) return noRow();
      return { AND: listsOf(values).map((list) => ({ [name]: op.notIn(list, options) })) };
    }
    default:
      throw badArgument(`kv does not know the operator ${JSON.stringify(operator)}`, "where");
  }
}

/** Splits the values into at least one list that a query accepts. */
function listsOf<T>(values: readonly T[]): T[][] {
  const size = queryLimits.listValues;
  const length = Math.max(1, Math.ceil(values.length / size));
  return Array.from({ length }, (_, at) => values.slice(at * size, (at + 1) * size));
}
