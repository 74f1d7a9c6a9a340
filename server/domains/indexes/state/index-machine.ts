/** Executes the commands for indexes of values. */

import type { CommandResult } from "../../../state/commands/command.ts";
import {
  type FieldIndexCommand,
  type FieldIndexDefinition,
  indexMachineNumber,
  decodeIndexCommand,
  isStrict,
} from "./field-index.ts";
import {
  changeIndex,
  exceededLimit,
  indexListIn,
  isSameIndex,
  putIndexList,
} from "./index-list.ts";
import { progressIn, putProgress, type IndexWrite } from "./index-rows.ts";
import { slices } from "./slices.ts";
import { effectOfDeletion, type Machine } from "../../../state/declared/machine.ts";
import { workloadOf } from "../../../state/rows/memos.ts";
import type { IndexRules } from "./strict-indexes.ts";
import { decodeOnce, isOnce, refused } from "../../../state/commands/command-codec.ts";
import { commandHeaderBytes } from "../../../state/commands/command-header.ts";
import { NewerEntry } from "../../../state/features/newer-entry.ts";
import { executeOnce } from "../../../state/keys/once.ts";
import { addsData } from "../../../state/keys/write-effect.ts";
import { newestRules } from "../../../state/keys/newest-rules.ts";
import { needOfIndexCommand } from "./index-write-needs.ts";

export const indexMachine: Machine = {
  number: indexMachineNumber,
  needsOf({ data }) {
    const command = decodeIndexCommand(data, commandHeaderBytes);
    return typeof command === "string" ? [] : [needOfIndexCommand(command)];
  },
  execute({ rows, requests }, { data, index, timeMs }, rules) {
    const command = decodeIndexCommand(data, commandHeaderBytes);
    if (command === "newer") throw new NewerEntry(index);
    if (command === "invalid") return refused("command for an index");
    rows.timeMs = timeMs;
    const run = () => runIndexCommand({ rows, revision: index }, command, rules.indexes);
    const whole = decodeOnce(data, commandHeaderBytes, () => command);
    if (whole.op === "refused") return whole;
    return whole.op === "once"
      ? executeOnce(requests, whole, { index, timeMs, rules: newestRules(), run })
      : run();
  },
  isNewer: (data, start) => decodeIndexCommand(data, start) === "newer",
  effectOf(_, commands) {
    const adds = commands
      .map((bytes) => decodeIndexCommand(bytes, 0))
      .some(
        (command) =>
          typeof command === "string" || ["create", "build", "widen"].includes(command.op),
      );
    return adds ? addsData : { ...effectOfDeletion(commands), purpose: "frees" };
  },
  isRepeatable: (command) => isOnce(command, 0),
  describe: () => ({ operation: "index", keys: [] }),
  isBackground: true,
};

/** Returns the result of an empty transaction. `succeeded` is false if a create has added no index, or a drop has found none. */
function runIndexCommand(
  write: IndexWrite,
  command: FieldIndexCommand,
  rules: IndexRules,
): CommandResult {
  let succeeded = true;
  if (command.op === "create") succeeded = create(write, command, rules);
  else if (command.op === "drop") succeeded = drop(write, command);
  else workloadOf(write.rows).rows += slices[command.op](write, rules);
  return { op: "transaction", succeeded, results: [], revision: write.revision };
}

function create(write: IndexWrite, definition: FieldIndexDefinition, rules: IndexRules): boolean {
  const list = indexListIn(write.rows);
  const found = list.indexes.find((each) => isSameIndex(each, definition));
  if (found?.blocked !== undefined) changeIndex(write, found.id, { blocked: undefined });
  if (found !== undefined) return false;
  if (exceededLimit(list, definition, rules.limits) !== null) return false;
  const id = list.lastId + 1;
  const queueNames = isStrict(definition) ? rules.queueNames : undefined;
  const indexes = [...list.indexes, { ...definition, id, isReady: false, queueNames }];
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
