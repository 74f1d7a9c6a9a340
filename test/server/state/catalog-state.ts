/** A state machine in memory with a table of its catalog, and commands for it. */

import { memberNamed } from "../../../lab/process/directories.ts";
import { configuration } from "../../../server/raft/configuration.ts";
import { index, nodeId, term } from "../../../server/raft/entry.ts";
import { CatalogTable } from "../../../server/state/catalog/catalog-table.ts";
import { newShard, type Shard } from "../../../server/state/catalog/catalog.ts";
import { frameCommand, machineNumbers } from "../../../server/state/commands/command-header.ts";
import { knownFeatures } from "../../../server/state/features/known-features.ts";
import { TestMachine } from "../test-machine.ts";

export function catalogState() {
  const [machine, table] = [new TestMachine(), new CatalogTable()];
  const members = configuration([memberNamed(nodeId(1), "1")], { features: knownFeatures });
  machine.applied = { ...machine.applied, configuration: members };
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
