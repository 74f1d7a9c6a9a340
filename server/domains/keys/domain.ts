/** Keys and their values: single keys, ranges, transactions, batches and watches. */

import type { HttpOperation } from "../../api/operations/operation.ts";
import type { Domain } from "../domain.ts";
import { keyDeclarations } from "./operations.ts";
import { keyNeeds } from "../../state/keys/key-needs.ts";

export const keys = (addJob: HttpOperation): Domain => ({
  name: "keys",
  needs: keyNeeds,
  keyspaceDeclarations: keyDeclarations(addJob),
});
