/**
 * The takes that wait in a node until their queue has a job. Nothing here is replicated: it only decides when a
 * take is proposed.
 *
 * A take that is proposed right behind an add shares its replication, and gets its job. So each new job ends the wait of the
 * take that has waited longest. `server/domains/jobs/store/job-queues.ts` has the other reasons to end a wait.
 * If no take waits, the job is offered to an idle worker (`job-offers.ts`).
 */

import type { PutJobOperation } from "../state/job-operations.ts";
import { isInJobGroupLane, isWallLane, partsOfToken } from "../state/job-rows.ts";
import { isUsedUp, jobStateIn, takenState } from "../state/job-state.ts";
import type { TransactionCommand } from "../../../state/commands/transaction.ts";
import type {
  LocalReplica,
  ReplicaAccess,
  WriteObserver,
} from "../../../api/access/replica-access.ts";
import { placeForOffer } from "./search-line.ts";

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
export function waitingTakesOn(replica: LocalReplica): WaitingTakes {
  const takes = replica.part(observedTakes);
  takes.offer ??= (job) => {
    const place = placeForOffer(replica, job.queue);
    if (place !== undefined && mayBeOffered(job)) place.offer();
  };
  return takes;
}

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
  offer: ((job: PutJobOperation) => void) | null = null;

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
    for (const operation of then) {
      if (operation.op !== "putJob") continue;
      const [oldest] = this.#queues.get(operation.queue) ?? [];
      if (oldest === undefined) this.offer?.(operation);
      else if (isDueAtOnce(operation)) oldest.end(true);
    }
  }

  leadershipChanged(): void {
    for (const takes of this.#queues.values()) for (const take of takes) take.end(false);
  }
}

const isDueAtOnce = ({ placing, token }: PutJobOperation): boolean =>
  placing?.delayMs === 0 && !isWallLane(partsOfToken(token)?.lane ?? "");

/** A group may hold its job back. A job with one attempt would fail unrun if the node and the worker both failed during the offer. */
const mayBeOffered = (job: PutJobOperation): boolean =>
  isDueAtOnce(job) && !isInJobGroupLane(job.token) && !isUsedUp(takenState(jobStateIn(job.state)));
