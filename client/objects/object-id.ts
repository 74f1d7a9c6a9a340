/** The ids of objects. An id is a segment of the keys of its object. */

import { fitsInKey } from "./stored-size.ts";

const idBytesMax = 512;

/** Null if `id` is an id. A keyspace with shards has one more rule, in `shard-fit.ts`. */
export function idProblem(id: unknown): string | null {
  if (fitsInKey(id, idBytesMax) && !id.includes("/")) return null;
  const given = typeof id === "string" ? JSON.stringify(id) : String(id);
  return `${given} is not an id; an id has 1 to ${idBytesMax} bytes, without \`/\``;
}
