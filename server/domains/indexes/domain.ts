/** Indexes of JSON values (`state/indexed-values.ts`). */

import type { Domain } from "../domain.ts";
import { indexDeclarations } from "./routes/commands.ts";
import { indexRules } from "./state/strict-indexes.ts";
import { indexLayer } from "./state/indexed-values.ts";
import { indexMachine } from "./state/index-machine.ts";
import { indexSliceKinds } from "./store/slice-kinds.ts";
import { indexReads } from "./state/index-reads.ts";
import { indexedLists } from "./store/listed-index.ts";
import { fieldIndexNeeds } from "./state/index-write-needs.ts";
import { port } from "./store/port.ts";
import { indexRows } from "./rows.ts";
import { indexRejections } from "./rejections.ts";
import { indexQuota } from "./quota.ts";

export const indexes: Domain = {
  name: "indexes",
  quota: indexQuota,
  rows: indexRows,
  needs: fieldIndexNeeds,
  rejections: indexRejections,
  keyspaceDeclarations: indexDeclarations,
  port,
  rules: { indexes: indexRules },
  layer: indexLayer,
  machine: indexMachine,
  slices: indexSliceKinds,
  view: indexReads,
  indexedLists,
};
