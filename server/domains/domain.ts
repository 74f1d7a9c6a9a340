/** Everything that a domain declares. `server/app/domains.ts` lists the domains, and the core knows them only through that list. */

import type { Declaration } from "../api/operations/command.ts";

export interface Domain {
  readonly name: string;
  /** The routes and commands that concern the whole cluster. */
  readonly declarations?: readonly Declaration[];
  /** The routes that every keyspace has, and their commands. */
  readonly keyspaceDeclarations?: readonly Declaration[];
}
