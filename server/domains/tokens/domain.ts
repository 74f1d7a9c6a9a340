/** Access tokens (`tokens.ts`). */

import type { Domain } from "../domain.ts";
import { tokenDeclarations } from "./operations.ts";

export const tokens: Domain = {
  name: "tokens",
  declarations: tokenDeclarations,
};
