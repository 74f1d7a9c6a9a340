/**
 * Creates the files of a group whose log does not begin with entry 1: from a backup (`kv restore`), from the
 * files of one remaining node (`kv recover`), or for a founder of a shard. The new log is empty and continues
 * after the state, as after a snapshot.
 */

import {
  configuration,
  encodeConfiguration,
  type Configuration,
} from "../../server/raft/configuration.ts";
import { indexByClock, type ShardStart } from "../../server/state/catalog/catalog.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../server/state/commands/command-header.ts";
import type { TransactionCommand } from "../../server/state/commands/transaction.ts";
import { index, nodeId, term, type LogEntry, type Index } from "../../server/raft/entry.ts";
import type { AppliedState, StateMachine } from "../../server/state/keys/port.ts";
import { closeQuietly } from "../disk/closing-on-error.ts";
import { DiskError } from "../disk/disk.ts";
import type { BackupReader } from "../snapshots/backup-file.ts";
import type { SqliteDriver } from "../sqlite/port.ts";
import { KeyValueStore, StateDamaged } from "../state/key-value-store.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type GroupOptions,
  type OpenGroupOptions,
} from "./group-files.ts";
import { setStateAside } from "./set-aside.ts";

export interface RestoreGroupOptions extends NewClusterOptions {
  /** Returns changes to the restored state. They must be equal for all members. */
  readonly changes?: (machine: KeyValueStore) => readonly TransactionCommand[];
}

export interface NewClusterOptions extends GroupOptions {
  readonly driver: SqliteDriver;
  /** The members of the new cluster. */
  readonly members: Configuration;
  /** Current time in milliseconds since 1970. It must be equal for all members of the new cluster. */
  readonly wallMs: number;
}

/** Bytes of log entries that are read at a time. */
const applyBytes = 2 << 20;

/** A cluster cannot lose more entries than this with its nodes. */
const lostEntriesMax = 2 ** 32;
/**
 * Maximum index that follows from the clock. A wrong clock must not use up all indexes, which end at 2^48 in earlier versions.
 */
const clockIndexMax = 2 ** 47;

/**
 * Index from which a new cluster continues the state of an old one. Clients remember revisions and lock
 * tokens that the old cluster assigned after `last`, so no index may be used twice. The clock matters if
 * one backup is restored a second time, because the first restored cluster has assigned indexes too.
 */
export function indexAfterLoss(last: Index, wallMs: number): Index {
  return index(Math.max(last + lostEntriesMax, Math.min(indexByClock(wallMs), clockIndexMax)));
}

type Files = GroupFiles<KeyValueStore>;

/**
 * Creates the files of one member with the state of the backup. All members must get the same backup,
 * because its content counts as committed. Throws `StateDamaged` if the rows do not have the hashes of the
 * backup. Yields between two steps of the work.
 */
export function* restoreGroup(options: RestoreGroupOptions, backup: BackupReader): Generator<void> {
  createGroup(options);
  const files = open(options);
  const { machine, log, hardState } = files;
  try {
    const { digest } = backup.head;
    const applied: AppliedState = {
      ...backup.head.applied,
      appliedIndex: indexAfterLoss(backup.head.applied.appliedIndex, options.wallMs),
      configuration: options.members,
    };
    const recovery = machine.beginRecovery(applied, digest);
    for (const batch of backup.batches()) {
      rejectDamage(options, recovery.add(batch));
      yield;
    }
    rejectDamage(options, recovery.finish());
    // The caller deletes the files after a failure, so the log may follow the state.
    recovery.install();
    for (const change of options.changes?.(machine) ?? []) applyChange(machine, change);
    makeDurable(options, machine);
    const base = { lastIndex: machine.applied.appliedIndex, lastTerm: applied.appliedTerm };
    log.prepareReset(base);
    log.reset(base);
    hardState.save({ term: applied.appliedTerm, vote: null });
  } catch (error) {
    abandon(files);
    throw error;
  }
  close(files);
}

function applyChange(machine: KeyValueStore, change: TransactionCommand): void {
  const { appliedIndex, appliedTerm, appliedTimeMs: timeMs } = machine.applied;
  const data = frameCommand({ origin: nodeId(1), runId: 0, sequence: 0 }, encodeCommand(change));
  const place = { index: index(appliedIndex + 1), term: appliedTerm, timeMs };
  machine.apply({ ...place, kind: "command", data });
}

/**
 * Makes the files of one node the start of a new cluster with `options.members`. All valid entries of its
 * log count as committed. If this is interrupted, it can be run again.
 */
export function recoverGroup(options: NewClusterOptions): void {
  using({ ...options, cutsLog: true }, (files) => {
    const { log, machine, note, members } = files;
    members.save(options.members);
    while (machine.applied.appliedIndex < log.lastIndex) {
      const from = index(machine.applied.appliedIndex + 1);
      for (const entry of log.entries(from, log.lastIndex, applyBytes)) machine.apply(entry);
      makeDurable(options, machine);
    }
    const { appliedIndex, appliedTimeMs: timeMs } = machine.applied;
    beginLogAfter(files, {
      ...options,
      index: indexAfterLoss(appliedIndex, options.wallMs),
      timeMs,
    });
    note.clear();
  });
}

/** Creates the files of a founder of a shard. They are equal on all founders. */
export function foundGroup(options: Omit<NewClusterOptions, "wallMs">, start: ShardStart): void {
  createGroup(options);
  using(options, (files) => beginLogAfter(files, foundingEntry(options, start)));
}

export const foundingEntry = (
  { directory, members }: Pick<FirstEntry, "directory" | "members">,
  { index: at, timeMs, features }: ShardStart,
): FirstEntry => ({
  ...{ directory, index: at, timeMs },
  members: configuration(members.members, { features, revision: at }),
});

/** An entry with the members of a new group, which counts as committed. */
interface FirstEntry extends Pick<NewClusterOptions, "directory" | "members"> {
  readonly index: number;
  readonly timeMs: number;
}

/** Applies `first` in a new term, and replaces the log by an empty one that continues after it. */
export function beginLogAfter(
  { log, machine, hardState }: GroupFiles<StateMachine & Pick<KeyValueStore, "skipTo">>,
  first: FirstEntry,
): void {
  const base = { lastIndex: index(first.index), lastTerm: term(hardState.current.term + 1) };
  hardState.save({ term: base.lastTerm, vote: null });
  const data = encodeConfiguration(first.members);
  const place = { index: base.lastIndex, term: base.lastTerm, timeMs: first.timeMs };
  const entry: LogEntry = { ...place, kind: "configuration", data };
  // The note comes before the state is ahead of the log. After a crash in between, the next start
  // completes the change or ignores it.
  log.prepareReset(base);
  machine.skipTo(index(first.index - 1));
  machine.apply(entry);
  makeDurable(first, machine);
  log.reset(base);
}

function using(options: Opening, run: (files: Files) => void): void {
  const files = open(options);
  try {
    run(files);
  } catch (error) {
    abandon(files);
    throw error;
  }
  close(files);
}

function close({ machine, log, hardState }: Files): void {
  machine.close();
  log.close();
  hardState.close();
}

const abandon = ({ machine, log, hardState }: Files): void =>
  closeQuietly([machine, log, hardState]);

type Opening = Omit<NewClusterOptions, "wallMs"> & Pick<OpenGroupOptions<KeyValueStore>, "cutsLog">;

function open(options: Opening): Files {
  const { driver } = options;
  const opened = openGroup({
    ...options,
    openMachine: (path, ownership) => KeyValueStore.open({ driver, path, ownership }),
    setMachineAside: setStateAside,
    hasPeers: () => false,
  });
  if (!opened.ok) throw new StateDamaged(opened.damage.path, opened.damage.detail);
  return opened.files;
}

function makeDurable({ directory }: Pick<GroupOptions, "directory">, machine: StateMachine): void {
  const { appliedIndex } = machine.applied;
  if (machine.sync() === appliedIndex) return;
  throw new DiskError(directory, "write", "ENOSPC", "no space for the applied entries");
}

function rejectDamage({ directory }: NewClusterOptions, wrong: string | null): void {
  if (wrong !== null) throw new StateDamaged(directory, wrong);
}
