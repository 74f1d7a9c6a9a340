/**
 * Query parameters. Each route names the parameters that it takes, and rejects all others: a misspelled
 * parameter that is ignored would change what the request does.
 */

import { Buffer } from "node:buffer";
import { type Result, badRequest, shownName } from "../store/failure.ts";

export type Parameters = ReadonlyMap<string, string>;

const none: Parameters = new Map();

/** Returns undefined if an escape is invalid. In queries, unlike in paths, `+` means a space. */
function decode(text: string): string | undefined {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    return undefined;
  }
}

/**
 * Parses `query`, without its question mark. `names` are the parameters that the route takes once. One more parameter,
 * `listName`, may be given several times, and `list` has its values.
 */
export function parseQuery(
  query: string,
  names: readonly string[],
  listName?: string,
): Result<{ readonly parameters: Parameters; readonly list?: readonly string[] }> {
  if (query === "") return { ok: true, parameters: none };
  const parameters = new Map<string, string>();
  const list: string[] = [];
  for (const pair of query.split("&")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const name = decode(equals < 0 ? pair : pair.slice(0, equals));
    const value = equals < 0 ? "" : decode(pair.slice(equals + 1));
    if (name === undefined) {
      return badRequest("the name of a parameter has an invalid escape; write `%` as %25");
    }
    if (!names.includes(name) && name !== listName) return unknownParameter(shownName(name), names);
    if (value === undefined) {
      return badRequest(`the value of \`${name}\` has an invalid escape; write \`%\` as %25`, name);
    }
    if (parameters.has(name)) return badRequest(`\`${name}\` is given twice; give it once`, name);
    if (name === listName) list.push(value);
    else parameters.set(name, value);
  }
  return listName === undefined ? { ok: true, parameters } : { ok: true, parameters, list };
}

function unknownParameter(name: string, names: readonly string[]) {
  const advice = names.length === 0 ? "this request takes none" : `use ${names.join(", ")}`;
  return badRequest(`there is no parameter \`${name}\` here; ${advice}`, name);
}

/**
 * A cursor is the last key, prefix or name of a page, encoded. It needs no state on the node, so it stays valid when
 * rows are deleted, and on other nodes.
 */
export const cursorAfter = (last: string): string => Buffer.from(last).toString("base64url");

/** The `cursor` of an answer if the list continues after `last`. */
export const cursorIf = (last: string | null): { readonly cursor?: string } =>
  last === null ? {} : { cursor: cursorAfter(last) };
