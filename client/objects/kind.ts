/**
 * The definition of a kind of objects, and the calls of its methods. `object()` of `kv/service` makes a `Kind`. The calls are in
 * `object-calls.ts`.
 */

import type { StandardSchema } from "../values/codec.ts";

/** The arguments of a method are JSON. */
export type ObjectMethod<S> = (self: Self<S>, ...args: never[]) => unknown;

export type ObjectMethods<S> = Readonly<Record<string, ObjectMethod<S>>>;

/** Methods that return promises are type errors, because such a call always fails. */
export type AtOnce<M> = {
  readonly [N in keyof M]: M[N] extends (...args: never[]) => infer R
    ? IsPromise<R> extends true
      ? "a method has to return at once"
      : M[N]
    : M[N];
};

/** False for `any` and `never`, which a method may also return. */
type IsPromise<R> = 0 extends 1 & R
  ? false
  : [R] extends [never]
    ? false
    : [R] extends [PromiseLike<unknown>]
      ? true
      : false;

/** Objects with equal methods, such as all counters. */
export interface Kind<S = unknown, M = unknown> {
  readonly name: string;
  readonly initial: S;
  readonly methods: M;
  /** By method: one schema for each argument. */
  readonly args?: Readonly<Record<string, readonly StandardSchema[]>>;
  /** The other kinds to which methods send messages, and the queues to which they add jobs. */
  readonly sendsTo?: readonly string[];
}

/** The first argument of a method. */
export interface Self<S> {
  readonly id: string;
  /** JSON. What is changed in it, or put in its place, is kept when the method returns. */
  state: S;
  /** For data that grows: each row is written and read alone. */
  readonly rows: ObjectRows;
  /** Milliseconds since 1970, and never before the newest entry of the log. */
  readonly now: number;
  /** Writes an ordinary key together with the object. The value is stored as JSON. */
  also(key: string, value: unknown): void;
}

export interface ObjectRows {
  // The caller names the type, as with `JSON.parse`.
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters
  get<T>(key: string): T | undefined;
  /** The value is stored as JSON. */
  set(key: string, value: unknown): void;
  delete(key: string): void;
  /** In the order of the keys. Throws `too_large` if that would be more than 10,000 rows: use `limit` and `after` then. */
  list<T>(options?: RowsOptions): [key: string, value: T][];
}

export interface RowsOptions {
  readonly prefix?: string;
  /** The smallest key. */
  readonly start?: string;
  /** Only keys before this one. */
  readonly end?: string;
  /** The last key of the page before. The list continues after it, or with `reverse` before it. */
  readonly after?: string | undefined;
  readonly limit?: number;
  /** Begin with the last key. */
  readonly reverse?: boolean;
}

/** An object as a program calls it: its methods without `self`. Each call resolves to what the method returns. */
export type Stub<M> = {
  readonly [N in keyof M]: M[N] extends (self: never, ...args: infer A) => infer R
    ? (...args: A) => Promise<R>
    : never;
};
