/** A state machine with its rows in a map. It survives a crash, as one on disk does. */

import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { assert } from "../../server/base/assert.ts";
import { decodeConfiguration } from "../../server/raft/configuration.ts";
import { index, term, type LogEntry, type Index } from "../../server/raft/entry.ts";
import { commandOf } from "../../server/state/keys/newer-entry.ts";
import type { LeaseContent } from "../../server/state/rows/leased-keys.ts";
import type { RowState } from "../../server/state/rows/rows.ts";
import type { ChangeSink } from "../../server/state/keys/changes.ts";
import type {
  QueryResult,
  Command,
  CommandResult,
  Query,
  RefusedResult,
  PutResult,
  DeleteResult,
} from "../../server/state/commands/command.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import type {
  AppliedState,
  RowBatch,
  SnapshotValue,
  StateDigest,
  StateMachine,
  StateRecovery,
  SuspendedRecovery,
  StateView,
} from "../../server/state/keys/port.ts";
import { rowChecksum, StateHash } from "../../storage/tables/state-hash.ts";
import { SavedRows, type VolatileRecovery } from "../../lab/state/saved-rows.ts";

interface MemoryRow {
  readonly value: Uint8Array;
  readonly revision: Index;
  readonly createRevision: Index;
}

const nothing: AppliedState = {
  appliedIndex: index(0),
  appliedTerm: term(0),
  appliedTimeMs: 0,
  configuration: null,
};

export class MemoryMachine implements StateMachine {
  readonly requests = new MapRequests();
  rows = new Map<string, MemoryRow>();
  readonly history: string[] = [];
  readonly unflushedBytes = 0;
  unsyncedBytes = 0;
  readonly writtenPart = 1;
  stateBytes = 12 << 10;
  reusableBytes = 0;
  dataBytes = 0;
  readonly scatteredPages = (): number => 0;
  shrinkSome = (): number => 0;
  /** Its disk has no room for anything more. */
  isFull = false;
  needsFeatures = false;
  #syncedIndex = index(0);
  #prepareFlush: (() => void) | null = null;
  #sink: ChangeSink | null = null;
  applied: AppliedState = nothing;
  readonly incoming = new SavedRows();

  /** Nothing expires here. */
  readonly deadlineCount = 0;
  readonly lacksTwins = false;

  get nextDeadlineMs(): number | null {
    return null;
  }

  get nextDateMs(): number | null {
    return null;
  }

  beforeFlush(prepare: () => void): void {
    this.#prepareFlush = prepare;
  }

  watch(sink: ChangeSink): void {
    this.#sink = sink;
  }

  readonly isCold = false;
  readonly prefetch: StateMachine["prefetch"] = () => null;

  lookup(query: Query): QueryResult {
    assert(query.type === "get", "nobody lists here");
    const found = this.rows.get(query.key);
    const row = found ? { key: query.key, contentType: null, ...found } : null;
    return { type: "get", row };
  }

  flushedRow(): null {
    return null;
  }

  readRows<T>(read: (rows: RowState) => T): T {
    const rows = [...this.rows].map(([key, row]) => ({ key, contentType: null, ...row }));
    return read(new MapRows(new Map(rows.map((row) => [row.key, row]))));
  }

  /** Its rows have no leases. */
  leaseContent(): LeaseContent {
    return { count: 0, hidden: [] };
  }

  digest(): StateDigest {
    const { appliedIndex } = this.applied;
    const bookHash = String(this.stateMark).padStart(16, "0");
    return { appliedIndex, stateHash: hashOf(this.rows), entryChainHash: "0".repeat(8), bookHash };
  }

  readonly entryChainMark = 0;

  /** Not 0: the state is another one than its entries lead to. */
  stateMark = 0;

  sync(): Index {
    if (this.isFull) return this.#syncedIndex;
    this.unsyncedBytes = 0;
    this.#syncedIndex = this.applied.appliedIndex;
    return this.#syncedIndex;
  }

  flush(): "done" | "full" {
    this.#prepareFlush?.();
    return this.isFull ? "full" : "done";
  }

  readonly isFlushing = false;

  flushSome(): "done" | "full" {
    return this.flush();
  }

  syncSome(): Index | "full" {
    return this.isFull ? "full" : this.sync();
  }

  prepareSnapshot(): StateView | "full" {
    if (this.isFull) return "full";
    const rows = [...this.rows].map(([key, { value, revision, createRevision }]) => [
      key,
      value,
      revision,
      createRevision,
    ]);
    return {
      applied: this.applied,
      digest: this.digest(),
      read: () => (rows.length === 0 ? null : { table: "kv", rows: rows.splice(0, 3) }),
      close: () => {},
      isClosed: false,
    };
  }

  beginRecovery(applied: AppliedState, digest: StateDigest): StateRecovery {
    return this.incoming.begin(this.#newState(applied, digest));
  }

  suspendedRecovery(): SuspendedRecovery | null {
    return this.incoming.suspended((applied, digest) => this.#newState(applied, digest));
  }

  #newState(applied: AppliedState, digest: StateDigest): VolatileRecovery {
    const rows = new Map<string, MemoryRow>();
    let isFinished = false;
    return {
      add: (batch: RowBatch) => {
        for (const row of batch.rows) addRow(rows, row);
        return null;
      },
      finish: () => {
        isFinished = hashOf(rows) === digest.stateHash;
        return isFinished ? null : "its rows do not match their hash";
      },
      install: () => {
        assert(isFinished, "only a complete state is installed");
        this.rows = rows;
        this.stateMark = Number(digest.bookHash);
        this.applied = applied;
        this.#sink?.replaced(applied.appliedIndex);
      },
    };
  }

  needFeatures(): "done" {
    this.needsFeatures = true;
    return "done";
  }

  close(): void {}

  wipe(): void {
    this.needsFeatures = false;
    this.rows = new Map();
    this.stateMark = 0;
    this.applied = nothing;
  }

  apply(entry: LogEntry): CommandResult | null {
    const { data, index: appliedIndex, kind, term: appliedTerm, timeMs: appliedTimeMs } = entry;
    assert(appliedIndex === this.applied.appliedIndex + 1, "entries are applied without a gap");
    const command = kind === "command" ? commandOf(entry) : null;
    const configuration =
      kind === "configuration" ? decodeConfiguration(data) : this.applied.configuration;
    this.applied = { appliedIndex, appliedTerm, appliedTimeMs, configuration };
    this.unsyncedBytes += data.byteLength;
    const result = command && this.#applyCommand(command, appliedIndex);
    this.#sink?.applied(appliedIndex);
    return result;
  }

  #applyCommand(decoded: Command | RefusedResult, appliedIndex: Index): CommandResult {
    const command = decoded.op === "once" ? decoded.command : decoded;
    if (command.op === "refused") return command;
    if (command.op === "transaction") {
      if (!command.then.every(({ op }) => op === "put" || op === "delete")) {
        return { op: "refused", detail: "only puts and deletes here" };
      }
      const results = command.then.map((operation) => this.#write(operation, appliedIndex));
      return { op: "transaction", succeeded: true, results, revision: appliedIndex };
    }
    assert(command.op === "put" || command.op === "delete", "nobody sends others here");
    return this.#write(command, appliedIndex);
  }

  #write(command: TransactionOperation, appliedIndex: Index): PutResult | DeleteResult {
    assert(command.op === "put" || command.op === "delete", "nobody sends others here");
    this.history.push(`${command.op} ${command.key}`);
    const { key } = command;
    const before = this.rows.get(key);
    const told = { key, revisionsBefore: before ?? null, rowBefore: null };
    if (command.op === "put") {
      const createRevision = before?.createRevision ?? appliedIndex;
      const row = { value: command.value, revision: appliedIndex, createRevision };
      this.rows.set(key, row);
      this.#sink?.changed({ type: "put", row: { key, contentType: null, ...row }, ...told });
      return { op: "put", created: !before, revision: appliedIndex };
    }
    this.rows.delete(key);
    if (before) this.#sink?.changed({ type: "delete", row: null, ...told });
    return { op: "delete", deleted: before ? 1 : 0, revision: appliedIndex };
  }
}

function addRow(rows: Map<string, MemoryRow>, row: readonly SnapshotValue[]): void {
  const [key, value, revision, createRevision] = row as [string, Uint8Array, Index, Index];
  assert(!rows.has(key), "a row is given once");
  rows.set(key, { value, revision, createRevision });
}

/** The checksums of rows, which never change. Simulations compare all states after each entry. */
const checksums = new WeakMap<MemoryRow, number>();

function checksumOf(key: string, row: MemoryRow): number {
  const known = checksums.get(row);
  if (known !== undefined) return known;
  const { value, revision, createRevision } = row;
  const checksum = rowChecksum({ key, value, contentType: null }, revision, createRevision);
  checksums.set(row, checksum);
  return checksum;
}

function hashOf(rows: ReadonlyMap<string, MemoryRow>): string {
  const hash = new StateHash(0, 0);
  for (const [key, row] of rows) {
    hash.add(checksumOf(key, row), row.revision, row.createRevision);
  }
  return hash.toString();
}
