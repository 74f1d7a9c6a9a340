/** The types of values after JSON has carried them. `stored-json.ts` has the same rules for the values themselves. */

/**
 * The type of `JSON.parse(JSON.stringify(value))`. It is `T` itself if JSON keeps such values. A `Date` becomes a string,
 * and `undefined` in an array becomes null. Types that a call rejects, such as a `Map` or a bigint, become `never`.
 */
export type JsonOf<T> = { kept: T; [changed: number]: Carried<T> }[Choice<T>];

/**
 * As an index, `any` selects the index signature. While `T` is a type parameter, the compiler ignores a branch that is
 * `any`. So generic code, such as a function that defines a kind for any type of value, can use a `JsonOf<T>` as a `T`.
 */
// oxlint-disable-next-line typescript/no-explicit-any
type Choice<T> = [T] extends [Carried<T>] ? "kept" : any;

type Scalar = string | number | boolean | null;
type Plain = Scalar | readonly Plain[] | { readonly [name: string]: Plain };

type Rejected =
  | bigint
  | symbol
  | ((...args: never[]) => unknown)
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | RegExp
  | ArrayBuffer
  | ArrayBufferView;

/** `Around` has an item for each tuple directly around `T`. */
type Carried<T, Around extends unknown[] = []> = unknown extends T
  ? T
  : T extends Plain | undefined | void
    ? T
    : T extends { toJSON(...args: never[]): infer Json }
      ? Carried<Json>
      : T extends Rejected
        ? never
        : T extends readonly unknown[]
          ? CarriedList<T, Around>
          : { [Name in keyof T]: Name extends symbol ? T[Name] : Carried<T[Name]> };

/** The compiler expands a mapped tuple at once. So arrays are not mapped, and a recursive tuple is followed four times. */
type CarriedList<T extends readonly unknown[], Around extends unknown[]> = T[number][] extends T
  ? T extends unknown[]
    ? NullForUndefined<Carried<T[number]>>[]
    : readonly NullForUndefined<Carried<T[number]>>[]
  : Around["length"] extends 4
    ? T
    : { [At in keyof T]: NullForUndefined<Carried<Required<T>[At], [...Around, 0]>> };

/** JSON has null in place of `undefined` in an array, and as the whole body of an answer. */
export type NullForUndefined<T> = unknown extends T ? T : T extends undefined ? null : T;

/** The parameters of a method for a caller in another process. A parameter that JSON would change accepts no value. */
export type JsonArguments<A extends readonly unknown[]> = {
  [At in keyof A]: { kept: A[At]; [changed: number]: JsonOnly<A[At]> }[Choice<A[At]>];
};

/** Keeps the members of a union that JSON keeps. */
type JsonOnly<T> = T extends Carried<T> ? T : never;

/** Like `NoInfer`, which TypeScript 5.2 lacks. */
export type NotInferred<T> = [T][T extends unknown ? 0 : never];

/** As a part of an intersection, it rejects an argument if JSON cannot carry a `T`. Generic code passes, as with `JsonOf`. */
export type CarriedOnly<T> = {
  kept: unknown;
  [rejected: number]: { readonly "JSON cannot carry this result; return plain data": never };
  // oxlint-disable-next-line typescript/no-explicit-any
}[[Lost<T>] extends [never] ? "kept" : any];

/** The members of `T` that a call rejects. It looks five levels deep, because a type may be recursive. */
type Lost<T, Around extends unknown[] = []> = unknown extends T
  ? never
  : T extends Plain | bigint | undefined | void | { toJSON(...args: never[]): unknown }
    ? never
    : T extends Rejected | PromiseLike<unknown>
      ? T
      : keyof Error extends keyof T
        ? T
        : Around["length"] extends 5
          ? never
          : Lost<
              T extends readonly unknown[] ? T[number] : T[keyof T & (string | number)],
              [...Around, 0]
            >;
