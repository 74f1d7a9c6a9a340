/** The types with which the compiler checks the fields of an index and the values in a query. */

export type FieldValue = null | boolean | number | string;

/** A value such as a `Date` is stored as the result of its `toJSON`. */
type Stored<T> = T extends { toJSON(): infer Json } ? Json : T;

/** A type may be recursive, so the compiler checks only this many names of a path. */
type CheckedNames = 4;

/** The paths in `T` that lead to a `FieldValue`, such as `address.city` or `orders[].sku`. */
type Paths<T, Above extends readonly unknown[] = []> = unknown extends T
  ? string
  : T extends FieldValue | undefined | bigint | readonly unknown[]
    ? never
    : Above["length"] extends CheckedNames
      ? string
      : { [Name in keyof T & string]: PathsFrom<Name, Stored<T[Name]>, Above> }[keyof T & string];

type PathsFrom<Name extends string, Value, Above extends readonly unknown[]> =
  | PathsAt<Name, Value, Above>
  | (unknown extends Value
      ? `${Name}[]` | `${Name}[].${string}`
      : Value extends readonly (infer Element)[]
        ? Exclude<PathsAt<`${Name}[]`, Stored<Element>, Above>, `${string}[]${string}[]${string}`>
        : never);

type PathsAt<Name extends string, Value, Above extends readonly unknown[]> =
  | (unknown extends Value ? Name : Value extends NonNullable<FieldValue> ? Name : never)
  | `${Name}.${Paths<Value, [...Above, Name]>}`;

/** The fields of an index of values of the type `T`. */
export type IndexFields<T> = readonly [Paths<T>, ...Paths<T>[]];

type Member<T, Name> = unknown extends T
  ? unknown
  : T extends object
    ? Name extends keyof T
      ? Stored<T[Name]>
      : undefined
    : undefined;

/** A lone value counts as one element. */
type Elements<T> = T extends readonly (infer Element)[] ? Stored<Element> : T;

type PartAt<T, Name> = Name extends `${infer List}[]` ? Elements<Member<T, List>> : Member<T, Name>;

/** Missing fields, arrays and objects count as null. */
type Indexed<T> = unknown extends T ? FieldValue : T extends FieldValue ? T : null;

type ValueAt<T, Path> = Path extends `${infer Name}.${infer Rest}`
  ? ValueAt<PartAt<T, Name>, Rest>
  : Indexed<PartAt<T, Path>>;

/** Stands for a field with `[]` in `FieldValues`. `equals` must have a value for it. */
export interface ElementField<T = unknown> {
  readonly element: T;
}

/** The types of the `Fields` of `T`, as a tuple. */
export type FieldValues<T, Fields extends readonly unknown[]> = {
  readonly [At in keyof Fields]: Fields[At] extends `${string}[]${string}`
    ? ElementField<NonNullable<ValueAt<T, Fields[At]>>>
    : ValueAt<T, Fields[At]>;
};

/** A bound need not be a value that the field can have. */
type Bound<T> = T extends string ? string : T extends number ? number : Extract<T, boolean>;

interface Bounds<T> {
  /** The lowest value of the first field that `equals` does not fix. Bounds select only values of their own type. */
  readonly start?: Bound<T> | undefined;
  /** The first value after the range. */
  readonly end?: Bound<T> | undefined;
  /** Selects the texts that begin with this text, in place of `start` and `end`. */
  readonly startsWith?: (T extends string ? string : never) | undefined;
}

type Equals<Fixed extends readonly unknown[]> = Fixed extends readonly []
  ? { readonly equals?: readonly [] }
  : { readonly equals: Readonly<Fixed> };

/** The tuples of the first 0, 1, 2, … of the `Values`. */
type Prefixes<Values extends readonly unknown[]> = Values extends readonly [...infer First, unknown]
  ? Readonly<Values> | Prefixes<First>
  : readonly [];

/** `Needed` has the values up to the element of an array. */
type VaryingEquals<
  Values extends readonly unknown[],
  Needed extends readonly unknown[],
> = Needed extends readonly []
  ? { readonly equals?: Prefixes<Values> }
  : { readonly equals: Extract<Prefixes<Values>, readonly [...Needed, ...unknown[]]> };

/** `equals` has the values of the first fields, and `start` and `end` bound the next field. Without a bound, the number of values may vary. */
export type IndexSelection<
  Values extends readonly unknown[],
  Fixed extends readonly unknown[] = [],
  Needed extends readonly unknown[] = [],
> = number extends Values["length"]
  ? { readonly equals?: readonly FieldValue[] } & Bounds<FieldValue>
  : Values extends readonly [infer Next, ...infer Rest]
    ? [Next] extends [ElementField<infer Element>]
      ? IndexSelection<Rest, [...Fixed, Element], [...Fixed, Element]>
      : | ([Extract<Rest[number], ElementField>] extends [never]
            ? Equals<Fixed> & Bounds<Next>
            : never)
        | IndexSelection<Rest, [...Fixed, Next], Needed>
    : VaryingEquals<Fixed, Needed> & Bounds<never>;
