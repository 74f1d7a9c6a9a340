/** The kinds of rows of indexes (`state/index-rows.ts`). An export and a split carry only the definitions, and the nodes build the rest. */

import { shardOfSelection } from "../../../client/wire/shard-key.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { Row } from "../../state/commands/row.ts";
import type { Result } from "../../store/failure.ts";
import type { NewKeyspace, Placed, RowKind, Split } from "../../store/row-transfer.ts";
import { listIndexes } from "./routes/operations.ts";
import type { IndexList, StoredIndex } from "./state/index-list.ts";
import { indexListKey, indexRowsPrefix, progressPrefix, textOf } from "./state/index-rows.ts";
import { removedQueueKey } from "./state/removed-keys.ts";
import { holdersAt } from "./state/strict-indexes.ts";
import { blockedAdvice, definitionText, stateText } from "./store/index-text.ts";

const derived = { owner: null, history: "none", export: "derived", split: "drop" } as const;

export const indexRows: readonly RowKind[] = [
  {
    prefix: indexListKey,
    owner: null,
    history: "none",
    cache: { isPinned: true },
    export: { lines: "indexes" },
    split: listsOfChildren,
  },
  {
    ...derived,
    prefix: indexRowsPrefix,
    // An `expire` names a claim in a unique index by the prefix of its entries.
    expiry: { standsFor: holdersAt },
    cache: { hasDataInKeys: true },
    untilRebuilt: untilIndexed,
  },
  { ...derived, prefix: progressPrefix },
  { ...derived, prefix: removedQueueKey },
  { ...derived, prefix: `${removedQueueKey}/` },
];

function listsOfChildren(row: Row, split: Split): Placed[] {
  const { layout, shards } = split;
  const list = JSON.parse(textOf(row)) as IndexList<StoredIndex>;
  const shardOf = ({ prefix }: StoredIndex) => layout && shardOfSelection({ prefix }, layout);
  for (const each of list.indexes) {
    if (each.unique !== true || layout === null || shardOf(each) !== null) continue;
    split.addProblem(
      `the keys of the index ${definitionText(each)} would be on several shards; delete the index in the source, or give its keys one shard key, and make a new backup`,
    );
  }
  return shards.map((shard) => {
    const indexes = list.indexes
      .filter((each) => (shardOf(each) ?? shard) === shard)
      .map((each) => ({ ...each, isReady: false, blocked: undefined }));
    const value = new TextEncoder().encode(JSON.stringify({ ...list, indexes, dropped: [] }));
    return [shard, { ...row, value }];
  });
}

/** A query fails until its index is built. */
async function untilIndexed(target: NewKeyspace): Promise<Result<{ warnings: string[] }>> {
  for (let isFirst = true; ; isFirst = false) {
    const listed = await sendOperation(target.store, listIndexes, {});
    if (!listed.ok) return listed;
    const building = listed.answer.indexes.filter(({ state }) => state === "building");
    if (building.every(({ paused }) => paused !== undefined)) {
      const warning = `an index waits for space, and its queries fail; see kv index list --keyspace ${target.name}`;
      const blocked = listed.answer.indexes
        .filter(({ state }) => state === "blocked")
        .map((each) => `the index ${definitionText(each)} is ${stateText(each)}; ${blockedAdvice}`);
      return { ok: true, warnings: [...(building.length > 0 ? [warning] : []), ...blocked] };
    }
    if (isFirst) target.tell?.("waiting until the nodes have built the indexes");
    await target.pause();
  }
}
