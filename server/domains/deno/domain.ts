/** Databases of Deno KV (`store/databases.ts`). */

import type { Domain } from "../domain.ts";
import { denoDeclarations } from "./routes/operations.ts";

export const deno: Domain = {
  name: "deno",
  keyspaceDeclarations: denoDeclarations,
};
