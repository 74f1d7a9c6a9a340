/** The keyspaces that a token sees in the list. */

import type { KeyspacePort } from "../../store/keyspaces.ts";
import type { Rights } from "../../store/tokens.ts";
import { wrappedMethods } from "./forward.ts";
import { keyspaceNeeds } from "./needs.ts";
import { concerns } from "./rights.ts";

export function keyspacesFor(port: KeyspacePort, rights: Rights): KeyspacePort {
  return {
    ...wrappedMethods(port, keyspaceNeeds, (forward) => forward),
    async list() {
      const found = await port.list();
      if (!found.ok) return found;
      return { ok: true, keyspaces: found.keyspaces.filter(({ name }) => concerns(rights, name)) };
    },
  };
}
