/** Keys and their values: single keys, ranges, transactions, batches and watches. */

import type { HttpOperation } from "../../api/operations/operation.ts";
import type { Domain } from "../domain.ts";
import { keyDeclarations } from "./operations.ts";

export const keys = (addJob: HttpOperation): Domain => ({
  name: "keys",
  keyspaceDeclarations: keyDeclarations(addJob),
});
