/** A state machine in memory with a table of its catalog, and commands for it. */

import { index, nodeId, term } from "../../../server/raft/entry.ts";
import { CatalogTable } from "../../../server/state/catalog/catalog-table.ts";
import { newShard, type Shard } from "../../../server/state/catalog/catalog.ts";
import { frameCommand, machineNumbers } from "../../../server/state/commands/command-header.ts";
import { RowsMachine } from "../rows-machine.ts";

export function catalogState() {
  const [machine, table] = [new RowsMachine(), new CatalogTable()];
  const nothing = (): void => {};
  machine.watch({
    ...{ touched: nothing, applied: nothing, flushing: nothing, replaced: nothing },
    wantsRowBefore: () => false,
    changed: (change) => table.changed(change),
  });
  const apply = (command: Uint8Array) => {
    const header = { origin: nodeId(1), runId: 0, sequence: 0 };
    const data = frameCommand(header, command, machineNumbers.catalog);
    const at = index(machine.applied.appliedIndex + 1);
    return machine.apply({ index: at, term: term(1), kind: "command", timeMs: 1, data });
  };
  return { machine, table, apply };
}

export const sampleShard = (group: number, wanted: readonly number[] = [1, 2, 3]): Shard =>
  newShard({
    ...{ group, keyspace: group, number: 0, clusterId: "c", features: [] },
    ...{ wanted: wanted.map(nodeId), wallMs: Date.UTC(2026, 5) },
  });
