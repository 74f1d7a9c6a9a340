/** The rights of a token in a short form for people. */

import type { Rights } from "../tokens.ts";

/** For example `write app/, read public/`. */
export function rightsText({ watch = [], read = [], write = [], monitor, admin }: Rights): string {
  const prefixes = Object.entries({ write, read, watch }).flatMap(([action, list]) =>
    list.map((prefix) => `${action} ${prefix === "" ? "all keys" : prefix}`),
  );
  return [...(admin ? ["admin"] : []), ...prefixes, ...(monitor ? ["monitor"] : [])].join(", ");
}
