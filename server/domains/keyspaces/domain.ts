/** Keyspaces and their shards. */

import type { Domain } from "../domain.ts";
import { keyspaceDeclarations } from "./operations.ts";
import { restoreDeclarations } from "./restore-operations.ts";
import { showShardMap } from "./shard-map.ts";

export const keyspaces: Domain = {
  name: "keyspaces",
  declarations: [...keyspaceDeclarations, showShardMap, ...restoreDeclarations],
};
