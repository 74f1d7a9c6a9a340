/**
 * Keeps one replica running on its files, with the parts that outlast a repair: its store, its backups and its offer to standbys.
 * If the replica finds damaged files, they are repaired as at a start, without a restart of the process.
 *
 * `node/default-keeper.ts` and `node/shards/shard-keeper.ts` add only how their replica is connected to the rest of the node.
 */

import type { ReplicaStore, ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import type { Offer, OfferedReplica } from "../../server/domains/standby/offer.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { ReplicaDiffers } from "../../server/replica/loop/replica-comparison.ts";
import { formedConfiguration, type Formed } from "../../server/replica/members/formation.ts";
import { Backups, type BackupSource } from "../../server/replica/requests/backups.ts";
import { featuresOfRelease } from "../../server/state/features/known-features.ts";
import type { Query, QueryResult } from "../../server/state/commands/command.ts";
import type { Suspect } from "../../storage/directory/group-files.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { StateDamaged } from "../../storage/state/key-value-store.ts";
import type { GroupDirectory } from "../directory/group-directory.ts";
import { isDiskFailure } from "../process/fatal-error.ts";
import type { Log } from "../process/log.ts";
import type { NodeContext } from "./node-context.ts";
import { RunningReplica, type RunningReplicaOptions } from "./running-replica.ts";

export interface LocalReader {
  /** Throws if the data is damaged. */
  readonly lookup: (query: Query) => QueryResult;
  /** The time by which keys expire. It is at least that of the newest entry that this node has applied. */
  readonly logTimeMs: number;
  /** The time of day on which the members agree. */
  readonly wallMs: number;
  /** For linearizable reads of this replica. Without it, the caller reads through its client. */
  readonly store?: Pick<ReplicaStore, "get"> | null;
}

/** Maximum number of repairs of one group in one process. More damage means that the disk is failing. */
const repairsMax = 8;

/** The options that the stores of all replicas of a node have in common. */
export type CommonStoreOptions = Omit<ReplicaStoreOptions, "plan" | "identityOf" | "failed">;

/** The options of a replica that depend on its group. */
export type GroupWiring = Omit<
  RunningReplicaOptions,
  keyof NodeContext | "fatal" | "followedIndex" | "formed" | "group" | "history" | "self"
>;

export abstract class ReplicaKeeper {
  abstract readonly store: ReplicaStore;
  abstract readonly offer: Offer;
  readonly backups: Backups;
  readonly log: Log;
  readonly #options: NodeContext;
  #running: RunningReplica | null = null;
  #repairs = 0;
  /** The files are being replaced. */
  protected isReplacing = false;
  /** The files are closed for good, so late errors mean nothing, and no repair opens them again. */
  #isEnded = false;

  constructor(options: NodeContext) {
    this.#options = options;
    this.log = options.log;
    this.backups = new Backups({
      warn: (text) => options.log.warn(text),
      clock: options.clock,
      room: options.shared.diskRoom,
      source: () => this.backupSource(),
      isStandby: () => this.store.isStandby,
    });
  }

  protected abstract get files(): GroupDirectory;
  /** Called each time the files have been opened. */
  protected abstract wire(formed: Formed): GroupWiring;

  #open(formed: Formed, suspect: Suspect | undefined): RunningReplica {
    const { clock, config, directory, hooks, log, shared } = this.#options;
    const { nodeId: self, limits } = config;
    const warn = (message: string): void => log.warn(message);
    const group = this.files.open(formedConfiguration(formed), { limits, suspect, warn });
    const history = this.files.openHistory({ shared, wallMs: () => clock.wallMs(), warn });
    return new RunningReplica({
      ...this.wire(formed),
      self,
      features: featuresOfRelease(config.featuresOf),
      shared,
      formed,
      group,
      history,
      clock,
      hooks,
      log,
      checkLock: () => directory()?.checkLock(),
      followedIndex: () => this.offer.keptIndex,
      fatal: (error) => this.failed(error),
    });
  }

  /** Starts the replica, which is `running` by now. */
  protected serve(running: RunningReplica): void {
    running.start();
    this.store.formed(running.replica, running.formed.clusterId, running.watches);
  }

  protected backupSource(): BackupSource | null {
    const running = this.#running;
    if (running === null) return null;
    const { replica, group } = running;
    return {
      replica,
      space: group.space,
      store: { begin: (...given) => this.flushing(() => group.backups.begin(...given)) },
    };
  }

  /**
   * Runs work of a request that flushes the state. A failed flush takes back applied entries, so the replica must not serve
   * another read.
   */
  flushing<Result>(work: () => Result): Result {
    const machine = this.replica?.machine;
    const before = machine?.applied.appliedIndex;
    try {
      return work();
    } catch (error) {
      if (isDiskFailure(error) || machine?.applied.appliedIndex !== before) this.failed(error);
      throw error;
    }
  }

  /** Null before the first start. */
  get running(): RunningReplica | null {
    return this.#running;
  }

  get replica(): Replica | null {
    return this.#running?.replica ?? null;
  }

  /** The running replica, as standbys see it. Null while it does not run. */
  get offered(): OfferedReplica | null {
    return this.isReplacing || this.#isEnded ? null : (this.running?.offered ?? null);
  }

  /** Reads the data of this node at this moment. Null if this node has no data that it can vouch for. */
  reader(): LocalReader | null {
    const { replica } = this;
    if (!replica || replica.info.isDoubted || replica.info.repairs?.state) return null;
    if (replica.info.isLeftBehind) return null;
    return {
      lookup: (query) => this.#reporting(() => replica.machine.lookup(query)),
      store: this.store,
      logTimeMs: replica.logTime.ms,
      wallMs: replica.conditions.agreedWallMs(this.#options.clock.wallMs()),
    };
  }

  /** If `read` throws, the node handles the failure too, for example with a repair. */
  #reporting<Result>(read: () => Result): Result {
    try {
      return read();
    } catch (error) {
      this.failed(error);
      throw error;
    }
  }

  /** A replica reads some rows before it runs, such as its tokens. If they are damaged, the files are repaired. */
  start(formed: Formed, suspect?: Suspect): void {
    try {
      this.#running = this.#open(formed, suspect);
      this.serve(this.#running);
    } catch (error) {
      const found = suspectOf(error);
      if (!found || this.#repairs >= repairsMax) throw error;
      this.#beginRepair(error as Error);
      this.leave();
      this.start(formed, found);
    }
  }

  /** Handles an error of the running replica. Damaged files are repaired, unless that happens again and again. */
  failed(error: unknown): void {
    const { clock, failed } = this.#options;
    const suspect = suspectOf(error);
    const running = this.#running;
    // Several requests may find one damage.
    if (this.#isEnded || (suspect && this.isReplacing)) return;
    if (!suspect || !running || this.#repairs >= repairsMax) {
      failed(error);
      return;
    }
    this.isReplacing = true;
    this.#beginRepair(error as Error);
    running.stop();
    clock.soon(() => {
      if (this.#isEnded) return;
      try {
        this.leave();
        this.start(running.formed, suspect);
        this.isReplacing = false;
      } catch (next) {
        failed(next);
      }
    });
  }

  #beginRepair({ message }: Error): void {
    const { hooks, log } = this.#options;
    this.#repairs++;
    hooks?.call("damaged", message);
    log.warn(`${message}; the node stops serving until the damage is repaired`);
  }

  /** Stops the replica and closes its files without a flush. */
  protected leave(): void {
    this.#running?.stop();
    this.offer.end();
    this.backups.closeAll();
    this.files.leave();
  }

  /** Ends all requests and the replica. The files stay open. */
  halt(): void {
    this.#isEnded = true;
    this.store.waits.stop();
    this.store.endWatches();
    this.offer.end();
    this.#running?.stop();
  }

  /** Call it at an orderly end of the process, before the files are closed. */
  finish(): void {
    this.halt();
    this.backups.closeAll();
    const unsaved = this.isReplacing ? null : (this.#running?.saveHistory() ?? null);
    if (unsaved !== null) this.log.warn(`${unsaved}; watchers of this node must start again`);
  }

  /** Calls `failed` and returns true if the error says that files are damaged, or that the disk has failed. */
  repairs(error: unknown): boolean {
    const isDamage = suspectOf(error) !== null || isDiskFailure(error);
    if (isDamage) this.failed(error);
    return isDamage;
  }
}

/** The part of the files that the error reports as damaged. Null for other errors. */
export function suspectOf(error: unknown): Suspect | null {
  if (error instanceof LogDamaged) return { part: "log", detail: error.message };
  if (error instanceof StateDamaged) return { part: "state", detail: error.detail };
  if (error instanceof ReplicaDiffers) return { part: "both", detail: error.message };
  return null;
}
