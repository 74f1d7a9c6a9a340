/**
 * Keeps the Raft node of one group running on its files. If the running node finds damaged files, they are repaired as at a
 * start, without a restart of the process.
 */

import type { OfferedReplica } from "../../server/features/standby/offer.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { ReplicaDiffers } from "../../server/replica/loop/replica-comparison.ts";
import type { Formed } from "../../server/replica/members/formation.ts";
import { limitedDeadlinesOf } from "../../server/state/keys/limited-deadlines.ts";
import type { Query, QueryResult } from "../../server/state/commands/command.ts";
import type { Suspect } from "../../storage/directory/group-files.ts";
import { LogDamaged } from "../../storage/log/damage.ts";
import { StateDamaged } from "../../storage/state/key-value-store.ts";
import type { NodeContext } from "./node-context.ts";
import type { RunningReplica } from "./running-replica.ts";

export interface LocalReader {
  /** Throws if the data is damaged. */
  readonly lookup: (query: Query) => QueryResult;
  /** The time by which keys expire. It is at least that of the newest entry that this node has applied. */
  readonly logTimeMs: number;
  readonly wallMs: number;
  /** The number of rows that count against `deadlinesMax`. Throws if the data is damaged. */
  readonly limitedDeadlines: () => number;
}

/** Maximum number of repairs of one group in one process. More damage means that the disk is failing. */
const repairsMax = 8;

type ReplicaKeeperOptions = Pick<NodeContext, "clock" | "failed" | "hooks" | "log">;

export abstract class ReplicaKeeper {
  readonly #options: ReplicaKeeperOptions;
  #running: RunningReplica | null = null;
  #repairs = 0;
  /** The files are being replaced. */
  protected isReplacing = false;
  /** The files are closed for good, so late errors mean nothing, and no repair opens them again. */
  protected isEnded = false;

  constructor(options: ReplicaKeeperOptions) {
    this.#options = options;
  }

  /** Opens the files, and makes a node on them. */
  protected abstract open(formed: Formed, suspect: Suspect | undefined): RunningReplica;
  /** Starts the node, which is `running` by now. */
  protected abstract serve(running: RunningReplica): void;
  /** Stops the node and closes its files. */
  protected abstract leave(): void;

  /** Null before the first start. */
  get running(): RunningReplica | null {
    return this.#running;
  }

  get replica(): Replica | null {
    return this.#running?.replica ?? null;
  }

  /** The running node, as standbys see it. Null while it does not run. */
  get offered(): OfferedReplica | null {
    return this.isReplacing || this.isEnded ? null : (this.running?.offered ?? null);
  }

  /** Reads the data of this node at this moment. Null if this node has no data that it can vouch for. */
  reader(): LocalReader | null {
    const { replica } = this;
    if (!replica || replica.info.isDoubted || replica.info.repairs?.state) return null;
    return {
      lookup: (query) => this.#reporting(() => replica.machine.lookup(query)),
      limitedDeadlines: () => this.#reporting(() => limitedDeadlinesOf(replica.machine)),
      logTimeMs: replica.logTime.ms,
      wallMs: this.#options.clock.wallMs(),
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

  /** A node reads some rows before it runs, such as its tokens. If they are damaged, the files are repaired. */
  start(formed: Formed, suspect?: Suspect): void {
    try {
      this.#running = this.open(formed, suspect);
      this.serve(this.#running);
    } catch (error) {
      const found = suspectOf(error);
      if (!found || this.#repairs >= repairsMax) throw error;
      this.#beginRepair(error as Error);
      this.leave();
      this.start(formed, found);
    }
  }

  /** Handles an error of the running node. Damaged files are repaired, unless that happens again and again. */
  failed(error: unknown): void {
    const { clock, failed } = this.#options;
    const suspect = suspectOf(error);
    const running = this.#running;
    // Several requests may find one damage.
    if (this.isEnded || (suspect && this.isReplacing)) return;
    if (!suspect || !running || this.#repairs >= repairsMax) {
      failed(error);
      return;
    }
    this.isReplacing = true;
    this.#beginRepair(error as Error);
    running.stop();
    clock.soon(() => {
      if (this.isEnded) return;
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

  /** Calls `failed` and returns true if the error says that files are damaged. */
  repairs(error: unknown): boolean {
    const isDamage = suspectOf(error) !== null;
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
