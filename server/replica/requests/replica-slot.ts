/**
 * The place of a replica in its store. The store exists before the replica does, and gets a new replica after damaged files were
 * replaced. Until the cluster has formed, requests wait for as long as they would for a leader, and then fail.
 */

import { staleFailure, type Failure } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import type { Clock } from "../../ports.ts";
import type { Watches } from "../watch/watches.ts";
import { noLeader, readFailure } from "./failures.ts";
import { whenCurrent } from "./replica-calls.ts";
import { SliceOver } from "./read-slice.ts";
import type { Fetching, Need } from "../../state/port/prefetch.ts";
import type { FormedReplica } from "./status.ts";
import type { Limits } from "../../limits.ts";

export interface SlotOptions {
  readonly clock: Clock;
  readonly limits: Limits;
  /** Called when reading the state has failed: the state is damaged, and must not be read any more. */
  readonly failed: (error: unknown) => void;
  /** On a standby: the failure of every write, and of every read that is not local. Otherwise null. Default: null. */
  readonly standbyFailure?: () => Failure | null;
  /** Why this node has no cluster or no leader. Null, the default, if it only waits for missing nodes. */
  readonly formationObstacle?: () => string | null;
}

/** Maximum requests that wait until the cluster has formed. Each may hold a value in memory. */
const unformedRequestsMax = 64;

export class ReplicaSlot {
  readonly #options: SlotOptions;
  #formed: FormedReplica | null = null;
  #watches: Watches | null = null;
  /** Continues the requests that wait until the cluster has formed. */
  readonly #whenFormed = new Set<() => void>();

  constructor(options: SlotOptions) {
    this.#options = options;
  }

  set(formed: FormedReplica, watches: Watches): void {
    this.#watches?.close();
    this.#watches = watches;
    this.#formed = formed;
    for (const run of [...this.#whenFormed]) run();
  }

  get formed(): FormedReplica | null {
    return this.#formed;
  }

  /** The watches on the replica of `formed`. */
  get watches(): Watches | null {
    return this.#watches;
  }

  get replica(): Replica | undefined {
    return this.#formed?.replica;
  }

  /** The replica, unless it has closed its files. */
  get openReplica(): Replica | undefined {
    return this.#watches?.isClosed ? undefined : this.#formed?.replica;
  }

  /** The replica, if a request can go to it without a wait. */
  get readyReplica(): Replica | null {
    const replica = this.#formed?.replica ?? null;
    return replica?.info.isLeftBehind === false && this.standbyFailure === null ? replica : null;
  }

  /** The replica. Until the cluster has formed, waits for `leaderlessHoldMs`. Null after that, or if too many wait. */
  whenFormed(): Promise<Replica | null> | Replica {
    if (this.#formed) return this.#formed.replica;
    if (this.#whenFormed.size >= unformedRequestsMax) return Promise.resolve(null);
    return new Promise((resolve) => {
      const { clock, limits } = this.#options;
      const finish = (): void => {
        timer.cancel();
        this.#whenFormed.delete(finish);
        resolve(this.#formed?.replica ?? null);
      };
      const timer = clock.after(limits.leaderlessHoldMs, finish);
      this.#whenFormed.add(finish);
    });
  }

  /** Waits until this node has applied every write that was acknowledged before. Or returns why it has not. */
  async refresh(): Promise<Failure | null> {
    const replica = await this.whenFormed();
    if (!replica) return this.noLeader();
    // A standby serves what it has, even if its source is gone.
    if (this.standbyFailure !== null) return null;
    const answer = await whenCurrent(replica);
    return answer.ok ? null : readFailure(answer, replica);
  }

  get isCold(): boolean {
    return this.replica?.machine.isCold === true;
  }

  prefetch(needs: readonly Need[]): Fetching | null {
    return this.openReplica?.machine.prefetch(needs) ?? null;
  }

  /** Null if the replica is not open. Throws if the data is damaged, and starts the repair. */
  fromState<T>(read: (machine: Replica["machine"]) => T): T | null {
    const replica = this.openReplica;
    try {
      return replica === undefined ? null : read(replica.machine);
    } catch (error) {
      this.#options.failed(error);
      throw error;
    }
  }

  /** Starts the repair after an exception of a read, and returns the answer to that read. */
  damaged(error: unknown): Failure {
    if (error instanceof SliceOver) throw error;
    this.#options.failed(error);
    return staleFailure("this node has found damage in its data; ask another node");
  }

  get standbyFailure(): Failure | null {
    return this.#options.standbyFailure?.() ?? null;
  }

  noLeader(): Failure {
    const failure = noLeader(this.#formed?.replica ?? null);
    return { ...failure, detail: this.#options.formationObstacle?.() ?? failure.detail };
  }
}
