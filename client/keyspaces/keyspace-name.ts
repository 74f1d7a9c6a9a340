/** The names of keyspaces. A name is a segment of each path, so a wrong one must never be sent. */

import { badArgument } from "../values/error.ts";

/** The keyspace that every cluster has. */
export const nameOfDefault = "default";

/** Throws `bad_request` unless a keyspace can have this name. */
export function checkKeyspaceName(name: unknown): void {
  if (typeof name === "string" && /^[a-z0-9][a-z0-9_-]{0,62}$/.test(name)) return;
  const shown = typeof name === "string" ? JSON.stringify(name) : `a value of type ${typeof name}`;
  const rule = "use 1 to 63 of a-z, 0-9, - and _, beginning with a letter or digit";
  throw badArgument(`${shown} is not the name of a keyspace; ${rule}`, "keyspace");
}
