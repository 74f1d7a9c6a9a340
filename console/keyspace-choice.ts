/** The keyspace in which the views of data work. It is a part of the address: `#keys?keyspace=shop`. */

import { nameOfDefault } from "../client/keyspaces/keyspace-name.ts";
import { compareAsNodes } from "../client/wire/key-order.ts";
import type { PlainRights, TokenRights } from "./access.ts";

let chosen = nameOfDefault;

export const chosenKeyspace = (): string => chosen;

/** Call it before a view opens. The name must be valid, because it becomes a part of paths. */
export function chooseKeyspace(name: string): void {
  chosen = name;
}

/** The path of a route of data, such as `/v1/kv`, in the chosen keyspace. */
export const dataPath = (path: string): string =>
  chosen === nameOfDefault ? path : `/keyspaces/${chosen}${path}`;

/** The prefixes that a token has in one keyspace, the strongest right first. */
export function grantedIn(
  rights: TokenRights,
  keyspace: string,
): Readonly<Record<"writable" | "readable" | "watchable", readonly string[]>> {
  const own: PlainRights =
    keyspace === nameOfDefault ? rights : (rights.keyspaces?.[keyspace] ?? {});
  const { write = [], read = [], watch = [] } = own;
  const readable = rights.admin || rights.backup ? [""] : [...write, ...read];
  return { writable: rights.admin ? [""] : write, readable, watchable: [...readable, ...watch] };
}

/** The keys of `granted` that begin with `begin`, as sorted prefixes of which none begins with another. */
export function readablePrefixes(granted: readonly string[], begin: string): string[] {
  if (granted.some((prefix) => begin.startsWith(prefix))) return [begin];
  const below = [...new Set(granted)].filter((prefix) => prefix.startsWith(begin));
  const isCovered = (own: string): boolean =>
    below.some((other) => other !== own && own.startsWith(other));
  return below.filter((prefix) => !isCovered(prefix)).sort(compareAsNodes);
}

/** The keyspaces in which a token can see data, `default` first. `listed` matters only with `admin` or `backup`. */
export function usableKeyspaces(rights: TokenRights, listed: readonly string[]): string[] {
  const names = rights.admin || rights.backup ? listed : Object.keys(rights.keyspaces ?? {}).sort();
  return [nameOfDefault, ...names].filter((name) => grantedIn(rights, name).watchable.length > 0);
}

/** The keyspace that the tabs lead to: the chosen one, unless the token has rights only in others. */
export function keyspaceOfTabs(rights: TokenRights, current: string): string {
  if (grantedIn(rights, current).watchable.length > 0) return current;
  return usableKeyspaces(rights, [])[0] ?? current;
}
