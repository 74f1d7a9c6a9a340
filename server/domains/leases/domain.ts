/** Leases, locks and elections (`sessions.ts`). */

import type { Domain } from "../domain.ts";
import { leaseDeclarations } from "./operations.ts";

export const leases: Domain = {
  name: "leases",
  keyspaceDeclarations: leaseDeclarations,
};
