/** Work on streams is rehearsed (`server/state/needs.ts`). An operation names the head of its stream, which may expire. */

import type { Index } from "../../../raft/entry.ts";
import type { DomainNeeds } from "../../../state/keys/declared-needs.ts";
import { rehearse } from "../../../state/keys/rehearsal.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { headKey } from "./stream-rows.ts";
import { sweepKey, sweepStreams } from "./stream-sweep.ts";

function sweep(rows: Rows): void {
  if (rows.revisions(sweepKey) !== null) sweepStreams(rows, 0 as Index);
}

export const streamNeeds: DomainNeeds = {
  operations: {
    stream: {
      names: ({ key }, names) => names.key(headKey(key), { valueBytes: 150 }),
      others: (_, list) => list.rehearse(3, true),
    },
  },
  // Most `expire` commands have no slice, so they must not lose their sampling.
  behindSweep: {
    kind: "stages",
    rowCount: 1,
    isEarly: false,
    stages: (rows, keysMax) => rehearse(sweep, rows, keysMax),
  },
};
