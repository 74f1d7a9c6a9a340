/** The forms of ids, and of the names of kinds and methods. An id is a segment of the keys of its object. */

import { fitsInKey } from "./stored-size.ts";

export const kindForm: RegExp = /^[a-z][a-z0-9-]{0,62}$/;
export const methodForm: RegExp = /^[A-Za-z]\w{0,62}$/;
const idBytesMax = 512;

/** Null if `name` can be the name of a kind. */
export function kindNameProblem(name: unknown): string | null {
  if (typeof name === "string" && kindForm.test(name)) return null;
  const form = "lower-case letters, digits and hyphens, such as shopping-cart";
  return `"${String(name)}" cannot be the name of a kind; use ${form}`;
}

/** Null if `id` is an id. A keyspace with shards has one more rule, in `shard-fit.ts`. */
export function idProblem(id: unknown): string | null {
  if (fitsInKey(id, idBytesMax) && !id.includes("/")) return null;
  const shown = typeof id === "string" && id.length > 60 ? `${id.slice(0, 60)}…` : id;
  const given = typeof shown === "bigint" ? shown : JSON.stringify(shown);
  return `${given} is not an id; an id has 1 to ${idBytesMax} bytes, without \`/\``;
}

/** Null if a client can name the object in a URL. `fetch` removes the segments `.` and `..`, also if they are escaped. */
export const remoteIdProblem = (id: unknown): string | null =>
  id === "." || id === ".."
    ? `the id "${id}" cannot be part of a URL; use another one`
    : idProblem(id);

/** A promise that resolves to an object calls its `then`. */
export const isMethodName = (name: string): boolean => methodForm.test(name) && name !== "then";
