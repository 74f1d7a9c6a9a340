/** Leases, locks and elections (`sessions.ts`). */

import type { Domain } from "../domain.ts";
import { leaseDeclarations } from "./operations.ts";
import { leaseNeeds } from "../../state/keys/key-needs.ts";
import { leaseRows } from "./rows.ts";

export const leases: Domain = {
  name: "leases",
  rows: leaseRows,
  needs: leaseNeeds,
  keyspaceDeclarations: leaseDeclarations,
};
