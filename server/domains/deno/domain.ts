/** Databases of Deno KV (`store/databases.ts`). */

import type { Domain } from "../domain.ts";
import { denoDeclarations } from "./routes/operations.ts";
import { denoCommand } from "./state/deno-execution.ts";
import { denoResultCodec } from "./state/deno-codec.ts";
import { port } from "./store/port.ts";
import { denoRows } from "./rows.ts";

export const deno: Domain = {
  name: "deno",
  rows: denoRows,
  keyspaceDeclarations: denoDeclarations,
  port,
  commands: [denoCommand],
  results: [denoResultCodec],
};
