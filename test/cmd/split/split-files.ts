/** Backups of shards for the tests of a split: writes them, splits them, and opens them in real state machines. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { BackupParts } from "../../../cmd/directory/backup-parts.ts";
import { splitPlanOf } from "../../../cmd/split/split-plan.ts";
import { splitBackup } from "../../../cmd/split/split.ts";
import { MapRequests } from "../../../lab/state/map-requests.ts";
import { MapRows } from "../../../lab/state/map-rows.ts";
import "../../../server/app/domains.ts";
import { must } from "../../../server/base/assert.ts";
import type { RestoreValues } from "../../../server/domains/keyspaces/restore-operations.ts";
import { configuration } from "../../../server/raft/configuration.ts";
import { index, nodeId, term, type LogEntry } from "../../../server/raft/entry.ts";
import { frameCommand, machineNumbers } from "../../../server/state/commands/command-header.ts";
import type { CommandResult } from "../../../server/state/commands/command.ts";
import type { Row } from "../../../server/state/commands/row.ts";
import { knownFeatures } from "../../../server/state/features/known-features.ts";
import type { AppliedState } from "../../../server/state/port/port.ts";
import { applyCommand } from "../../../server/state/machines.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { tarLayout } from "../../../storage/snapshots/backup-tar.ts";
import { BackupBuilder } from "../../../storage/snapshots/backup-builder.ts";
import { BackupReader } from "../../../storage/snapshots/backup-file.ts";
import type { KeyValueStore } from "../../../storage/state/key-value-store.ts";
import type { Scope } from "../../e2e/scope.ts";
import { smallTree } from "../../server/domains/series/state/drawn-series.ts";
import { driver, members, none, openedStore } from "../../storage/store-scene.ts";
import { seriesMachineNumber } from "../../../server/domains/series/state/series-codec.ts";
import { indexMachineNumber } from "../../../server/domains/indexes/state/field-index.ts";

const clusterId = "c".repeat(32);

const numbers = { ...machineNumbers, series: seriesMachineNumber, indexes: indexMachineNumber };

export const framedFor = (machine: keyof typeof numbers, command: Uint8Array): Uint8Array =>
  frameCommand({ origin: nodeId(1), runId: 0, sequence: 0 }, command, numbers[machine]);

const entryAfter = (applied: AppliedState, data: Uint8Array, afterMs: number): LogEntry => ({
  index: index(applied.appliedIndex + 1),
  term: applied.appliedTerm,
  kind: "command",
  timeMs: applied.appliedTimeMs + afterMs,
  data,
});

export const runIn = (store: KeyValueStore, data: Uint8Array, afterMs = 0): CommandResult =>
  must(store.apply(entryAfter(store.applied, data, afterMs)), "a command has a result");

/** A shard in memory. Unlike a real state machine, it makes a deep tree from few values of series. */
export class SourceShard {
  readonly rows = new Map<string, Row>();
  readonly requests = new MapRequests();
  readonly #machine: MapRows;
  applied: AppliedState = {
    appliedIndex: index(1),
    appliedTerm: term(1),
    appliedTimeMs: 1_000,
    configuration: configuration(members.members, { features: [...knownFeatures].sort() }),
  };

  /** Without the path of a backup, it is an empty keyspace `default`. */
  constructor(path?: string) {
    if (path !== undefined) {
      const backup = BackupReader.open(driver, path);
      for (const stored of backup.records()) {
        if ("answer" in stored) this.requests.add(stored);
        else this.rows.set(stored.key, stored);
      }
      this.applied = backup.head.applied;
      backup.close();
    }
    this.#machine = new MapRows(this.rows);
  }

  run(data: Uint8Array, afterMs = 0): CommandResult {
    const entry = entryAfter(this.applied, data, afterMs);
    this.applied = { ...this.applied, appliedIndex: entry.index, appliedTimeMs: entry.timeMs };
    const [rows, requests] = [this.#machine, this.requests];
    const result = applyCommand(
      { ...this.applied, rows, watched: rows, requests, seriesTree: smallTree },
      entry,
    );
    assert.is.not(result.op, "refused");
    return result;
  }

  /** Returns the path of the backup. */
  backUp(scope: Scope): string {
    const path = join(scope.temporaryDirectory(), "backup.sqlite");
    const builder = new BackupBuilder(driver, path, 1_024);
    for (const row of this.rows.values()) builder.add(row);
    for (const record of this.requests.list) builder.addRequest(record);
    const { applied } = this;
    const digest = { ...applied, stateHash: "", bookHash: "", entryChainHash: "00000000" };
    builder.finish({ clusterId, applied, digest });
    builder.close();
    return path;
  }
}

function archiveOf(scope: Scope, paths: readonly string[], shardDepth: number): string {
  const parts = paths.map((path) => readFileSync(path));
  const settings = { id: 1, name: "old", replicas: 1, maxBytes: null, zones: null, createdMs: 0 };
  const keyspaces = [{ ...settings, shardDepth, shardBytes: parts.map(({ length }) => length) }];
  const { frames } = tarLayout({ clusterId, createdMs: 0, defaultBytes: null, keyspaces });
  const path = join(scope.temporaryDirectory(), "backup.tar");
  writeFileSync(path, Buffer.concat(frames.flatMap((frame, at) => [frame, parts[at] ?? none])));
  return path;
}

/** `parents` has the backup of `default`, or the backup of each shard. */
export async function splitFiles(
  scope: Scope,
  parents: readonly string[],
  flags: Partial<RestoreValues>,
) {
  const [source, path = ""] =
    parents.length === 1
      ? ["default", parents[0]]
      : ["old", archiveOf(scope, parents, flags.shardDepth ?? 2)];
  const place = { disk: new NodeDisk(), driver, path };
  const backup = new BackupParts(place);
  const plan = splitPlanOf(backup, place, {
    values: { name: "new", ...flags } as RestoreValues,
    source,
  });
  const { children, report } = await splitBackup(backup, plan, {
    ...place,
    path: scope.temporaryDirectory(),
  });
  return { paths: children.map((child) => child.path), report };
}

/** Verifies the rows against their hashes, as a restore does. */
export function machineFrom(scope: Scope, path: string): KeyValueStore {
  const backup = BackupReader.open(driver, path);
  const store = openedStore(`${path}.state`);
  scope.onEnd(() => store.close());
  const recovery = store.beginRecovery(backup.head.applied, backup.head.digest);
  for (const batch of backup.batches()) assert.is(recovery.add(batch), null);
  assert.is(recovery.finish(), null);
  recovery.install();
  backup.close();
  return store;
}
