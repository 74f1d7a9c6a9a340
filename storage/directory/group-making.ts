/**
 * Creates the files of a group whose log does not begin with entry 1: from a backup (`kv restore`), from the
 * files of one remaining node (`kv recover`), or for a founder of a new or restored shard. The new log is empty and continues
 * after the state, as after a snapshot.
 */

import {
  configuration,
  encodeConfiguration,
  type Configuration,
} from "../../server/raft/configuration.ts";
import { encodeCatalogCommand } from "../../server/state/catalog/catalog-command.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import {
  entriesPerSecondMax,
  firstIndexOfShard,
  indexByClock,
  indexesOfShard,
  shardStartMax,
  type Catalog,
  type ShardStart,
} from "../../server/state/catalog/catalog.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import {
  frameCommand,
  machineNumbers,
  type MachineNumber,
} from "../../server/state/commands/command-header.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import {
  index,
  lostEntriesMax,
  nodeId,
  term,
  type LogEntry,
  type Index,
} from "../../server/raft/entry.ts";
import type { LogReader } from "../../server/raft/log-view.ts";
import { areDatesHeld } from "../../server/state/keys/expire.ts";
import { isActive } from "../../server/state/features/known-features.ts";
import type {
  AppliedState,
  RowBatch,
  StateDigest,
  StateMachine,
} from "../../server/state/port/port.ts";
import { closeQuietly } from "../disk/closing-on-error.ts";
import { deferringSyncs } from "../disk/deferred-syncs.ts";
import { DiskError } from "../disk/disk.ts";
import type { SqliteDriver } from "../sqlite/port.ts";
import { KeyValueStore, StateDamaged } from "../state/key-value-store.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type GroupOptions,
  type OpenGroupOptions,
} from "./group-files.ts";
import { expiredPerEntry } from "../../server/state/rows/deadlines.ts";
import { setStateAside } from "./set-aside.ts";

/** The deadlines that a restored group begins with. */
export interface GroupDeadlines {
  /** Whether there are times to live or leases. */
  readonly ttls: boolean;
  readonly dates: "none" | "running" | "held";
  /** The number of keys whose time to live or lease has ended within `ageMs`. Missing without `ageMs`. */
  readonly endedKeys?: number;
}

export interface DeadlineOptions {
  /** Whether keys past their date stay until `kv dates resume`. A hold in the source stays in any case. Default: false. */
  readonly holdsDates?: boolean | undefined;
  /** The time of the log advances by this much, so times to live and leases are shorter. It must be equal for all members. */
  readonly ageMs?: number | undefined;
  readonly onDeadlines?: (deadlines: GroupDeadlines) => void;
}

export interface RestoreGroupOptions extends NewClusterOptions, DeadlineOptions {
  /** Gets the state as the backup has it. */
  readonly inspect?: (machine: KeyValueStore) => void;
  /** Returns changes to the restored state. They must be equal for all members. */
  readonly changes?: (machine: KeyValueStore) => readonly TransactionCommand[];
  /** Replaces the catalog of the restored state. */
  readonly catalog?: Catalog;
}

/** The data that a new group begins with: that of a backup, or of a replica. */
export interface GroupSource {
  /** `applied.configuration` is not null. */
  readonly head: { readonly applied: AppliedState; readonly digest: StateDigest };
  batches(): Iterable<RowBatch>;
}

/** The data that a new group begins with, as a whole state database. */
export interface StateFileSource extends Pick<GroupSource, "head"> {
  /** Puts the synced file at `path`. */
  readonly place: (path: string) => Iterable<"more">;
}

/** "wait": the disk is behind, so a node that serves should pause before the next slice. */
export type MakingSlices = Generator<"wait" | "more", void>;

export interface NewClusterOptions extends GroupOptions {
  readonly driver: SqliteDriver;
  /** The members of the new cluster. */
  readonly members: Configuration;
  /** Current time in milliseconds since 1970. It must be equal for all members of the new cluster. */
  readonly wallMs: number;
}

/** Bytes of log entries that are read at a time. */
const applyBytes = 2 << 20;
/** Limits the memory for deleted rows that are not written yet. */
const expiriesPerSync = 25;

/**
 * Maximum index that follows from the clock. A wrong clock must not use up all indexes.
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

/** An index that a shard has had, and the time of it in milliseconds since 1970. */
export type ShardMoment = Pick<ShardStart, "index" | "timeMs">;

/**
 * Like `indexAfterLoss`, for a shard. Its log has begun at the index of the clock, so the distance from `known` is ahead of
 * the clock for hours. The result therefore grows with the time since then, and is always ahead of the clock: a second restore
 * begins above the first one, also from another backup. It stays in the range of the shard. `indexLead` is that of the catalog.
 */
export function shardIndexAfterLoss(
  known: readonly ShardMoment[],
  wallMs: number,
  indexLead = 0,
): Index {
  const after = known.map(({ index: last, timeMs }) => {
    const since = Math.floor((Math.max(0, wallMs - timeMs) / 1000) * entriesPerSecondMax);
    const room = Math.max(0, shardStartMax - (last % indexesOfShard));
    const byTime = Math.min(since, Math.max(0, indexByClock(wallMs)), room);
    const number = Math.floor(last / indexesOfShard);
    const byClock = firstIndexOfShard(number, wallMs, Math.max(indexLead, lostEntriesMax));
    return Math.max(last + byTime + lostEntriesMax, byClock);
  });
  return index(Math.max(...after));
}

type Files = GroupFiles<KeyValueStore>;

/**
 * Creates the files of one member with the state of the backup. All members must get the same backup,
 * because its content counts as committed. Throws `StateDamaged` if the rows do not have the hashes of the
 * backup. Yields between two slices of the work.
 */
export function* restoreGroup(
  options: RestoreGroupOptions,
  backup: GroupSource | StateFileSource,
): MakingSlices {
  const applied: AppliedState = {
    ...backup.head.applied,
    appliedIndex: indexAfterLoss(backup.head.applied.appliedIndex, options.wallMs),
    configuration: options.members,
  };
  yield* making(options, function* ({ machine, log, hardState }) {
    yield* fillStore(machine, { ...options, applied }, backup);
    options.inspect?.(machine);
    yield* beginDeadlines(machine, options);
    for (const change of options.changes?.(machine) ?? [])
      machine.apply(nextEntry(machine, encodeCommand(change), machineNumbers.keys));
    if (options.catalog) replaceCatalog(machine, options.catalog);
    makeDurable(options, machine);
    const base = { lastIndex: machine.applied.appliedIndex, lastTerm: applied.appliedTerm };
    log.prepareReset(base);
    log.reset(base);
    hardState.save({ term: applied.appliedTerm, vote: null });
  });
}

export interface SeedGroupOptions extends Omit<NewClusterOptions, "wallMs">, DeadlineOptions {
  /** The index of the first entry. It is above all entries of the source. */
  readonly index: number;
  /** The log of a replica. Its entries after the source count as committed, because they may have been acknowledged. */
  readonly log?: LogReader | undefined;
}

/**
 * Creates the files of a founder of a shard that begins with data. They are equal on all founders. Throws `StateDamaged` if
 * the rows do not have the hashes of the source.
 */
export function* seedGroup(
  options: SeedGroupOptions,
  source: GroupSource | StateFileSource,
): MakingSlices {
  yield* making(options, function* (files) {
    yield* fillStore(files.machine, { ...options, applied: source.head.applied }, source);
    yield* beginSeed(files, options);
  });
}

type SeedFiles = Parameters<typeof beginLogAfter>[0];
type SeedPlace = Pick<SeedGroupOptions, "directory" | "members" | "index" | "log"> &
  DeadlineOptions;

/** The part of `seedGroup` that works with any state machine. `files` are open, and have the state of the source. */
export function* beginSeed(files: SeedFiles, options: SeedPlace): MakingSlices {
  const { machine, hardState } = files;
  const { log } = options;
  if (log) yield* applyRest(options, { machine, log });
  yield* beginDeadlines(machine, options);
  const { appliedTerm, appliedTimeMs: timeMs, configuration: last } = machine.applied;
  hardState.save({ term: appliedTerm, vote: null });
  const rest = { features: last?.features ?? [], revision: options.index };
  const members = configuration(options.members.members, rest);
  beginLogAfter(files, { ...options, members, timeMs });
}

/** A state without the feature `deadlines` has no dates. It gets no hold, because its version could not end one. */
function* beginDeadlines(machine: StateMachine, options: DeadlinePlace): MakingSlices {
  const { ageMs, holdsDates, onDeadlines } = options;
  const ended = ageMs !== undefined && { endedKeys: yield* passTime(machine, options, ageMs) };
  if (holdsDates === true && isActive(machine.applied.configuration, "deadlines"))
    machine.apply(holdEntry(machine));
  onDeadlines?.(
    machine.readRows((rows) => {
      const { next, nextDate } = rows.deadlines;
      const unheld = nextDate === null ? "none" : "running";
      return { ttls: next !== null, dates: areDatesHeld(rows) ? "held" : unheld, ...ended };
    }),
  );
}

type DeadlinePlace = DeadlineOptions & Pick<GroupOptions, "directory">;

/** Advances the time of the log, and deletes the rows whose time to live ends meanwhile. Returns the number of users' keys among them. */
function* passTime(
  machine: StateMachine,
  place: DeadlinePlace,
  ms: number,
): Generator<"more", number> {
  const timeMs = machine.applied.appliedTimeMs + ms;
  const command = encodeCommand({ op: "expire" });
  for (let count = 0, entries = 1; ; entries++) {
    const result = machine.apply({ ...nextEntry(machine, command, machineNumbers.keys), timeMs });
    const keys = result?.op === "expired" ? result.keys : [];
    count += keys.filter((key) => !key.startsWith("\0")).length;
    if (keys.length < expiredPerEntry) return count;
    if (entries % expiriesPerSync === 0) makeDurable(place, machine);
    yield "more";
  }
}

/** Creates empty files, and closes them after `work`, also if the caller takes no further slice. */
function* making(options: Opening, work: (files: Files) => MakingSlices): MakingSlices {
  createGroup(options);
  const files = openAlone(options);
  let isDone = false;
  try {
    yield* work(files);
    isDone = true;
  } finally {
    if (!isDone) abandonFiles(files);
  }
  close(files);
}

function fillStore(
  machine: KeyValueStore,
  target: Parameters<typeof fillState>[1],
  source: GroupSource | StateFileSource,
): MakingSlices {
  return "place" in source
    ? machine.adopt(target.applied, source.head.digest, source.place)
    : fillState(machine, target, source);
}

/** The caller deletes the files after a failure, so the log may follow the state. */
export function* fillState(
  machine: StateMachine,
  target: Pick<GroupOptions, "directory"> & { readonly applied: AppliedState },
  source: GroupSource,
): MakingSlices {
  const recovery = machine.beginRecovery(target.applied, source.head.digest);
  try {
    for (const batch of source.batches()) {
      rejectDamage(target, recovery.add(batch));
      yield recovery.isBehind === true ? "wait" : "more";
    }
    rejectDamage(target, recovery.finish());
    recovery.install();
  } finally {
    recovery.abandon();
  }
}

/** Applies the entries that the state lacks. */
export function* applyRest(
  place: Pick<GroupOptions, "directory">,
  { machine, log }: { readonly machine: StateMachine; readonly log: LogReader },
): MakingSlices {
  while (machine.applied.appliedIndex < log.lastIndex) {
    const from = index(machine.applied.appliedIndex + 1);
    for (const entry of log.entries(from, log.lastIndex, applyBytes)) {
      machine.apply(entry);
      yield "more";
    }
    makeDurable(place, machine);
  }
}

function replaceCatalog(machine: KeyValueStore, catalog: Catalog): void {
  const entry = catalogEntry(machine, () => catalog);
  if (entry !== null) machine.apply(entry);
}

/** The next entry of the state, which changes its catalog. Null if nothing changes. */
function catalogEntry(machine: KeyValueStore, change: CatalogChange): LogEntry | null {
  const table = new CatalogTable();
  table.load(machine);
  const writes = table.writesFor(change(table.current));
  if (writes.length === 0) return null;
  return nextEntry(machine, encodeCatalogCommand(writes), machineNumbers.catalog);
}

function nextEntry(machine: StateMachine, command: Uint8Array, number: MachineNumber): LogEntry {
  const { appliedIndex, appliedTerm, appliedTimeMs: timeMs } = machine.applied;
  const data = frameCommand({ origin: nodeId(1), runId: 0, sequence: 0 }, command, number);
  return { index: index(appliedIndex + 1), term: appliedTerm, timeMs, kind: "command", data };
}

const holdEntry = (machine: StateMachine): LogEntry =>
  nextEntry(machine, encodeCommand(transactionOf([], { op: "holdDates" })), machineNumbers.keys);

type CatalogChange = (before: Catalog) => Catalog;

/**
 * Makes the files of one node the start of a new cluster with `options.members`. All valid entries of its log count as
 * committed, and their features stay in force. If this is interrupted, it can be run again. Returns the new beginning.
 */
export function recoverGroup(
  options: NewClusterOptions & Pick<DeadlineOptions, "holdsDates">,
  change: CatalogChange = (catalog) => catalog,
): ShardStart {
  const { directory, group, wallMs } = options;
  return using({ ...options, cutsLog: true }, (files) => {
    const { machine, log, note } = files;
    files.members.save(options.members);
    for (const _ of applyRest(options, files));
    const commit = (entry: LogEntry | null): void => {
      if (entry === null) return;
      // The entry is written first, because a state that is ahead of its log counts as damaged.
      if (log.append([entry]) === "full")
        throw new DiskError(directory, "write", "ENOSPC", "no space for an entry");
      log.sync();
      machine.apply(entry);
    };
    commit(catalogEntry(machine, change));
    if (options.holdsDates === true && machine.nextDateMs !== null) commit(holdEntry(machine));
    const { appliedIndex: last, appliedTimeMs: timeMs, configuration: newest } = machine.applied;
    const features = newest?.features ?? [];
    const at =
      group === 0
        ? indexAfterLoss(last, wallMs)
        : shardIndexAfterLoss([{ index: last, timeMs }], wallMs);
    const start = { index: at, timeMs, features };
    const members = configuration(options.members.members, { features });
    beginLogAfter(files, { ...foundingEntry(options, start), ...(group === 0 && { members }) });
    note.clear();
    return { ...start, timeMs: Math.floor(wallMs) };
  });
}

/**
 * Creates the files of a founder of a shard. They are equal on all founders, and durable when this returns. If this is
 * interrupted, the caller must discard the files.
 */
export function foundGroup(options: Omit<NewClusterOptions, "wallMs">, start: ShardStart): void {
  deferringSyncs(options.disk, (disk) => {
    createGroup({ ...options, disk });
    using({ ...options, disk }, (files) => beginLogAfter(files, foundingEntry(options, start)));
  });
}

export const foundingEntry = (
  { directory, members }: Pick<FirstEntry, "directory" | "members">,
  { index: at, timeMs, features }: ShardStart,
): FirstEntry => ({
  directory,
  index: at,
  timeMs,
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

function using<T>(options: Opening, run: (files: Files) => T): T {
  const files = openAlone(options);
  let result: T;
  try {
    result = run(files);
  } catch (error) {
    abandonFiles(files);
    throw error;
  }
  close(files);
  return result;
}

function close({ machine, log, hardState }: Files): void {
  machine.close();
  log.close();
  hardState.close();
}

export const abandonFiles = ({ machine, log, hardState }: Files): void =>
  closeQuietly([machine, log, hardState]);

type Opening = Omit<NewClusterOptions, "wallMs" | "members"> &
  Pick<OpenGroupOptions<KeyValueStore>, "cutsLog">;

/** Opens the files of a group that gets no help from other members. Throws `StateDamaged`. */
export function openAlone(options: Opening): Files {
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

function rejectDamage({ directory }: Pick<GroupOptions, "directory">, wrong: string | null): void {
  if (wrong !== null) throw new StateDamaged(directory, wrong);
}
