/** The operations of transactions that change the settings of job groups (`group-gates.ts`), or serve their deletion. All have the result of a delete. */

import { jobNameBytesMax } from "../../../../client/wire/job-options.ts";
import * as codec from "../../../state/commands/codecs.ts";
import { operationsMax } from "../../../state/commands/transaction.ts";
import { addsNothing, type LogOperations } from "../../../state/keys/log-operation.ts";
import { keySize } from "../../../state/keys/row-sizes.ts";
import {
  changeGroupSettings,
  groupChanges,
  groupSettingsKey,
  type GroupChange,
} from "./group-gates.ts";
import { jobsIn } from "./job-access.ts";
import type { RateLimit } from "./job-gate.ts";
import { laneOfJobGroup } from "./job-groups.ts";
import { rehearsedJob } from "./job-hints.ts";
import { duePrefix } from "./job-rows.ts";
import { erasedSheetsMax } from "./recap-operations.ts";
import { eraseRecaps } from "./recap-sheets.ts";
import { sheetNameLength } from "./sheet-codec.ts";
import { rightsOnJobs } from "./transaction-rule.ts";

export interface ChangeJobGroupOperation extends GroupChange {
  readonly op: "changeJobGroup";
  readonly queue: string;
  /** Null for the default of all groups. */
  readonly group: string | null;
}

/** Moves the released jobs of these groups to the times that their limits allow. A change of the default cannot reach all groups in one entry. */
export interface ReviewJobGroupsOperation {
  readonly op: "reviewJobGroups";
  readonly queue: string;
  readonly lanes: readonly string[];
}

/** Erases the recaps of children in the named sheets (`recaps.ts`). */
export interface EraseChildRecapsOperation {
  readonly op: "eraseChildRecaps";
  readonly queue: string;
  readonly lineages: readonly string[];
  readonly sheets: readonly string[];
}

export const erasedLineagesMax = 256;

export type JobGroupOperation =
  | ChangeJobGroupOperation
  | ReviewJobGroupsOperation
  | EraseChildRecapsOperation;

const changeCodec: codec.Codec<GroupChange["change"]> = {
  bytes: () => 1,
  write: (writer, change) => writer.byte(groupChanges.indexOf(change)),
  // At an unknown change, the reader has failed.
  read: (reader) => reader.oneOf(groupChanges) ?? "pause",
};

const limitCodec = codec.record<RateLimit>({ max: codec.count(), perMs: codec.ttlMs });
const laneCodec = codec.checked(codec.text(64), (lane) => /^_g\.[\da-f]{32}\.$/.test(lane));

const common = {
  ...rehearsedJob,
  keys: ({ queue }: JobGroupOperation) => [duePrefix(queue)],
  needsFeature: () => ({ feature: "queue-parts", subject: "a setting of a group" }) as const,
  failsEarly: true,
};

const nothingDeleted = { op: "delete", deleted: 0 } as const;
/** A name may need two bytes of JSON for each of its bytes. */
const settingsBytesMax = 2 * jobNameBytesMax + 200;

export const jobGroupOperations: LogOperations<JobGroupOperation> = {
  changeJobGroup: {
    ...common,
    forms: [
      {
        code: 45,
        fields: {
          queue: codec.key,
          group: codec.orNull(codec.text(jobNameBytesMax)),
          change: changeCodec,
          limit: codec.orNull(limitCodec),
        },
      },
    ],
    run({ queue, group: name, change, limit }, { rows, revision }) {
      const key = groupSettingsKey(queue, name === null ? null : laneOfJobGroup(name));
      changeGroupSettings(rows, { key, name, change, limit }, revision);
      return nothingDeleted;
    },
    // A token that cannot finish a deletion must not begin it.
    rights: ({ queue, change }) => ({
      action: "write",
      prefix: change === "close" ? `${queue}/` : duePrefix(queue),
    }),
    mostBytes: ({ queue }) => keySize(duePrefix(queue)) + settingsBytesMax,
  },
  reviewJobGroups: {
    ...common,
    forms: [
      { code: 46, fields: { queue: codec.key, lanes: codec.list(operationsMax, laneCodec) } },
    ],
    run({ queue, lanes }, { rows }) {
      for (const lane of lanes) jobsIn(rows).groups?.review(queue, lane);
      return nothingDeleted;
    },
    rights: ({ queue }) => ({ action: "write", prefix: duePrefix(queue) }),
    mostBytes: addsNothing,
    others: ({ lanes }, list) => list.rehearse(lanes.length, false),
  },
  eraseChildRecaps: {
    ...common,
    forms: [
      {
        code: 47,
        fields: {
          queue: codec.key,
          lineages: codec.list(erasedLineagesMax, codec.text(64)),
          sheets: codec.list(erasedSheetsMax, codec.text(sheetNameLength)),
        },
      },
    ],
    run(operation, run) {
      eraseRecaps(run, { ...operation, op: "eraseRecaps", id: null, group: null });
      return nothingDeleted;
    },
    rights: rightsOnJobs,
    mostBytes: addsNothing,
    others: ({ sheets }, list) => list.rehearse(sheets.length, true),
  },
};
