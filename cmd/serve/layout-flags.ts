/** The flags that only `kv cluster` has. `cluster-layout.ts` reads them. */

import type { FlagValues } from "../../node/config/flag.ts";

export const layoutFlags = {
  nodes: {
    value: "N",
    help: "Number of nodes; a larger one adds nodes to the cluster (default: as before, or 3)",
  },
  voters: {
    value: "N",
    help: "Number of nodes that vote, 3 or 5; the others are learners (default: as before, or 3)",
  },
  zones: {
    value: "LIST",
    help: "Zones over which the nodes are spread: names such as a,b,c, or their number",
  },
} as const;

export type LayoutFlagValues = FlagValues<typeof layoutFlags>;
