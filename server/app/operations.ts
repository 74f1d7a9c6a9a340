/** All declarations of the domains. The help lists the commands in this order. */

import { sortedDeclarations, type Declaration } from "../api/operations/command.ts";
import { keyDeclarations } from "../domains/keys/operations.ts";
import { denoDeclarations } from "../domains/deno/routes/operations.ts";
import { leaseDeclarations } from "../domains/leases/operations.ts";
import { addJobOperation, jobDeclarations } from "../domains/jobs/routes/operations.ts";
import { seriesDeclarations } from "../domains/series/routes/commands.ts";
import { clusterDeclarations } from "../domains/cluster/operations.ts";
import { keyspaceDeclarations } from "../domains/keyspaces/operations.ts";
import { tokenDeclarations } from "../domains/tokens/operations.ts";
import { standbyDeclarations } from "../domains/standby/operations.ts";
import { objectDeclarations } from "../domains/objects/routes/operations.ts";
import { restoreDeclarations } from "../domains/keyspaces/restore-operations.ts";
import { showShardMap } from "../domains/keyspaces/shard-map.ts";
import { streamDeclarations } from "../domains/streams/routes/operations.ts";
import { streamToolDeclarations } from "../domains/streams/routes/commands.ts";
import { nodeDeclarations } from "./node-operations.ts";
import { indexDeclarations } from "../domains/indexes/routes/commands.ts";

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
  ...ofKeyspaces(streamDeclarations),
  ...ofKeyspaces(objectDeclarations),
  ...ofKeyspaces(streamToolDeclarations),
  ...clusterDeclarations,
  ...keyspaceDeclarations,
  showShardMap,
  ...restoreDeclarations,
  ...tokenDeclarations,
  ...standbyDeclarations,
  ...ofKeyspaces(denoDeclarations),
  ...nodeDeclarations,
]);
