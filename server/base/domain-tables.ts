/**
 * The way from the list of domains to the core, which imports no domain.
 *
 * `server/app/domains.ts` hands its list to `useDomains`, once in a process. A part of the core that needs the declarations of
 * the domains builds its own table from that list, with `domainTable`. So only the list decides the order of the domains, and
 * never the order of imports.
 */

import { assert } from "./assert.ts";

let listed: readonly object[] | null = null;

export function useDomains(domains: readonly object[]): void {
  assert(listed === null, "a process has one list of domains");
  listed = domains;
}

/**
 * Returns a function that builds the table at its first call. Do not call it while a module loads, because the list imports the core.
 * The parameter of `build` names the part of a declaration that the table reads. `Domain` (`server/domains/domain.ts`) must extend it.
 */
export function domainTable<Table extends object>(
  build: (domains: readonly never[]) => Table,
): () => Table {
  let table: Table | undefined;
  const built = (): Table => {
    assert(listed !== null, "the program has imported server/app/domains.ts");
    return build(listed as readonly never[]);
  };
  return () => (table ??= built());
}
