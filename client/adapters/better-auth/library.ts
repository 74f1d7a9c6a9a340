/**
 * The parts of Better Auth that the database uses. The types are written out, and the package is loaded by the first call of
 * the database. So a program without Better Auth can import, bundle and type-check `kv/client/better-auth`.
 */

import { badArgument, reasonIn } from "../../values/error.ts";

export type Row = Readonly<Record<string, unknown>>;

export interface Field {
  readonly type: unknown;
  /** The name in the stored row, if it differs from the name in the schema. */
  readonly fieldName?: string | undefined;
  readonly unique?: boolean | undefined;
  readonly index?: boolean | undefined;
  /** `model` and `field` are names in the schema. */
  readonly references?:
    | { readonly model: string; readonly field: string; readonly onDelete?: string | undefined }
    | undefined;
}

export interface Model {
  readonly modelName: string;
  readonly fields: Readonly<Record<string, Field>>;
  readonly indexes?:
    | readonly { readonly fields: readonly string[]; readonly unique?: boolean | undefined }[]
    | undefined;
}

export type Schema = Readonly<Record<string, Model>>;

/** One test of a filter. All `AND` clauses must match, and so must one of the `OR` clauses. */
export interface Clause {
  /** The name in the stored row. */
  readonly field: string;
  readonly operator: string;
  /** Better Auth does not check it, so it may be any part of a request. */
  readonly value: unknown;
  readonly connector: string;
  readonly mode?: string | undefined;
}

/** The arguments of a call. `model` is the name of the table, and `modelKey` is its name in the schema. */
export interface Target {
  readonly model: string;
  readonly modelKey?: string | undefined;
  readonly where?: readonly Clause[] | undefined;
}

export interface AdapterContext {
  readonly schema: Schema;
  readonly getFieldName: (name: { model: string; field: string }) => string;
}

/** The methods that Better Auth and its plugins call, except for `transaction`. */
export const adapterMethods = [
  ...["create", "findOne", "findMany", "count", "update", "updateMany"],
  ...["delete", "deleteMany", "consumeOne", "incrementOne"],
] as const;

export type Adapter = Readonly<
  Record<(typeof adapterMethods)[number], (given: unknown) => Promise<unknown>>
>;

/** It adds names, defaults, ids, conversions and joins to the methods of a database. */
export type AdapterFactory = (parts: {
  config: object;
  adapter: (context: AdapterContext) => object;
}) => (options: object) => Adapter;

export async function loadAdapterFactory(): Promise<AdapterFactory> {
  // Inside `try`, bundlers accept a package that is not installed.
  try {
    // oxlint-disable-next-line typescript/ban-ts-comment, typescript/prefer-ts-expect-error
    // @ts-ignore The package of kv is built without the types of Better Auth.
    const library = await import("better-auth/adapters");
    return library.createAdapterFactory as unknown as AdapterFactory;
  } catch (cause) {
    const detail = `the package better-auth cannot be loaded${reasonIn(cause)}; install it beside kv`;
    throw badArgument(detail, "database", { cause });
  }
}
