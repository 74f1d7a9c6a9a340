/** The names of keyspaces. A name is a segment of each path, so a wrong one must never be sent. */

import { badArgument } from "../values/error.ts";

/** The keyspace that every cluster has. */
export const nameOfDefault = "default";

/** Null if a keyspace can have this name. */
export function keyspaceNameProblem(name: unknown): string | null {
  if (typeof name === "string" && /^[a-z0-9][a-z0-9_-]{0,62}$/.test(name)) return null;
  const shown =
    typeof name === "string" ? JSON.stringify(name.slice(0, 80)) : `a value of type ${typeof name}`;
  const rule = "use 1 to 63 of a-z, 0-9, - and _, beginning with a letter or digit";
  return `${shown} is not the name of a keyspace; ${rule}`;
}

/** Throws `bad_request` unless a keyspace can have this name. */
export function checkKeyspaceName(name: unknown): void {
  const problem = keyspaceNameProblem(name);
  if (problem !== null) throw badArgument(problem, "keyspace");
}
