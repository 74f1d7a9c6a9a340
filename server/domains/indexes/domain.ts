/** Indexes of JSON values (`state/indexed-values.ts`). */

import type { Domain } from "../domain.ts";
import { indexDeclarations } from "./routes/commands.ts";

export const indexes: Domain = {
  name: "indexes",
  keyspaceDeclarations: indexDeclarations,
};
