/**
 * The store for tests of routes, clients and the prompt: the real `ReplicaStore` and `Replica` of a cluster of one node, on the
 * disk and the state machine of `lab`. Its first entry enables the features, so the first write has revision 2.
 *
 * Nothing happens by itself, so the revisions of a test do not depend on the speed of the machine:
 *
 * - A turn of the replica is a microtask.
 * - The replica ticks only for `upgrade` and `compact`, so it sweeps no overdue keys until `expire`.
 * - The time of the log and the time of day move only with `timeMs`.
 */

import { incarnationOf, memberNamed } from "../../lab/process/directories.ts";
import { labOptions } from "../../lab/process/options.ts";
import type { MapRows } from "../../lab/state/map-rows.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { after } from "../../client/values/time.ts";
import { systemClock } from "../../node/process/system.ts";
import { ReplicaStore } from "../../server/app/replica-store.ts";
import { assert } from "../../server/base/assert.ts";
import type { Clock } from "../../server/ports.ts";
import { index, nodeId, type NodeId } from "../../server/raft/entry.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { watchesOf } from "../../server/replica/requests/watching.ts";
import type { Watches } from "../../server/replica/watch/watches.ts";
import {
  decodeCommand,
  encodeCommand,
  takesRoom,
} from "../../server/state/commands/command-codec.ts";
import { machineNumbers, type MachineNumber } from "../../server/state/commands/command-header.ts";
import type { Command } from "../../server/state/commands/command.ts";
import {
  encodeIndexCommand,
  indexMachineNumber,
} from "../../server/domains/indexes/state/field-index.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { dueSlices } from "../../server/domains/indexes/state/slices.ts";
import {
  featuresOfRelease,
  isActive,
  type HeldRelease,
} from "../../server/state/features/known-features.ts";
import { migrationKey } from "../../server/domains/jobs/state/job-migration.ts";
import type { MemberChange } from "../../server/store/cluster.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { JobReplica } from "../../server/domains/jobs/store/job-surroundings.ts";
import type { KeyHistoryOptions, ListRowsOptions } from "../../server/store/options.ts";
import { ResponseBudget } from "../../server/budget/response-budget.ts";
import { HistoryFiles } from "../../storage/history/history-files.ts";
import { SceneHost } from "./scene-host.ts";
import { TestMachine } from "./test-machine.ts";
import { partMigrationKey } from "../../server/domains/jobs/state/part-migration.ts";

export interface TestStoreOptions {
  /** Has the timers of waits and watches. Default: the clock of the system. */
  readonly timers?: Clock;
  /** As `--features-of`. */
  readonly featuresOf?: HeldRelease | null;
}

const self = nodeId(1);
const incarnation = incarnationOf(self, 1);
const clusterId = "c1";
const { limits, logSizes } = labOptions;
const compactionTicksMax = 100;

/** The methods that `failure` replaces. */
const requests = {
  store:
    "put delete atomic transact transactEach deleteRange get getMany queryEach list count history watch refresh " +
    "status members changeMembers transferLeadership trace compact",
  series: "add read names remove levels lengthen",
  indexes: "create drop status list rows count query",
};

function throwError(error: unknown): never {
  throw error;
}

export class TestStore extends ReplicaStore {
  /** While it is set, it is the answer to each request. */
  failure: Failure | null = null;
  /** While it is set, chains and commands that can take room are rejected, as by a released node with a low disk. */
  isFull = false;
  /** Maximum rows in a page, as if they were long. */
  pageRowsMax = Infinity;
  /** While it is set, indexes are neither built nor cleared. Otherwise that happens at once. */
  holdsIndexSlices = false;
  /** The number of commands that the store has passed to its replica. */
  writes = 0;
  /** The requested changes of the members. The node has no peers, so it executes none. */
  readonly changes: { change: MemberChange; revision: number | undefined }[] = [];
  readonly #node: LoneNode;

  constructor(options: TestStoreOptions = {}) {
    const node = new LoneNode(options);
    let lastByte = 0;
    super({
      self,
      version: "1.2.3",
      limits,
      clock: node.clock,
      // A scan in `lab` sorts all rows. With a running clock, that would look like a slow disk, and each step would read one row.
      responses: new ResponseBudget(limits, { ...node.clock, monotonicMs: () => 0 }),
      plan: [],
      identityOf: () => null,
      random: { bytes: (count) => Uint8Array.from({ length: count }, () => lastByte++) },
      failed: throwError,
    });
    this.#node = node;
    this.formed(node.replica, clusterId, node.start(this.tokenTable));
    this.#interceptWrites();
    this.#interceptRequests(this, requests.store);
    this.#interceptRequests(this.access, "write");
    this.#interceptRequests(this.ports.series, requests.series);
    this.#interceptRequests(this.ports.indexes, requests.indexes);
  }

  /** The time of the log. It must not go back. */
  get timeMs(): number {
    return this.#node.timeMs;
  }

  set timeMs(ms: number) {
    this.#node.timeMs = ms;
  }

  /** The time of day is this much ahead of the log, as after an outage. */
  set wallAheadMs(ms: number) {
    this.#node.wallAheadMs = ms;
  }

  get wallAheadMs(): number {
    return this.#node.wallAheadMs;
  }

  /** The clock of the node. */
  get clock(): Clock {
    return this.#node.clock;
  }

  /** A copy of all rows, also the hidden and the overdue ones. It lacks the marks of the migrations of jobs and parts, which stay for ever. */
  get rows(): ReadonlyMap<string, Row> {
    const rows = new Map(Array.from(this.#node.machine.rows, (row) => [row.key, row]));
    rows.delete(migrationKey);
    rows.delete(partMigrationKey);
    return rows;
  }

  /** Stores a value at once, without the checks of a route. */
  set(key: string, value: Uint8Array, contentType: string | null = null): void {
    this.#node.execute(encodeCommand({ op: "put", key, value, contentType }));
  }

  /** Deletes a row without a log entry, even a hidden one. */
  dropRow(key: string): void {
    this.#node.machine.readRows((rows) => (rows as MapRows).remove(key));
  }

  /** Stores a row without a log entry. */
  plantRow(row: Row): void {
    this.#node.machine.readRows((rows) => (rows as MapRows).put(row, row.revision));
  }

  /** Sweeps the overdue keys, as a leader does at a tick. */
  expire(): void {
    this.#node.execute(encodeCommand({ op: "expire" }));
  }

  forgetHistory(): void {
    this.#node.history.compact(index(this.#node.replica.appliedIndex));
  }

  /** The store as a node sees it that has its own idea of the log's time. */
  withLogTime(time: () => JobReplica["logTime"]): JobReplica {
    return new Proxy(this, {
      get(store, name) {
        const member: unknown = name === "logTime" ? time() : Reflect.get(store, name);
        return typeof member === "function" ? (member.bind(store) as unknown) : member;
      },
    });
  }

  override list(options: ListRowsOptions) {
    return super.list(this.#paged(options));
  }

  override history(key: string, options: KeyHistoryOptions = {}) {
    return super.history(key, this.#paged(options));
  }

  override changeMembers(change: MemberChange, revision?: number) {
    this.changes.push({ change, revision });
    return this.members();
  }

  override async transferLeadership(to: NodeId): ReturnType<ReplicaStore["transferLeadership"]> {
    return { ok: true, leader: to };
  }

  #paged<Options extends { readonly limit?: number | undefined }>(options: Options): Options {
    const isLimited = this.pageRowsMax < (options.limit ?? Infinity);
    return isLimited ? { ...options, limit: this.pageRowsMax } : options;
  }

  #interceptWrites(): void {
    const node = this.#node;
    node.replica.write = (command, done, machine) => {
      this.writes++;
      if (this.isFull && (machine ?? machineNumbers.keys) === machineNumbers.keys) {
        const decoded = decodeCommand(command) as Command;
        // An idempotency key alone fits into the reserve.
        const plain = decoded.op === "once" ? decoded.command : decoded;
        if (takesRoom(encodeCommand(plain)) || (plain.op === "batch" && plain.hasNext))
          return queueMicrotask(() =>
            done({ ok: false, error: "noSpace", outcome: "not_applied" }),
          );
      }
      node.write(command, done, machine);
      if (machine === indexMachineNumber && !this.holdsIndexSlices) node.runIndexSteps();
    };
  }

  #interceptRequests(port: object, names: string): void {
    for (const name of names.split(" ")) {
      const method = Reflect.get(port, name) as (...given: unknown[]) => unknown;
      Reflect.set(port, name, (...given: unknown[]) =>
        this.failure === null ? method.apply(port, given) : Promise.resolve(this.failure),
      );
    }
  }
}

/** No socket keeps the process alive. So the pauses of a read that takes long must do that, or the test would end without a result. */
const realTimers: Clock = {
  ...systemClock,
  after: (ms, run) => (ms < 1_000 ? { cancel: after(ms, run) } : systemClock.after(ms, run)),
};

/** The replica of a `TestStore`, with its files and its clocks. */
class LoneNode {
  timeMs = 0;
  wallAheadMs = 0;
  /** It takes its monotonic time from the timers. */
  readonly clock: Clock;
  readonly machine = new TestMachine();
  readonly history: HistoryFiles;
  readonly replica: Replica;
  readonly write: Replica["write"];
  readonly #due: (() => void)[] = [];
  #tick = (): void => {};

  constructor({ timers = realTimers, featuresOf }: TestStoreOptions) {
    const wallMs = (): number => this.timeMs + this.wallAheadMs;
    const soon = (run: () => void): void => {
      if (this.#due.push(run) === 1) void Promise.resolve().then(() => this.#settle());
    };
    const holdTick = (_ms: number, tick: () => void) => ((this.#tick = tick), { cancel() {} });
    this.clock = { ...timers, wallMs, soon };
    const host = new SceneHost({
      id: self,
      incarnation,
      random: new SeededRandom(1),
      logSizes,
      database: this.machine,
    });
    host.features = featuresOfRelease(featuresOf);
    // The state machine learns of features only from an entry.
    host.isFormedWithBaseline = !featuresOf;
    host.form({ clusterId, members: [memberNamed(self, incarnation)] });
    const { disk } = host;
    const common = {
      limits,
      machine: this.machine,
      warn: (text: string) => throwError(new Error(text)),
    };
    this.history = new HistoryFiles({ ...common, disk, directory: "group/history", wallMs });
    this.replica = host.open({
      ...common,
      clock: { ...this.clock, monotonicMs: () => this.timeMs },
      tickClock: { ...this.clock, monotonicMs: () => 0, every: holdTick, after: holdTick },
      network: { send: () => false, flush() {}, isConnected: () => false, identityOf: () => null },
      history: this.history,
      fatal: throwError,
    });
    this.write = this.replica.write.bind(this.replica);
    const compactLog = this.replica.compactLog.bind(this.replica);
    this.replica.compactLog = (through, done) => {
      const request = { isDone: false };
      compactLog(through, () => ((request.isDone = true), done()));
      for (let ticks = 0; !request.isDone; ticks++) {
        assert(ticks < compactionTicksMax, "the log is compacted");
        this.#tick();
        this.#settle();
      }
    };
  }

  start(tokens: ReplicaStore["tokenTable"]): Watches {
    const { clock, history, replica } = this;
    const watches = watchesOf(replica, { clock, limits, tokens, stored: history });
    replica.start();
    replica.campaignNow();
    this.#settle();
    return watches;
  }

  /** Returns when the command is applied. */
  execute(command: Uint8Array, machine?: MachineNumber): void {
    this.write(command, (answer) => answer.ok || throwError(new Error(answer.error)), machine);
    this.#settle();
  }

  runIndexSteps(): void {
    this.#settle();
    const widens = isActive(this.machine.applied.configuration, "queue-parts");
    const dueNow = () => this.machine.readRows(dueSlices).filter((op) => widens || op !== "widen");
    for (let due; (due = dueNow()).length > 0;)
      for (const op of due) this.execute(encodeIndexCommand({ op }), indexMachineNumber);
  }

  #settle(): void {
    while (this.#due.length > 0) for (const run of this.#due.splice(0)) run();
  }
}
