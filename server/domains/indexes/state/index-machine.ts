/** Executes the commands for indexes of values. */

import type { CommandResult } from "../../../state/commands/command.ts";
import type { FieldIndexCommand, FieldIndexDefinition } from "./field-index.ts";
import {
  changeIndex,
  exceededLimit,
  indexListIn,
  isSameIndex,
  putIndexList,
} from "./index-list.ts";
import { progressIn, putProgress, type IndexWrite } from "./index-rows.ts";
import type { IndexedWrite } from "./indexed-values.ts";
import { slices } from "./slices.ts";

/** Returns the result of an empty transaction. `succeeded` is false if a create has added no index, or a drop has found none. */
export function runIndexCommand(
  write: IndexWrite,
  command: FieldIndexCommand,
  { work, rules }: Pick<IndexedWrite, "work" | "rules">,
): CommandResult {
  let succeeded = true;
  if (command.op === "create") succeeded = create(write, command);
  else if (command.op === "drop") succeeded = drop(write, command);
  else work.rows += slices[command.op](write, rules);
  return { op: "transaction", succeeded, results: [], revision: write.revision };
}

function create(write: IndexWrite, definition: FieldIndexDefinition): boolean {
  const list = indexListIn(write.rows);
  const found = list.indexes.find((each) => isSameIndex(each, definition));
  if (found?.blocked !== undefined) changeIndex(write, found.id, { blocked: undefined });
  if (found !== undefined) return false;
  if (exceededLimit(list, definition) !== null) return false;
  const id = list.lastId + 1;
  const indexes = [...list.indexes, { ...definition, id, isReady: false }];
  putIndexList(write, { ...list, lastId: id, indexes });
  return true;
}

function drop(write: IndexWrite, definition: FieldIndexDefinition): boolean {
  const list = indexListIn(write.rows);
  const found = list.indexes.find((each) => isSameIndex(each, definition));
  if (found === undefined) return false;
  const indexes = list.indexes.filter((each) => each !== found);
  putIndexList(write, { ...list, indexes, dropped: [...list.dropped, found] });
  putProgress(write, found.id, { ...progressIn(write.rows, found.id), after: null });
  return true;
}
