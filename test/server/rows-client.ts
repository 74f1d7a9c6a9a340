/** The data side of the client port over rows in a map: what a node does, without the node. */

import {
  atomicAnswer,
  commandForLog,
  conditionally,
  deleteAnswer,
  deleteRangeAnswer,
  executedIn,
  putAnswer,
  putCommand,
  transactionAnswer,
  type Executed,
} from "../../server/replica/requests/command-answers.ts";
import type {
  AtomicAnswer,
  CountAnswer,
  DeleteAnswer,
  DeleteRangeAnswer,
  GetAnswer,
  GetManyAnswer,
  ListAnswer,
  PutAnswer,
  TransactionAnswer,
} from "../../server/store/store.ts";
import { namesJobTurn } from "../../server/store/transaction-keys.ts";
import {
  type AtomicOperation,
  type DeleteRowsOptions,
  type KeyHistoryOptions,
  type ListRowsOptions,
  type ReadMeta,
  type ReadOptions,
  type RowSelection,
  type WriteOptions,
  rangeOf,
} from "../../server/store/options.ts";
import type { KeyHistoryAnswer, Store } from "../../server/store/store.ts";
import type { TokenPort } from "../../server/store/tokens.ts";
import { notValid } from "../../server/api/access/refusals.ts";
import { TokenTable, type KnownToken } from "../../server/api/access/token-table.ts";
import { TokenOwner, OwnedStore } from "../../server/app/owned-store.ts";
import { StoreTokens } from "../../server/features/tokens/tokens.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type { Index } from "../../server/raft/entry.ts";
import type { WatchAnswer, WatchOptions } from "../../server/store/watching.ts";
import type { SessionPort } from "../../server/store/sessions.ts";
import { StoreSessions } from "../../server/features/leases/sessions.ts";
import { defaultLimits } from "../../server/limits.ts";
import type { Clock } from "../../server/ports.ts";
import { WatchedRows } from "../../server/state/keys/changes.ts";
import type { LeaseContent } from "../../server/state/rows/leased-keys.ts";
import type {
  Command,
  CommandResult,
  CountResult,
  GetResult,
  ListResult,
  PlainCommand,
  Query,
  QueryResult,
} from "../../server/state/commands/command.ts";
import { encodeCommand, takesRoom } from "../../server/state/commands/command-codec.ts";
import type { DenoWriteCommand } from "../../server/state/commands/deno-write.ts";
import type { DenoBase } from "../../server/features/deno/databases.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { Rows } from "../../server/state/rows/rows.ts";
import { QueueWaits } from "../../server/features/leases/queue-waits.ts";
import { readResults } from "../../server/replica/requests/metered-reads.ts";
import { writeChain } from "../../server/replica/requests/batch-chain.ts";
import { openWatch } from "../../server/replica/requests/watching.ts";
import { Watches } from "../../server/replica/watch/watches.ts";
import { lookUpAt, lookUpVersions } from "../../server/replica/requests/past-reads.ts";
import { memoryHistory } from "./memory-history.ts";
import { list } from "../../server/state/keys/listing.ts";
import { execute } from "../../server/state/keys/execute.ts";
import type { Feature } from "../../server/state/keys/known-features.ts";
import { answerQuery } from "../../server/state/answer-query.ts";
import { treeLimits } from "../../server/state/series/pending-values.ts";
import { runSeriesCommand } from "../../server/state/series/series.ts";
import { ReplicaSeries } from "../../server/features/series/replica-series.ts";
import type { SeriesPort } from "../../server/store/series.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { JobEndTally } from "../../server/state/rows/job-ends.ts";
import type { IndexPort } from "../../server/store/indexes.ts";
import { ReplicaIndexes } from "../../server/features/indexes/replica-indexes.ts";
import { indexListIn } from "../../server/state/indexes/index-list.ts";
import { runIndexCommand } from "../../server/state/indexes/index-machine.ts";
import { IndexedValues, IndexWork } from "../../server/state/indexes/indexed-values.ts";
import { dueSteps, steps } from "../../server/state/indexes/steps.ts";

const tooOld: Failure = {
  ok: false,
  code: "conflict",
  detail: "these nodes are too old",
  outcome: "not_applied",
};

export class RowsClient implements DenoBase {
  readonly rows = new Map<string, Row>();
  readonly #reader = new MapRows(this.rows);
  #watches: Watches | null = null;
  timeMs = 0;
  /** Whether the feature `job-steps` is in force. Without it, `job-options` is not either. */
  hasJobSteps = true;
  knowsJobOptions = true;
  knowsJobTurns = true;
  readonly jobEnds = new JobEndTally();
  #revision = 0;
  readonly #history = memoryHistory(this.#reader, () => ({
    revision: this.#revision,
    timeMs: this.timeMs,
  }));
  readonly #written: Rows = new WatchedRows(this.#reader, {
    wantsRowBefore: () => true,
    changed: (change) => {
      this.tokenTable.changed(change);
      this.#history.recorder.changed(change);
      this.#watches?.changed(change);
    },
    touched: (row) => this.#history.recorder.touched(row),
    jobEnded: (queue, end) => this.jobEnds.add(queue, end),
    flushing() {},
    applied() {},
    replaced() {},
  });
  readonly #requests = new MapRequests();
  /** Answers everything, while it is set. */
  failure: Failure | null = null;
  /** While it is set, chains and commands that can take room are rejected, as by a released node with a low disk. */
  isFull = false;
  /** Rows of a listing at the most, as if they were long. */
  pageRowsMax = Infinity;
  readonly waits = new QueueWaits({
    clock: {
      monotonicMs: () => this.#clock?.monotonicMs() ?? 0,
      after: (ms, run) => this.#clock?.after(ms, run) ?? { cancel() {} },
    },
    onBug: (error) => {
      throw error;
    },
  });
  readonly sessions: SessionPort = new StoreSessions(this, this.waits);
  readonly tokenTable = new TokenTable();
  readonly random = {
    bytes: (length: number) => new Uint8Array(length).map(() => this.#nextByte++),
  };
  readonly tokens: TokenPort = new StoreTokens(this, {
    table: this.tokenTable,
    clock: { wallMs: () => this.timeMs },
    random: this.random,
    refresh: async () => this.failure,
    barrier: async () => [],
    obstacle: () => null,
  });
  readonly series: SeriesPort = new ReplicaSeries({
    clock: { wallMs: () => this.timeMs, after: (_ms, run) => (setImmediate(run), { cancel() {} }) },
    write: async (command, { signal }) => {
      this.writes += 1;
      if (this.failure !== null) return this.failure;
      if (signal?.aborted) return { ...nothingToWatch, outcome: "not_applied" };
      const entry = { index: ++this.#revision as Index, timeMs: this.timeMs, tree: treeLimits };
      return { ok: true, result: runSeriesCommand(this.#reader, command, entry) };
    },
    read: (query, options) => this.#read(query, options),
    obstacle: () => null,
  });
  /** While it is set, indexes are neither built nor cleared. Otherwise that happens at once. */
  holdsIndexSteps = false;
  readonly indexes: IndexPort = new ReplicaIndexes({
    write: async (command, { signal }) => {
      this.writes += 1;
      if (this.failure !== null) return this.failure;
      if (signal?.aborted) return { ...nothingToWatch, outcome: "not_applied" };
      const write = { rows: this.#reader, revision: ++this.#revision as Index };
      const result = runIndexCommand(write, command, new IndexWork());
      while (!this.holdsIndexSteps && dueSteps(write.rows).length > 0)
        for (const step of Object.values(steps)) step(write);
      return { ok: true, result };
    },
    read: (query, options) => this.#read(query, options),
    list: (options) => this.list(options),
    count: (options) => this.count(options),
    obstacle: async () => null,
    shortage: () => undefined,
  });
  #nextByte = 0;
  #clock: Clock | null = null;
  writes = 0;

  async put(key: string, value: Uint8Array, options: WriteOptions = {}): Promise<PutAnswer> {
    return this.#write(putCommand(key, value, options), options, putAnswer);
  }

  leaseContent(lease: number): LeaseContent {
    return this.#reader.leased.contentOf(lease);
  }

  async delete(key: string, options: WriteOptions = {}): Promise<DeleteAnswer> {
    return this.#write(conditionally({ op: "delete", key }, options), options, deleteAnswer);
  }

  async atomic(operation: AtomicOperation, options: WriteOptions = {}): Promise<AtomicAnswer> {
    return this.#write(transactionOf([], operation), options, atomicAnswer);
  }

  async transact(
    transaction: TransactionCommand,
    options: WriteOptions = {},
  ): Promise<TransactionAnswer> {
    if (!this.hasJobTurns && namesJobTurn(transaction)) return tooOld;
    return this.#write(transaction, options, transactionAnswer);
  }

  async transactEach(transactions: readonly TransactionCommand[], options: WriteOptions = {}) {
    return writeChain(transactions, options, {
      write: async (command, once) =>
        this.#write(command, once, (result) => ({ ok: true, result })),
      random: this.random,
    });
  }

  async deleteRange(
    selection: RowSelection,
    options: DeleteRowsOptions = {},
  ): Promise<DeleteRangeAnswer> {
    const { limit = null } = options;
    const operation = { op: "deleteRange", range: rangeOf(selection), limit } as const;
    return this.#write(transactionOf([], operation), options, deleteRangeAnswer);
  }

  async get(key: string, options: ReadOptions = {}): Promise<GetAnswer> {
    if (this.failure !== null) return this.failure;
    const found = this.#lookUp({ type: "get", key }, options);
    return found.ok ? { ...found.meta, row: (found.answer as GetResult).row } : found;
  }

  async history(key: string, options: KeyHistoryOptions = {}): Promise<KeyHistoryAnswer> {
    if (this.failure !== null) return this.failure;
    const limit = Math.min(options.limit ?? 1_000, this.pageRowsMax);
    const query = { key, revision: options.revision, limit, bytesMax: 4 << 20 };
    const found = lookUpVersions(this.#history.past, query);
    return found.ok ? { ...found, ...metaOf(options) } : found;
  }

  /** Deletes the history up to `revision`. */
  forgetHistory(revision = this.#revision): void {
    this.#history.past.history.compact(revision as Index);
  }

  async #read(query: Query, options: ReadOptions) {
    if (this.failure !== null) return this.failure;
    const answer = answerQuery(this.#reader, query, this.#revision as Index);
    return { ok: true, answer, meta: metaOf(options), revision: this.#revision as Index } as const;
  }

  #lookUp(query: Query, options: ReadOptions) {
    const revision = (options.revision ?? this.#revision) as Index;
    const found =
      options.revision === undefined
        ? ({ ok: true, answer: answerQuery(this.#reader, query, revision) } as const)
        : lookUpAt(this.#history.past, query, revision);
    const meta = { ok: true, ...metaOf(options), revision } as const;
    return found.ok ? { ...found, meta } : found;
  }

  async getMany(keys: readonly string[]): Promise<GetManyAnswer> {
    return this.failure ?? { ok: true, rows: keys.map((key) => this.#reader.get(key)) };
  }

  async queryEach(transactions: readonly TransactionCommand[]) {
    const look = (query: Query) => this.#lookUp(query, {});
    return this.failure ?? readResults(transactions, look, defaultLimits.batchReadBytesMax);
  }

  async list(options: ListRowsOptions): Promise<ListAnswer> {
    if (this.failure !== null) return this.failure;
    const { prefix = "", after = null, reverse = false, keysOnly = false, delimiter } = options;
    const found = this.#lookUp(
      {
        type: "list",
        range: rangeOf(options),
        after,
        reverse,
        keysOnly,
        limit: Math.min(options.limit ?? 1_000, this.pageRowsMax),
        bytesMax: options.bytesMax ?? 4 << 20,
        groups: delimiter === undefined ? null : { prefix, delimiter },
      },
      options,
    );
    if (!found.ok) return found;
    const { rows, prefixes, more, last } = found.answer as ListResult;
    return { ...found.meta, rows, prefixes, more, last };
  }

  /** From here on it can be watched. */
  beginWatches(clock: Clock): void {
    const options = { clock, limits: defaultLimits, appliedIndex: this.#revision as Index };
    const watches = new Watches(options);
    this.#watches = watches;
    this.#clock = clock;
    this.watched = async (asked) => openWatch({ watches, clock }, asked);
  }

  /** The store as the holder of `token` sees it. */
  ownedBy(this: RowsClient & Store, token: KnownToken): Store {
    const owner = new TokenOwner(token, notValid);
    const sessions = new StoreSessions(this, this.waits, token.stored.name);
    return new OwnedStore(this, owner, { sessions, self: () => token.info });
  }

  /** As a leader does when something is due. */
  expire(): void {
    this.#execute({ op: "expire" });
  }

  /** What it gives is up to the test. */
  watched: (options: WatchOptions) => Promise<WatchAnswer> = async () => nothingToWatch;

  watch(options: WatchOptions): Promise<WatchAnswer> {
    return this.watched(options);
  }

  get logTime(): { readonly ms: number; readonly isRecent: boolean } {
    return { ms: this.timeMs, isRecent: true };
  }

  agreedWallMs(ownMs: number): number {
    return ownMs;
  }

  get hasJobOptions(): boolean {
    return this.hasJobSteps && this.knowsJobOptions;
  }

  get hasJobTurns(): boolean {
    return this.hasJobOptions && this.knowsJobTurns;
  }

  async jobOptionsObstacle(): Promise<Failure | null> {
    return this.hasJobOptions ? null : tooOld;
  }

  async jobTurnsObstacle(): Promise<Failure | null> {
    return this.hasJobTurns ? null : tooOld;
  }

  denoObstacle(): null {
    return null;
  }

  async deadlinesObstacle(): Promise<null> {
    return null;
  }

  async chainObstacle(): Promise<null> {
    return null;
  }

  async writeDeno(
    command: DenoWriteCommand,
    options: WriteOptions,
  ): Promise<Result<{ readonly result: Executed }>> {
    return this.#write(command, options, (result) => ({ ok: true, result }));
  }

  async becomeNewest(): Promise<Failure | null> {
    return this.failure;
  }

  async readNow<T>(read: (look: (query: Query) => Result<{ answer: QueryResult }>) => T) {
    return read((query) => this.#lookUpNow(query));
  }

  #lookUpNow(query: Query): Result<{ readonly answer: QueryResult }> {
    if (query.type === "get") {
      return { ok: true, answer: { type: "get", row: this.#reader.get(query.key) } };
    }
    if (query.type !== "list") throw new Error("only rows are read here");
    return { ok: true, answer: list(this.#reader, query) };
  }

  async watchKeys(keys: readonly string[], signal: AbortSignal): Promise<WatchAnswer> {
    const at = this.#watches && this.#clock && { watches: this.#watches, clock: this.#clock };
    if (at === null) return { ...nothingToWatch, code: "stale" };
    return openWatch(at, { signal }, { kind: "keys", keys: new Set(keys) });
  }

  async count(options: RowSelection & ReadOptions): Promise<CountAnswer> {
    if (this.failure !== null) return this.failure;
    const query = { type: "count", range: rangeOf(options), limit: Infinity } as const;
    const found = this.#lookUp(query, options);
    return found.ok ? { ...found.meta, count: (found.answer as CountResult).count } : found;
  }

  #write<T>(
    command: PlainCommand,
    options: WriteOptions,
    answerOf: (result: Executed) => T,
  ): T | Failure {
    this.writes += 1;
    if (this.failure !== null) return this.failure;
    if (options.signal?.aborted) return { ...nothingToWatch, outcome: "not_applied" };
    const isChain = command.op === "batch" && command.hasNext;
    if (this.isFull && (isChain || takesRoom(encodeCommand(command)))) return noSpace;
    const logged = commandForLog(command, options, true);
    const result = executedIn(this.#execute(logged));
    return result.ok ? answerOf(result.result) : result;
  }

  #execute(command: Command): CommandResult {
    this.#revision += 1;
    const entry = { index: this.#revision as Index, timeMs: this.timeMs };
    const { indexes } = indexListIn(this.#reader);
    const indexed = new IndexedValues(this.#written, {
      rows: this.#reader,
      revision: entry.index,
      indexes,
      work: new IndexWork(),
    });
    const features = new Set<Feature>(["result-codes", "lasting-requests", "joined-results"]);
    if (this.hasJobOptions) features.add("job-options");
    if (this.hasJobTurns) features.add("job-turns");
    const result = execute(indexed, this.#requests, { command, entry, features });
    indexed.finish();
    this.#history.recorder.applied(entry.index);
    this.#watches?.applied(entry.index);
    return result;
  }
}

const noSpace: Failure = { ok: false, code: "no_space", detail: "full", outcome: "not_applied" };
const nothingToWatch: Failure = { ok: false, code: "no_leader", detail: "nobody watches here" };

const metaOf = ({ level }: ReadOptions): ReadMeta =>
  level === "local" ? { level, ageMs: 12.4 } : { level: "linearizable" };
