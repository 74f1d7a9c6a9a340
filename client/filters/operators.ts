/** The operators of a query. An operator has a symbol as its key, so no parsed JSON is an operator. A query checks the operands. */

/** Leaves a test out, as in `{ assignee: wanted ?? skip }`. A query rejects `undefined` and `null`. */
export const skip: unique symbol = Symbol.for("kv.skip");
export type Skip = typeof skip;

/** Another copy of the library knows this key too. */
export const testsKey: unique symbol = Symbol.for("kv.tests");

/** A `Date` compares as its ISO text. */
export type Operand = string | number | boolean | Date;

export interface CaseOptions {
  /** Ignores letter case. */
  readonly mode?: "insensitive" | undefined;
}

export interface GivenTest {
  readonly name: Exclude<keyof Operators<never>, symbol>;
  readonly operand?: unknown;
  readonly options?: unknown;
}

/** These types tell the compiler which fields a test fits. */
export type EqualityTest<V> = { readonly equals: V };
export type RangeTest<V> = { readonly bound: V };
export type ElementTest<V> = { readonly element: V };
export type TextTest = "text";
export type NullTest = "null";

/** One or more tests of a field. All must hold. */
export interface Operator<out Tests = unknown> {
  readonly [testsKey]: readonly (GivenTest & { readonly fits?: Tests })[];
}

type Chain<Tests> = Operator<Tests> & Operators<Tests>;

/** Each method returns a new operator with one more test. `skip` in place of an operand leaves that test out. */
export interface Operators<Tests> {
  equals<const V extends Operand | Skip>(
    value: V,
    options?: CaseOptions,
  ): Chain<Tests | EqualityTest<Exclude<V, Skip>>>;
  /** Like `!==`, it matches null and a missing field. */
  not<const V extends Operand | Skip>(
    value: V,
    options?: CaseOptions,
  ): Chain<Tests | EqualityTest<Exclude<V, Skip>>>;
  not<Inner>(operator: Operator<Inner>): Chain<Tests | Inner>;
  /** At most 1,000 values. An empty list matches nothing. */
  in<const V extends Operand = never>(
    values: readonly V[] | Skip,
    options?: CaseOptions,
  ): Chain<Tests | EqualityTest<Exclude<V, Skip>>>;
  notIn<const V extends Operand = never>(
    values: readonly V[] | Skip,
    options?: CaseOptions,
  ): Chain<Tests | EqualityTest<Exclude<V, Skip>>>;
  /** Also matches a missing field that has no default. */
  isNull(): Chain<Tests | NullTest>;
  isNotNull(): Chain<Tests | NullTest>;
  /** A bound matches only values of its own type. */
  lt<V extends Operand | Skip>(bound: V): Chain<Tests | RangeTest<Exclude<V, Skip>>>;
  lte<V extends Operand | Skip>(bound: V): Chain<Tests | RangeTest<Exclude<V, Skip>>>;
  gt<V extends Operand | Skip>(bound: V): Chain<Tests | RangeTest<Exclude<V, Skip>>>;
  gte<V extends Operand | Skip>(bound: V): Chain<Tests | RangeTest<Exclude<V, Skip>>>;
  startsWith(text: string | Skip, options?: CaseOptions): Chain<Tests | TextTest>;
  endsWith(text: string | Skip, options?: CaseOptions): Chain<Tests | TextTest>;
  contains(text: string | Skip, options?: CaseOptions): Chain<Tests | TextTest>;
  /** Matches an array with this element. */
  has<const V extends Operand | Skip>(
    element: V,
    options?: CaseOptions,
  ): Chain<Tests | ElementTest<Exclude<V, Skip>>>;
}

const names = [
  ...["equals", "not", "in", "notIn", "isNull", "isNotNull", "lt", "lte", "gt", "gte"],
  ...["startsWith", "endsWith", "contains", "has"],
] as GivenTest["name"][];

/** The methods use no `this`, so a program can take them out of `op`. */
function operatorsAfter(tests: readonly GivenTest[]): Operators<never> {
  const methods = names.map((name) => [
    name,
    (operand: unknown, options: unknown) => {
      const all = [...tests, { name, operand, options }];
      return Object.assign(operatorsAfter(all), { [testsKey]: all });
    },
  ]);
  return Object.fromEntries(methods) as Operators<never>;
}

/** Makes the operators of a query, as in `{ due: op.gte(monday).lt(friday) }`. */
export const op: Operators<never> = /* @__PURE__ */ operatorsAfter([]);

export const isOperator = (given: unknown): given is Operator =>
  typeof given === "object" && given !== null && testsKey in given;
