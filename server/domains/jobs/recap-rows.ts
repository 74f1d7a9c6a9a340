/** The kinds of rows that store the recaps of ended jobs (`state/recap-sheets.ts`). */

import { shardByShard } from "../../store/shard-by-shard.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { Row } from "../../state/commands/row.ts";
import type { LeftOut, PlacesOf, RowKind, Split } from "../../store/row-transfer.ts";
import { findRecords } from "./routes/record-operations.ts";
import { dueKey, duePrefix, jobToken } from "./state/job-rows.ts";
import { afterSheetExpiry } from "./state/recap-sheets.ts";
import type { Recap } from "./state/recaps.ts";
import {
  bytesOfSheet,
  encodeSheet,
  placeOfSheet,
  rangeErasurePrefix,
  recapExcessPrefix,
  recapHeadPrefix,
  sheetIn,
  sheetKey,
  sheetPrefix,
} from "./state/sheet-codec.ts";
import { withChildQueuesRenamed } from "./state/step-pages.ts";

const leftOut: LeftOut = {
  name: "any records of ended jobs",
  async isIn({ store, prefix }) {
    const sent = await shardByShard(store, (each) => sendOperation(each, findRecords, { prefix }));
    return sent.ok ? { ok: true, found: sent.parts.some(({ answer }) => answer.found) } : sent;
  },
};

/** The state and the steps may name queues. */
function renamed(recap: Recap, sheet: Row, split: Split): Recap {
  const key = dueKey(placeOfSheet(sheet.key).queue, jobToken(0, recap.id));
  const state = split.renamed({ ...sheet, key, value: recap.state });
  split.addAddress(state, (recap.value?.length ?? 0) + recap.steps.length);
  const steps = withChildQueuesRenamed(recap.steps, (queue) => split.newName(queue));
  return { ...recap, state: state.value, steps };
}

/** The revision in the key moves like the revision of a kept id. The size stays, because the head has the sum of the sizes. */
const asSheet: PlacesOf = (row, split, name) => {
  const [queue, { revision, nth }] = [split.newName(name), placeOfSheet(row.key)];
  const [shard, { latestMs, recaps }] = [split.shardOf(duePrefix(queue)), sheetIn(row)];
  const place = { queue, revision: split.movedTo(shard, revision), nth };
  const value = encodeSheet({ latestMs, recaps: recaps.map((each) => renamed(each, row, split)) });
  return [[shard, { ...row, key: sheetKey(place, bytesOfSheet(row.key)), value }]];
};

const ofRecaps = { owner: null, history: "none", export: leftOut } as const;

const oneForEachQueue = (prefix: string): RowKind => ({
  ...ofRecaps,
  prefix,
  split(row, split, name) {
    const queue = split.newName(name);
    return [[split.shardOf(duePrefix(queue)), { ...row, key: prefix + queue }]];
  },
});

export const recapRows: readonly RowKind[] = [
  {
    ...ofRecaps,
    prefix: sheetPrefix,
    expiry: { after: afterSheetExpiry },
    cache: { hasNeighbours: () => true },
    split: asSheet,
  },
  oneForEachQueue(recapHeadPrefix),
  oneForEachQueue(recapExcessPrefix),
  {
    ...ofRecaps,
    prefix: rangeErasurePrefix,
    // A renamed queue would leave the range, and its erased recaps would show again.
    split(_, split) {
      split.addProblem(
        "the backup was made while the records of deleted queues were being erased; make a new backup, or restore this one without --shards and back that keyspace up",
      );
      return [];
    },
  },
];
