/** The slices that the leader proposes to turn jobs that are stored as keys into records, and to hide the parts of queues. */

import type { SliceKind } from "../../../replica/loop/slices.ts";
import { encodeCommand } from "../../../state/commands/command-codec.ts";
import { machineNumbers } from "../../../state/commands/command-header.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { hasBaseline, isActive } from "../../../state/features/known-features.ts";
import { isSliceDue } from "../state/job-migration.ts";
import { isPartSliceDue, noteStateWithoutParts } from "../state/part-migration.ts";

export const migrationSlices: SliceKind = {
  machineNumber: machineNumbers.keys,
  command: () => encodeCommand(transactionOf([], { op: "migrateJobs" })),
  isAllowed: hasBaseline,
  isDue: isSliceDue,
  lines: {
    begun: "searching the keys once for jobs in an earlier format, to convert them",
    done: "all jobs have the present format",
  },
  work: {
    condition: "converts_jobs",
    note: "the keys are searched once for jobs in an earlier format, to convert them",
  },
};

export const partSlices: SliceKind = {
  machineNumber: machineNumbers.keys,
  command: () => encodeCommand(transactionOf([], { op: "migrateParts" })),
  isAllowed: (configuration) => isActive(configuration, "queue-parts"),
  whileNotAllowed: noteStateWithoutParts,
  isDue: isPartSliceDue,
  lines: {
    begun: "searching the keys once for steps, results and settings of queues, to move them",
    done: "the data of all queues is apart from the keys",
  },
  work: {
    condition: "moves_queue_parts",
    note: "the keys are searched once for steps, results and settings of queues, to move them",
  },
};
