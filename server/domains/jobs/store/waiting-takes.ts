/**
 * The takes that wait in a node until their queue has a job. Nothing here is replicated: it only decides when a
 * take is proposed.
 *
 * A take that is proposed right behind an add shares its replication, and gets its job. So each new job ends the wait of the
 * take that has waited longest. `server/domains/jobs/store/job-queues.ts` has the other reasons to end a wait.
 */

import { isWallLane, partsOfToken } from "../state/job-rows.ts";
import type {
  TransactionCommand,
  TransactionOperation,
} from "../../../state/commands/transaction.ts";
import type {
  LocalReplica,
  ReplicaAccess,
  WriteObserver,
} from "../../../api/access/replica-access.ts";

/** A take that waits in a node for a job. */
export interface WaitingTake {
  /** Resolves to whether a job is on its way. */
  readonly ended: Promise<boolean>;
  /** Aborts after the end, once the replica has sent its entries. An abort is slow, and then overlaps with their sync. */
  readonly signal: AbortSignal;
  /** Further calls do nothing. */
  readonly end: (hasJob: boolean) => void;
}

/** The takes that wait on a replica. */
export const waitingTakesOn = (replica: LocalReplica): WaitingTakes => replica.part(observedTakes);

function observedTakes({ clock, limits, observe }: ReplicaAccess): WaitingTakes {
  const takes = new WaitingTakes(clock, limits.heldTakesMax);
  observe(takes);
  return takes;
}

interface Timers {
  after(ms: number, run: () => void): { cancel(): void };
  soon(run: () => void): void;
}

export class WaitingTakes implements WriteObserver {
  readonly #clock: Timers;
  readonly #countMax: number;
  /** The takes of each queue, the oldest first. No set is empty. */
  readonly #queues = new Map<string, Set<WaitingTake>>();
  #count = 0;

  constructor(clock: Timers, countMax: number) {
    this.#clock = clock;
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#count;
  }

  /** The take ends after `waitMs` at the latest. Null if too many takes wait. */
  add(queue: string, waitMs: number): WaitingTake | null {
    if (this.#count >= this.#countMax) return null;
    const takes = this.#queues.get(queue) ?? new Set();
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const ending = new AbortController();
    const end = (hasJob: boolean): void => {
      if (!takes.delete(take)) return;
      if (takes.size === 0) this.#queues.delete(queue);
      this.#count--;
      timer.cancel();
      resolve(hasJob);
      this.#clock.soon(() => ending.abort());
    };
    const take = { ended: promise, signal: ending.signal, end };
    const timer = this.#clock.after(waitMs, () => end(false));
    this.#queues.set(queue, takes.add(take));
    this.#count++;
    return take;
  }

  proposed({ then }: TransactionCommand): void {
    if (this.#count === 0) return;
    for (const operation of then) {
      const queue = queueOfDueJob(operation);
      const [oldest] = (queue === null ? undefined : this.#queues.get(queue)) ?? [];
      oldest?.end(true);
    }
  }

  leadershipChanged(): void {
    for (const takes of this.#queues.values()) for (const take of takes) take.end(false);
  }
}

/** Null unless the operation adds a job that is due at once. */
function queueOfDueJob(operation: TransactionOperation): string | null {
  if (operation.op !== "putJob" || operation.placing?.delayMs !== 0) return null;
  return isWallLane(partsOfToken(operation.token)?.lane ?? "") ? null : operation.queue;
}
