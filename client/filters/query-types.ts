/** The types with which the compiler checks the fields, the values and the operators of a query. */

import type { RecencyOptions } from "../requests/options.ts";
import type { Scalar } from "../wire/query.ts";
import type {
  ElementTest,
  EqualityTest,
  NullTest,
  Operand,
  Operator,
  RangeTest,
  Skip,
  TextTest,
} from "./operators.ts";

/** A type may be recursive, so the compiler checks only this many names of a path. */
type CheckedNames = 4;

/** The paths in `T` that lead to a field, such as `address.city` or `orders[].sku`. */
type Paths<T, Above extends readonly unknown[] = []> = unknown extends T
  ? string
  : T extends Operand | null | undefined | bigint | readonly unknown[]
    ? never
    : Above["length"] extends CheckedNames
      ? string
      : { [Name in keyof T & string]: PathsFrom<Name, T[Name], Above> }[keyof T & string];

type PathsFrom<Name extends string, V, Above extends readonly unknown[]> = unknown extends V
  ? Name | `${Name}.${string}`
  : V extends Operand
    ? Name
    : V extends readonly (infer Element)[]
      ? Name | `${Name}[].${Paths<Element, [...Above, Name]>}`
      : (V extends object ? Name : never) | `${Name}.${Paths<V, [...Above, Name]>}`;

type Member<T, Name> = unknown extends T
  ? unknown
  : T extends object
    ? Name extends keyof T
      ? T[Name]
      : undefined
    : undefined;

type Elements<T> = unknown extends T ? unknown : T extends readonly (infer E)[] ? E : never;

type At<T, Path> = Path extends `${infer Name}.${infer Rest}`
  ? Name extends `${infer List}[]`
    ? At<Elements<Member<T, List>>, Rest>[]
    : At<Member<T, Name>, Rest>
  : Member<T, Path>;

type Operands<V> = unknown extends V ? Operand : Extract<V, Operand>;

/** A bound need not be a value that the field can have. A text may hold a date. */
type Bound<V> = V extends string ? string | Date : V extends number ? number : Extract<V, Date>;

/** An array or an object equals no value. */
type TestsOf<V> = unknown extends V
  ? unknown
  : V extends readonly (infer Element)[]
    ? NullTest | ElementTest<Operands<Element>>
    : V extends Operand
      ? NullTest | (V extends string ? TextTest : never)
      : V extends object
        ? NullTest
        : never;

type OperatorOf<V> = Operator<TestsOf<V> | EqualityTest<Operands<V>> | RangeTest<Bound<V>>>;

/** `KEY` stands for the key, without the prefix of the store. */
type Tested<T> = Paths<T> | "KEY";
type TypeOf<T, Path> = Path extends "KEY" ? string : At<T, Path>;

interface Groups<Part, InAnd = Part> {
  readonly AND?: InAnd | readonly InAnd[] | Skip;
  readonly OR?: Part | readonly Part[] | Skip;
  /** None of these filters matches. */
  readonly NOT?: Part | readonly Part[] | Skip;
}

/** The filter of a store whose fields the compiler does not know. */
interface OpenWhere {
  readonly [field: string]: Operand | Operator | Skip | OpenWhere | readonly OpenWhere[];
}

/** A filter in `AND`, `OR` or `NOT`. It takes only operators, so that no parsed JSON can be such a filter. */
export type WhereGroup<T, Left = never> =
  string extends Paths<T>
    ? OpenWhere
    : { readonly [Path in Tested<T>]?: OperatorOf<TypeOf<T, Path>> | Left } & Groups<
        WhereGroup<T>,
        WhereGroup<T, Left>
      >;

/** All its tests must hold. A plain value is an equality. */
export type Where<T> =
  string extends Paths<T>
    ? OpenWhere
    : {
        readonly [Path in Tested<T>]?:
          | Operands<TypeOf<T, Path>>
          | OperatorOf<TypeOf<T, Path>>
          | Skip;
      } & Groups<WhereGroup<T>, WhereGroup<T, Skip>>;

/** The fields that have a value of the type `Kind`. */
export type FieldOf<T, Kind = Operand> =
  string extends Paths<T>
    ? string
    : Paths<T> extends infer Path extends string
      ? Path extends unknown
        ? [Extract<Operands<At<T, Path>>, Kind>] extends [never]
          ? never
          : Path
        : never
      : never;

type Direction = "asc" | "desc";

interface Sorting {
  readonly sort: Direction;
  /** By default, null is the smallest value. */
  readonly nulls?: "first" | "last" | undefined;
  /** Ignores letter case and accents. */
  readonly mode?: "insensitive" | undefined;
}

export type OrderBy<T> = { readonly [Path in FieldOf<T> | "KEY"]?: Direction | Sorting };

export interface Filter<T> extends RecencyOptions {
  /** It may be left out, but it may not be `undefined`. */
  readonly where?: Where<T>;
  /** Leaves out the keys with a slash, such as the keys of a nested store. */
  readonly flat?: boolean | undefined;
  /** Maximum number of keys that a node scans. Default: 50,000. */
  readonly scanMax?: number | undefined;
}

export interface FindQuery<T> extends Filter<T> {
  /** At most four fields. The key breaks ties, and is the default order. */
  readonly orderBy?: OrderBy<T> | readonly OrderBy<T>[] | undefined;
  /** At most 1,000. Without it, the call rejects if more keys match. */
  readonly limit?: number | undefined;
  /** The cursor of a page or an item with the same order. Null is the beginning. */
  readonly cursor?: string | null | undefined;
}

export interface TotalsQuery<T, By> extends Filter<T> {
  readonly by?: By | undefined;
  readonly sum?: FieldOf<T, number> | undefined;
}

export interface FoundPage<Item> {
  readonly items: (Item & { readonly cursor: string })[];
  /** Continues after this page. Undefined after the last page. */
  readonly cursor: string | undefined;
  /** The number of keys that the nodes have read. */
  readonly scanned: number;
  /** The fields of the index that the nodes have used, or null. */
  readonly index: readonly string[] | null;
  /** A watch with this `since` misses no change after the page. */
  readonly revisions: readonly number[];
}

type Grouped<V> = unknown extends V
  ? Scalar
  : V extends Date
    ? string
    : V extends Scalar
      ? V
      : null;

export interface Total<T, By> {
  /** The value of the field `by`, with a `Date` as its ISO text. Null without `by`. */
  readonly value: [By] extends [never] ? null : Grouped<At<T, By>>;
  readonly count: number;
  /** The sum of the numbers in the field `sum`. */
  readonly sum: number;
}
