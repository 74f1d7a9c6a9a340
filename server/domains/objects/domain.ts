/** Replicated objects. Their state is plain keys, and their methods run in a service (`node/service/`). */

import type { Domain } from "../domain.ts";
import { objectDeclarations } from "./routes/operations.ts";
import { port } from "./store/port.ts";
import { objectQuota } from "./quota.ts";

export const objects: Domain = {
  name: "objects",
  quota: objectQuota,
  port,
  keyspaceDeclarations: objectDeclarations,
};
