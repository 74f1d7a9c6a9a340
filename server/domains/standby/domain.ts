/** Standbys, and the other followers of the log. */

import type { Domain } from "../domain.ts";
import { standbyDeclarations } from "./operations.ts";

export const standby: Domain = {
  name: "standby",
  declarations: standbyDeclarations,
};
