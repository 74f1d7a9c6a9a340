/**
 * The record of the nested fields of `initial` that methods or `migrate` have deleted from an object. A state lacks a field either because
 * the field is new in `initial`, or because the program has deleted it. Only a new field may be added (`stored-state.ts`).
 *
 * The record is a JSON array of paths, such as `[["coupons","WELCOME"]]`. A path of one name stands for all fields below that
 * name. The record is written only together with the state, so the revision of the state covers it.
 *
 * Its key is `KIND/ID{KIND/ID}/deleted`:
 *
 * - It is neither a state nor a row of the object, so releases without this record do not show it or overwrite it.
 * - It begins with the key of the state, so every token that may write the state may write the record.
 * - The braces give it the shard of the object.
 */

import { parseJson } from "../wire/users-json.ts";
import { isRecord } from "./argument-copy.ts";

export type FieldPath = readonly string[];

/** A longer record keeps only the first name of each path. */
const recordCharactersMax = 65_536;

export const deletedFieldsKey = (stateKey: string): string => `${stateKey}{${stateKey}}/deleted`;

export const includesPath = (paths: readonly FieldPath[], path: FieldPath): boolean =>
  paths.some((each) => each.length === path.length && each.every((name, at) => name === path[at]));

export class DeletedFields {
  readonly #paths: readonly FieldPath[];
  /** Each path as JSON. */
  readonly #texts: ReadonlySet<string>;

  /** A record that is missing or cannot be read counts as empty. */
  constructor(json = "[]") {
    this.#paths = pathsIn(json);
    this.#texts = new Set(this.#paths.map((path) => JSON.stringify(path)));
  }

  has(path: FieldPath): boolean {
    return [path, path.slice(0, 1)].some((each) => this.#texts.has(JSON.stringify(each)));
  }

  /** The record that also has `paths`. Null if this record has all of them. */
  jsonWith(paths: readonly FieldPath[]): string | null {
    const all = [...this.#paths, ...paths.filter((path) => !this.has(path))];
    if (all.length === this.#paths.length) return null;
    const json = JSON.stringify(all);
    if (json.length <= recordCharactersMax) return json;
    return JSON.stringify(Array.from(new Set(all.map(([name]) => name)), (name) => [name]));
  }
}

function pathsIn(json: string): FieldPath[] {
  try {
    return (parseJson(json) as FieldPath[]).filter((path) => Array.isArray(path));
  } catch {
    return [];
  }
}

/** The nested fields of `initial` that the state `before` has, and the state `after` lacks. Both states are JSON. */
export function deletedPaths(initial: object, before: string, after: string): FieldPath[] {
  const nested = nestedPathsOf(initial);
  if (nested.length === 0 || before === after) return [];
  const newState: unknown = parseJson(after);
  const missing = nested.filter((path) => !hasField(newState, path));
  if (missing.length === 0) return [];
  const oldState: unknown = parseJson(before);
  return missing.filter((path) => hasField(oldState, path));
}

const fieldOf = (value: unknown, name: string): unknown =>
  isRecord(value) && Object.hasOwn(value, name) ? value[name] : undefined;

const hasField = (state: unknown, path: FieldPath): boolean =>
  path.reduce(fieldOf, state) !== undefined;

const nestedPaths = new WeakMap<object, readonly FieldPath[]>();

function nestedPathsOf(initial: object): readonly FieldPath[] {
  let paths = nestedPaths.get(initial);
  if (paths === undefined) {
    paths = [...pathsBelow(initial, [])].filter((path) => path.length > 1);
    nestedPaths.set(initial, paths);
  }
  return paths;
}

function* pathsBelow(value: unknown, path: FieldPath): Generator<FieldPath> {
  yield path;
  if (!isRecord(value)) return;
  for (const [name, field] of Object.entries(value)) yield* pathsBelow(field, [...path, name]);
}
