/** The rights of a token in a short form for people. */

import type { KeyRights, Rights } from "../tokens.ts";

const prefixTexts = ({ watch = [], read = [], write = [] }: KeyRights): string[] =>
  Object.entries({ write, read, watch }).flatMap(([action, list]) =>
    list.map((prefix) => `${action} ${prefix === "" ? "all keys" : prefix}`),
  );

/** For example `write app/, read public/, write cart/ in shop`. */
export function rightsText(rights: Rights): string {
  const { keyspaces = {}, monitor, admin } = rights;
  const others = Object.entries(keyspaces).flatMap(([name, own]) =>
    prefixTexts(own).map((text) => `${text} in ${name}`),
  );
  return [
    ...(admin ? ["admin"] : []),
    ...prefixTexts(rights),
    ...others,
    ...(monitor ? ["monitor"] : []),
  ].join(", ");
}
