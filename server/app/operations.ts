/** All declarations of the features. The order is that of the commands in the help. */

import { sortedDeclarations, type Declaration } from "../api/operations/command.ts";
import { keyDeclarations } from "../features/keys/operations.ts";
import { denoDeclarations } from "../features/deno/operations.ts";
import { leaseDeclarations } from "../features/leases/operations.ts";
import { addJobOperation, jobDeclarations } from "../features/jobs/operations.ts";
import { seriesDeclarations } from "../features/series/commands.ts";
import { clusterDeclarations } from "../features/cluster/operations.ts";
import { keyspaceDeclarations } from "../features/keyspaces/operations.ts";
import { tokenDeclarations } from "../features/tokens/operations.ts";
import { standbyDeclarations } from "../features/standby/operations.ts";
import { objectDeclarations } from "../features/objects/operations.ts";
import { restoreDeclarations } from "../features/keyspaces/restore-operations.ts";
import { showShardMap } from "../features/keyspaces/shard-map.ts";
import { nodeDeclarations } from "./node-operations.ts";
import { indexDeclarations } from "../features/indexes/commands.ts";

/** Every keyspace has these paths. */
const ofKeyspaces = (declarations: readonly Declaration[]): Declaration[] =>
  declarations.map((each) =>
    "route" in each || "below" in each ? { ...each, scope: "keyspace" } : each,
  );

export const declared = sortedDeclarations([
  ...ofKeyspaces(keyDeclarations(addJobOperation)),
  ...ofKeyspaces(indexDeclarations),
  ...ofKeyspaces(leaseDeclarations),
  ...ofKeyspaces(jobDeclarations),
  ...ofKeyspaces(seriesDeclarations),
  ...ofKeyspaces(objectDeclarations),
  ...clusterDeclarations,
  ...keyspaceDeclarations,
  showShardMap,
  ...restoreDeclarations,
  ...tokenDeclarations,
  ...standbyDeclarations,
  ...ofKeyspaces(denoDeclarations),
  ...nodeDeclarations,
]);
