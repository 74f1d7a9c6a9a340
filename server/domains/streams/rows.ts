/** The kinds of rows of streams (`state/stream-rows.ts`). */

import type { Index } from "../../raft/entry.ts";
import type { RowReader, Rows } from "../../state/rows/rows.ts";
import { toOwner, type PlacesOf, type RowKind } from "../../store/row-transfer.ts";
import { jobOfOwner, withQueueRenamed } from "./state/stream-owner.ts";
import {
  headOf,
  isHeadKey,
  outputTermsKey,
  streamOfKey,
  streamRowsPrefix,
} from "./state/stream-rows.ts";
import { sweepKey, sweepLater, sweepStreams, sweptPrefix } from "./state/stream-sweep.ts";

/** An open output lives as long as its job. Its close is a write, so its `ttl` starts again then. A date still ends it. */
function isOpenOutput(rows: RowReader, key: string): boolean {
  const head = isHeadKey(key) ? headOf(rows.get(key)) : null;
  return head?.idleMs !== undefined && head.isClosed !== true && jobOfOwner(head.owner) !== null;
}

function afterExpiry(rows: Rows, key: string, revision: Index): number {
  if (isHeadKey(key)) sweepLater(rows, streamOfKey(key) ?? "", revision);
  return 0;
}

/** The row has the fields of a head. The head of a job's output names the queue. */
const withHead: PlacesOf = (row, split, name) => {
  const head = headOf(row);
  if (head?.owner === undefined) return toOwner(row, split, name);
  const owner = withQueueRenamed(head.owner, (queue) => split.newName(queue));
  const value = new TextEncoder().encode(JSON.stringify({ ...head, owner }));
  return toOwner({ ...row, value }, split, name);
};

export const streamRows: readonly RowKind[] = [
  {
    prefix: streamRowsPrefix,
    owner: "name",
    expiry: { outlives: isOpenOutput, after: afterExpiry },
    export: { lines: "streams" },
    split: (row, split, name) => (isHeadKey(row.key) ? withHead : toOwner)(row, split, name),
  },
  { prefix: outputTermsKey(""), owner: "name", export: "derived", split: withHead },
  { prefix: sweptPrefix, owner: "name", export: "derived" },
  {
    prefix: sweepKey,
    owner: null,
    expiry: { after: (rows, _, revision) => sweepStreams(rows, revision) },
    export: "derived",
    split: "copy",
  },
];
