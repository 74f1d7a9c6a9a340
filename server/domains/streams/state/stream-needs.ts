/** The sweep of deleted streams is a part of `expire`, so it needs a rehearsal of its own (`server/state/needs.ts`). */

import type { Index } from "../../../raft/entry.ts";
import type { DomainNeeds } from "../../../state/keys/declared-needs.ts";
import { rehearse } from "../../../state/keys/rehearsal.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { sweepKey, sweepStreams } from "./stream-sweep.ts";

function sweep(rows: Rows): void {
  if (rows.revisions(sweepKey) !== null) sweepStreams(rows, 0 as Index);
}

export const streamNeeds: DomainNeeds = {
  // Most `expire` commands have no slice, so they must not lose their sampling.
  behindSweep: {
    kind: "stages",
    rowCount: 1,
    isEarly: false,
    stages: (rows, keysMax) => rehearse(sweep, rows, keysMax),
  },
};
