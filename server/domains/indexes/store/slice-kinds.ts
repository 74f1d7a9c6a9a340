/** The slices that the leader proposes for indexes. `../state/slices.ts` executes them. */

import type { SliceKind } from "../../../replica/loop/slices.ts";
import { isActive } from "../../../state/features/known-features.ts";
import { encodeIndexCommand, indexMachineNumber, type IndexSlice } from "../state/field-index.ts";
import { isDue } from "../state/slices.ts";

const kindOf = (op: IndexSlice): SliceKind => ({
  machineNumber: indexMachineNumber,
  command: () => encodeIndexCommand({ op }),
  isDue: isDue[op],
});

export const indexSliceKinds: readonly SliceKind[] = [
  { ...kindOf("sweep"), freesSpace: true },
  // No query waits for the rows of a dropped index.
  {
    ...kindOf("clear"),
    freesSpace: true,
    canWait: true,
    work: { condition: "clears_index", note: "the entries of a dropped index are being deleted" },
  },
  {
    ...kindOf("build"),
    work: { condition: "builds_index", note: "an index is being built; see kv index list" },
  },
  {
    ...kindOf("resume"),
    freesSpace: true,
    isAllowed: (configuration) => isActive(configuration, "release-3"),
  },
  { ...kindOf("widen"), isAllowed: (configuration) => isActive(configuration, "queue-parts") },
];
