/** Access tokens (`tokens.ts`). */

import type { Domain } from "../domain.ts";
import { tokenDeclarations } from "./operations.ts";
import { tokenKeyStart } from "../../api/access/token-table.ts";
import { dataOfSessions } from "../../store/row-transfer.ts";

export const tokens: Domain = {
  name: "tokens",
  rows: [{ prefix: tokenKeyStart, owner: null, export: dataOfSessions, split: "drop" }],
  declarations: tokenDeclarations,
};
