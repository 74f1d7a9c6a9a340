/** Keyspaces and their shards. */

import type { Domain } from "../domain.ts";
import { keyspaceDeclarations } from "./operations.ts";
import { restoreDeclarations } from "./restore-operations.ts";
import { showShardMap } from "./shard-map.ts";
import { catalogPrefix } from "../../state/catalog/catalog-command.ts";

export const keyspaces: Domain = {
  name: "keyspaces",
  rows: [{ prefix: catalogPrefix, owner: null, export: "derived", split: "drop" }],
  declarations: [...keyspaceDeclarations, showShardMap, ...restoreDeclarations],
};
