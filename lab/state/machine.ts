/**
 * The state machine of a simulated node. `SimMachine` applies entries to rows in memory. `MachineFile` stands
 * for the database file, and outlives the process. A crash can lose the same changes as with the real
 * database (`storage/state/key-value-store.ts`):
 *
 * - If the process is killed, it loses the changes that are not flushed.
 * - If the machine loses power, the file can also lose transactions since the last checkpoint, the newest
 *   first. It never loses a part of a transaction.
 */

import { crc32 } from "node:zlib";
import "../../server/app/domains.ts";
import { crc32After } from "../../server/base/checksum.ts";
import { answerQuery } from "../../server/state/answer-query.ts";
import { applyCommand, isRemembered } from "../../server/state/machines.ts";
import { assert, must } from "../../server/base/assert.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  type Configuration,
} from "../../server/raft/configuration.ts";
import { index, term, type LogEntry, type Index } from "../../server/raft/entry.ts";
import { WatchedRows, type ChangeSink } from "../../server/state/port/changes.ts";
import type { LeaseContent } from "../../server/state/rows/leased-keys.ts";
import type { QueryResult, CommandResult, Query } from "../../server/state/commands/command.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import type {
  RequestReader,
  RequestRecord,
  ResultLimits,
} from "../../server/state/port/stored-requests.ts";
import { rowOf, type ReadTimer, type RowState } from "../../server/state/rows/rows.ts";
import type {
  AppliedState,
  RowBatch,
  SnapshotValue,
  StateDigest,
  StateMachine,
  StateRecovery,
  SuspendedRecovery,
  StateView,
} from "../../server/state/port/port.ts";
import type { TreeLimits } from "../../server/domains/series/state/pending-values.ts";
import { hex32, rowChecksum, StateHash, stateChecksumOf } from "../../storage/tables/state-hash.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Fetching, Need } from "../../server/state/port/prefetch.ts";
import { ColdRows, type SlowReads } from "./cold-rows.ts";
import { MapRequests, requestRows, requestsIn } from "./map-requests.ts";
import { lastingOf, MapRows, type Lasting } from "./map-rows.ts";
import type { CommittedChanges } from "./changes.ts";
import { readTrial, type Version } from "./versions.ts";
import { SavedRows, type VolatileRecovery } from "./saved-rows.ts";
import { Workload } from "../../server/state/rows/memos.ts";

interface Bookkeeping {
  readonly applied: AppliedState;
  readonly entryChain: number;
  readonly high: number;
  readonly low: number;
  readonly requests: readonly RequestRecord[];
}

interface RowChange {
  readonly key: string;
  readonly row: Row | null;
}

interface Transaction {
  readonly changes: readonly RowChange[];
  readonly after: Bookkeeping;
}

const nothing: Bookkeeping = {
  applied: { appliedIndex: index(0), appliedTerm: term(0), appliedTimeMs: 0, configuration: null },
  entryChain: 0,
  high: 0,
  low: 0,
  requests: [],
};

/** The simulated database file. It has the rows of the last checkpoint, and the transactions flushed since then. */
export class MachineFile {
  #rows = new Map<string, Row>();
  #state = nothing;
  #transactions: Transaction[] = [];
  /** The new state that is being received. */
  readonly incoming = new SavedRows();
  /** The file is damaged. A node detects the damage when it opens the file. */
  isDamaged = false;
  /** The disk has no space, so flushes and checkpoints fail. */
  isFull = false;
  /**
   * If not 0, the file simulates a changed state that the node cannot detect alone. The number changes only
   * `stateChecksum`. The rows stay correct. Otherwise clients could read wrong values before the
   * nodes compare their checksums.
   */
  silentChange = 0;

  get syncedIndex(): Index {
    return this.#state.applied.appliedIndex;
  }

  get isMissing(): boolean {
    return this.#state === nothing && this.#transactions.length === 0;
  }

  commit(transaction: Transaction): void {
    this.#transactions.push(transaction);
  }

  checkpoint(): void {
    this.#state = this.#replay(this.#rows);
    this.#transactions = [];
  }

  /**
   * Drops a random number of transactions since the last checkpoint, the newest first. `keep` is from 0 to 1:
   * with 0 the file loses all of them, with 1 none.
   */
  losePower(random: SeededRandom, keep: number): void {
    const kept = this.#transactions.findIndex(() => random.float() >= keep);
    if (kept >= 0) this.#transactions.length = kept;
  }

  wipe(): void {
    this.#rows = new Map();
    this.#state = nothing;
    this.#transactions = [];
    this.incoming.saved = null;
    this.isDamaged = false;
    this.silentChange = 0;
  }

  /** Replaces the whole state with the state of a snapshot. The new state is durable at once. */
  replace(rows: Map<string, Row>, state: Bookkeeping): void {
    this.#rows = rows;
    this.#state = state;
    this.#transactions = [];
    this.silentChange = 0;
  }

  read(): { rows: Map<string, Row>; state: Bookkeeping } {
    const rows = new Map(this.#rows);
    return { rows, state: this.#replay(rows) };
  }

  /** Applies the transactions since the last checkpoint to `rows`. Returns the state after them. */
  #replay(rows: Map<string, Row>): Bookkeeping {
    for (const { changes } of this.#transactions) {
      for (const { key, row } of changes) {
        if (row) rows.set(key, row);
        else rows.delete(key);
      }
    }
    return this.#transactions.at(-1)?.after ?? this.#state;
  }
}

function readRows({ rows }: RowBatch): Row[] {
  return rows.map(([key, value, contentType, createRevision, revision, expires, lease]) =>
    rowOf(
      {
        key: key as string,
        value: value as Uint8Array,
        contentType: contentType as string | null,
        expiresMs: (expires as number | null) ?? undefined,
        lease: (lease as number | null) ?? undefined,
      },
      revision as Index,
      createRevision as Index,
    ),
  );
}

/** Checksums of a node's state after it applies the entry `index`. They must be equal on all nodes. */
export interface AppliedPoint {
  readonly index: Index;
  readonly entryChain: number;
  readonly hashHigh: number;
  readonly hashLow: number;
  readonly timeMs: number;
  /** A checksum of the configuration. */
  readonly members: number;
}

export interface MachineOptions {
  /** The cluster's first configuration. It is in force until a configuration entry is applied. */
  readonly formed: Configuration;
  readonly onApplied: (point: AppliedPoint) => void;
  /** Records the changes of each entry. Null if the simulation has no watchers. */
  readonly changes: CommittedChanges | null;
  readonly version: Version;
  /** Default: those of a real node. */
  readonly limits?: ResultLimits;
  /** Default: that of a real node. */
  readonly seriesTree?: TreeLimits | undefined;
}

export class SimMachine implements StateMachine {
  readonly #file: MachineFile;
  readonly #onApplied: (point: AppliedPoint) => void;
  readonly #told: CommittedChanges | null;
  readonly #formed: Configuration;
  readonly #version: Version;
  readonly #seriesTree: TreeLimits | undefined;
  #members: { readonly configuration: Configuration; readonly checksum: number } | null = null;
  #rows: Map<string, Row>;
  #hash: StateHash;
  #entryChain: number;
  #requests: MapRequests;
  #lasting: Lasting;
  /** Changes of rows since the last flush began. */
  #changes: RowChange[] = [];
  /** The rows that those changes have replaced. */
  readonly #replaced = new Map<string, Row | null>();
  /** An entry was applied since the last flush began. */
  #isAhead = false;
  /** The transaction of the flush that is under way. Null if there is none. */
  #flushing: Transaction | null = null;
  /** Number of rows that the flush has written so far. */
  #writtenRows = 0;
  #flushingBytes = 0;
  /** Further `syncSome` calls that return "more" in this checkpoint. Null if no checkpoint is under way. */
  #syncCallsLeft: number | null = null;
  #prepareFlush: (() => void) | null = null;
  #sink: ChangeSink | null = null;
  #cold: ColdRows | null = null;
  applied: AppliedState;
  unflushedBytes = 0;
  unsyncedBytes = 0;
  readonly writtenPart = 1;
  readonly unflushedRows = 0;
  stateBytes = 0;
  readonly reusableBytes = 0;

  get dataBytes(): number {
    return this.stateBytes;
  }
  readonly scatteredPages = (): number => 0;
  readonly shrinkSome = (): number => 0;

  constructor(file: MachineFile, options: MachineOptions) {
    const { formed, onApplied, changes, version, limits, seriesTree } = options;
    this.#seriesTree = seriesTree;
    this.#version = version;
    const { rows, state } = file.read();
    this.#file = file;
    this.#formed = formed;
    this.#onApplied = onApplied;
    this.#told = changes;
    this.#rows = rows;
    this.#hash = new StateHash(state.high, state.low);
    this.#entryChain = state.entryChain;
    this.#requests = new MapRequests(state.requests, limits);
    this.#lasting = lastingOf(rows);
    this.applied = state.applied;
  }

  /** Raises the applied index to `at` without entries. */
  skipTo(at: Index): void {
    this.applied = { ...this.applied, appliedIndex: at };
  }

  watch(sink: ChangeSink): void {
    this.#sink = sink;
  }

  beforeFlush(prepare: () => void): void {
    this.#prepareFlush = prepare;
  }

  flush(): "done" | "full" {
    while (this.#flushing !== null || this.#isAhead) {
      if (this.flushSome(Infinity) === "full") return "full";
    }
    return "done";
  }

  get isFlushing(): boolean {
    return this.#flushing !== null;
  }

  flushSome(rowsMax: number): "more" | "done" | "full" {
    if (this.#flushing === null) {
      if (!this.#isAhead) return "done";
      this.#freeze();
    }
    // A flush during the second sync completes the checkpoint. A flush during the first sync cancels it.
    if (this.#syncCallsLeft === 0) this.#endSync();
    this.#syncCallsLeft = null;
    const flushing = must(this.#flushing, "rows are frozen");
    if (this.#file.isFull) {
      this.#writtenRows = 0;
      return "full";
    }
    this.#writtenRows += rowsMax;
    if (this.#writtenRows < flushing.changes.length) return "more";
    this.#file.commit(flushing);
    this.#flushing = null;
    this.unflushedBytes -= this.#flushingBytes;
    return "done";
  }

  #freeze(): void {
    this.#prepareFlush?.();
    this.#sink?.flushing();
    const { high, low } = this.#hash;
    const after = {
      applied: this.applied,
      entryChain: this.#entryChain,
      high,
      low,
      requests: this.#requests.list,
    };
    this.#flushing = { changes: this.#changes, after };
    this.#flushingBytes = this.unflushedBytes;
    this.#writtenRows = 0;
    this.#changes = [];
    this.#replaced.clear();
    this.#isAhead = false;
  }

  leaseContent(lease: number): LeaseContent {
    const { leased } = this.#lasting;
    for (const key of leased.keysOf(lease)) this.#cold?.read(key, true);
    return leased.contentOf(lease);
  }

  /** From now on, the first read of each current row takes time. */
  dropCache(disk: SlowReads): void {
    this.#cold = new ColdRows(this.#rows.keys(), disk);
  }

  get coldRowCount(): number {
    return this.#cold?.size ?? 0;
  }

  get isCold(): boolean {
    return this.coldRowCount > 0;
  }

  prefetch(needs: readonly Need[]): Fetching | null {
    return this.#cold?.prefetch(needs, new MapRows(this.#rows, undefined, this.#lasting)) ?? null;
  }

  lookup(query: Query, timer?: ReadTimer): QueryResult {
    return answerQuery(this.#reader(), query, this.applied.appliedIndex, timer);
  }

  /** All rows, in no order. */
  get rows(): Iterable<Row> {
    return this.#rows.values();
  }

  get requests(): RequestReader {
    return this.#requests;
  }

  flushedRow(key: string): Row | null {
    const before = this.#replaced.get(key);
    return before === undefined ? (this.#rows.get(key) ?? null) : before;
  }

  readRows<T>(read: (rows: RowState) => T): T {
    return read(this.#reader());
  }

  digest(): StateDigest {
    const { appliedIndex } = this.applied;
    const stateHash = this.#hash.toString();
    const bookHash = this.#requests.hash;
    return { appliedIndex, stateHash, entryChainHash: hex32(this.#entryChain), bookHash };
  }

  get entryChainChecksum(): number {
    return this.#entryChain;
  }

  get stateChecksum(): number {
    const checksum = stateChecksumOf(this.#hash, StateHash.parse(this.#requests.hash));
    return (checksum ^ this.#file.silentChange) >>> 0;
  }

  sync(): Index {
    if (this.flush() === "full" || this.#file.isFull) return this.#file.syncedIndex;
    this.#syncCallsLeft = null;
    this.#endSync();
    return this.#file.syncedIndex;
  }

  /**
   * Simulates a checkpoint with two background syncs: one of the write-ahead log, and one of the database
   * file. The call that starts a sync returns "more". The changes are durable after the second sync.
   */
  syncSome(): Index | "more" | "full" {
    assert(this.#flushing === null, "a transaction is ended before it is synced");
    if (this.#file.isFull) {
      this.#syncCallsLeft = null;
      return "full";
    }
    this.#syncCallsLeft ??= 2;
    if (this.#syncCallsLeft-- > 0) return "more";
    this.#syncCallsLeft = null;
    this.#endSync();
    return this.#file.syncedIndex;
  }

  #endSync(): void {
    this.#file.checkpoint();
    this.unsyncedBytes = this.unflushedBytes;
    this.stateBytes = 0;
    for (const { value } of this.#rows.values()) this.stateBytes += 100 + value.byteLength;
  }

  prepareSnapshot(): StateView | "full" {
    if (this.flush() === "full") return "full";
    const rows = [...this.#rows.values()];
    const requests = requestRows(this.#requests.list);
    // A transfer continues only after a whole batch, so even a small state has several batches.
    const batchRowsMax = Math.ceil(rows.length / 4);
    let given = 0;
    return {
      applied: this.applied,
      digest: this.digest(),
      read: (bytesMax) => {
        const batch: SnapshotValue[][] = [];
        const end = Math.min(rows.length, given + batchRowsMax);
        for (let bytes = 0; given < end && bytes < bytesMax; given++) {
          const row = must(rows[given], "a row");
          const { key, value, contentType, createRevision, revision } = row;
          const { expiresMs = null, lease = null } = row;
          batch.push([key, value, contentType, createRevision, revision, expiresMs, lease]);
          bytes += key.length + value.byteLength;
        }
        if (batch.length > 0) return { table: "kv", rows: batch };
        return requests.length === 0 ? null : { table: "request", rows: requests.splice(0, 10) };
      },
      close: () => {},
      isClosed: false,
    };
  }

  beginRecovery(applied: AppliedState, digest: StateDigest): StateRecovery {
    return this.#file.incoming.begin(this.#newState(applied, digest));
  }

  suspendedRecovery(): SuspendedRecovery | null {
    return this.#file.incoming.suspended((applied, digest) => this.#newState(applied, digest));
  }

  #newState(applied: AppliedState, digest: StateDigest): VolatileRecovery {
    const rows = new Map<string, Row>();
    const hash = new StateHash(0, 0);
    const requests = new MapRequests([], this.#requests.limits);
    return {
      add: (batch) => {
        if (batch.table === "request") {
          for (const record of requestsIn(batch)) requests.add(record);
          return null;
        }
        for (const row of readRows(batch)) {
          rows.set(row.key, row);
          hash.add(checksumOf(row), row.revision, row.createRevision);
        }
        return null;
      },
      finish: () => {
        if (hash.toString() !== digest.stateHash) return "its rows have another hash";
        return requests.hash === digest.bookHash ? null : "its requests have another hash";
      },
      install: () => {
        const entryChain = Number.parseInt(digest.entryChainHash, 16);
        const { high, low } = hash;
        this.#file.replace(rows, { applied, entryChain, high, low, requests: requests.list });
        this.#requests = requests;
        this.#lasting = lastingOf(rows);
        this.#rows = new Map(rows);
        this.#hash = hash;
        this.#entryChain = entryChain;
        this.#changes = [];
        this.#replaced.clear();
        this.#isAhead = false;
        this.#flushing = null;
        this.#syncCallsLeft = null;
        this.unflushedBytes = 0;
        this.applied = applied;
        this.#sink?.replaced(applied.appliedIndex);
      },
    };
  }

  close(): void {
    this.flush();
  }

  apply(entry: LogEntry): CommandResult | null {
    const { data, kind, index: at } = entry;
    const head = `${at} ${entry.term} ${kind} ${entry.timeMs} ${data.byteLength}`;
    this.#entryChain = crc32After(data, crc32(head, this.#entryChain));
    this.#isAhead = true;
    this.unflushedBytes += data.byteLength;
    this.unsyncedBytes += data.byteLength;
    const before = this.applied.configuration;
    const configuration = kind === "configuration" ? decodeConfiguration(data) : before;
    const { timeMs: appliedTimeMs, term: appliedTerm } = entry;
    this.applied = { appliedIndex: at, appliedTerm, appliedTimeMs, configuration };
    const result = kind === "command" ? this.#applyCommand(entry) : null;
    this.#told?.applied(at, appliedTimeMs, result?.op === "expired");
    this.#sink?.applied(at);
    this.#onApplied(this.point);
    return result;
  }

  /** The newest applied entry, and the hash of the state at that entry. */
  get point(): AppliedPoint {
    const { high, low } = this.#hash;
    const { appliedIndex, appliedTimeMs, configuration } = this.applied;
    return {
      index: appliedIndex,
      entryChain: this.#entryChain,
      hashHigh: high,
      hashLow: low,
      timeMs: appliedTimeMs,
      members: this.#checksumOf(configuration ?? this.#formed),
    };
  }

  #checksumOf(configuration: Configuration): number {
    if (this.#members?.configuration !== configuration) {
      this.#members = { configuration, checksum: crc32(encodeConfiguration(configuration)) };
    }
    return this.#members.checksum;
  }

  #applyCommand(entry: LogEntry): CommandResult {
    const rows = this.#reader();
    const watched = this.#sink === null ? rows : new WatchedRows(rows, this.#sink);
    const trial = this.#version === "newer" ? readTrial(entry) : null;
    const requests = this.#requests;
    if (trial !== null) {
      return execute(watched, requests, {
        command: trial,
        entry,
        rules: rulesIn({ features: ["result-codes"] }),
      });
    }
    const { configuration } = this.applied;
    const seriesTree = this.#seriesTree;
    const result = applyCommand({ rows, watched, requests, configuration, seriesTree }, entry);
    if (isRemembered(entry, result))
      this.#entryChain = crc32(this.#requests.hash, this.#entryChain);
    return result;
  }

  get workload(): Workload {
    return this.#lasting.memos.of(Workload);
  }

  get addedDeadlines(): number {
    return this.#lasting.deadlines.addedCount;
  }

  get lacksTwins(): boolean {
    return false;
  }

  get nextDeadlineMs(): number | null {
    return this.#lasting.deadlines.next?.timeMs ?? null;
  }

  get nextDateMs(): number | null {
    return this.#lasting.deadlines.nextDate?.timeMs ?? null;
  }

  #reader(): MapRows {
    const changed = (key: string, before: Row | null, row: Row | null): void => {
      if (before) this.#hash.remove(checksumOf(before), before.revision, before.createRevision);
      if (row) this.#hash.add(checksumOf(row), row.revision, row.createRevision);
      this.#changes.push({ key, row });
      if (!this.#replaced.has(key)) this.#replaced.set(key, before);
      this.#told?.changed(key, before, row);
    };
    const rows = new MapRows(this.#rows, changed, this.#lasting);
    rows.timeMs = this.applied.appliedTimeMs;
    rows.cold = this.#cold;
    return rows;
  }
}

const checksumOf = (row: Row): number => rowChecksum(row, row.revision, row.createRevision);
