/** The members of the cluster, and the state of a node. */

import type { Domain } from "../domain.ts";
import { clusterDeclarations } from "./operations.ts";

export const cluster: Domain = {
  name: "cluster",
  declarations: clusterDeclarations,
};
