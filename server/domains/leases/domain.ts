/** Leases, locks and elections (`sessions.ts`). */

import type { Domain } from "../domain.ts";
import { leaseDeclarations } from "./operations.ts";
import { leaseRows } from "./rows.ts";
import { leaseOperations, leaseRejections } from "./log-operations.ts";

export const leases: Domain = {
  name: "leases",
  rows: leaseRows,
  operations: leaseOperations,
  rejections: leaseRejections,
  keyspaceDeclarations: leaseDeclarations,
};
