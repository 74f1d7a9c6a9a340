/** The slices that the leader proposes to remove the oldest recaps (`../state/recap-sheets.ts`). */

import type { SliceKind } from "../../../replica/loop/slices.ts";
import { encodeCommand } from "../../../state/commands/command-codec.ts";
import { machineNumbers } from "../../../state/commands/command-header.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { isActive } from "../../../state/features/known-features.ts";
import { recapsFeature } from "../state/recap-operations.ts";
import { firstRangeErasure } from "../state/recap-ranges.ts";
import { queueWithExcess, sheddableBytes } from "../state/recap-sheets.ts";

const kindOf = (op: "trimRecaps" | "shedRecaps"): Omit<SliceKind, "isDue"> => ({
  machineNumber: machineNumbers.keys,
  command: () => encodeCommand(transactionOf([], { op })),
  isAllowed: (configuration) => isActive(configuration, recapsFeature.feature),
  freesSpace: true,
});

export const recapSlices: readonly SliceKind[] = [
  {
    ...kindOf("trimRecaps"),
    isDue: (rows) => (firstRangeErasure(rows) ?? queueWithExcess(rows)) !== undefined,
    canWait: true,
  },
  { ...kindOf("shedRecaps"), isDue: (rows) => sheddableBytes(rows) > 0, isOnlyForSpace: true },
];
