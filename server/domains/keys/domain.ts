/** Keys and their values: single keys, ranges, transactions, batches and watches. */

import type { Domain } from "../domain.ts";
import { keyDeclarations } from "./operations.ts";
import { heldDatesKey } from "../../state/rows/hidden-rows.ts";
import { keyOperations, keyRejections } from "./log-operations.ts";

export const keys: Domain = {
  name: "keys",
  rows: [{ prefix: heldDatesKey, owner: null, export: "derived", split: "copy" }],
  operations: keyOperations,
  rejections: keyRejections,
  keyspaceDeclarations: keyDeclarations,
};
