/**
 * The way of a query to the state machine of a replica:
 *
 *   1. level     linearizable   the leader confirms that this node has the newest state
 *                lease          no wait if the read lease holds; otherwise linearizable
 *                local          no wait, or one until the state is recent enough (`replica-calls.ts`)
 *   2. fetch     waits until the rows are fetched from the disk (`server/state/port/prefetch.ts`)
 *   3. expiry    deletes the overdue keys of a read that is not local (`overdue-reads.ts`)
 *   4. room      waits for room for the response (`server/budget/response-budget.ts`)
 *   5. look up   `sliced-reads.ts` interrupts and repeats a scan that waits for the disk
 *
 * `range-reads.ts` makes listings, counts and reads of the past of such queries.
 */

import type { ReadAnswer } from "../loop/pending-reads.ts";
import type { Query } from "../../state/commands/command.ts";
import { staleFailure, type Failure } from "../../store/failure.ts";
import { needsOfQuery } from "../../state/needs.ts";
import type { Replica } from "../loop/replica.ts";
import type { QueryAnswer, ReadLevel, ReadMeta, ReadOptions } from "../../store/options.ts";
import type { ResponseBudget, RoomWait } from "../../budget/response-budget.ts";
import type { Watches } from "../watch/watches.ts";
import { readFailure, stoppingFailure } from "./failures.ts";
import { KeyCounting } from "./key-counting.ts";
import { lookUpMetered, waitOf, type AnswerOfQuery } from "./metered-reads.ts";
import { whenWithin } from "./replica-calls.ts";
import { OverdueReads, withoutPastDates } from "./overdue-reads.ts";
import { noHistoryBefore } from "./past-reads.ts";
import { scans } from "./read-slice.ts";
import { SlicedReads } from "./sliced-reads.ts";
import type { Fetching, Need } from "../../state/port/prefetch.ts";
import type { ReadTimer } from "../../state/rows/rows.ts";
import { RangeReads, type WithPast } from "./range-reads.ts";
import type { ReplicaSlot, SlotOptions } from "./replica-slot.ts";

const newest: ReadMeta = { level: "linearizable" };

export class ReplicaReads {
  readonly ranges: RangeReads;
  readonly #slot: ReplicaSlot;
  readonly #responses: ResponseBudget;
  readonly #options: SlotOptions;
  readonly #sliced: SlicedReads;
  #overdue: OverdueReads | null = null;
  #keys: KeyCounting | null = null;

  constructor(slot: ReplicaSlot, responses: ResponseBudget, options: SlotOptions) {
    const { clock, limits } = options;
    this.#slot = slot;
    this.#responses = responses;
    this.#options = options;
    this.#sliced = new SlicedReads(responses, slot);
    this.ranges = new RangeReads({
      clock,
      limits,
      read: (query, read, wait) => this.read(query, read, wait),
      overdueWallMs: () => this.overdueWallMs(),
      readPast: (read, wait, query) =>
        this.#sliced.read((meter, slice) => read(this.withPast, meter, slice), { wait, query }),
    });
  }

  /** Call it when the slot has a new replica. */
  formed(replica: Replica, watches: Watches): void {
    this.#overdue = new OverdueReads(replica, this.#options.clock);
    this.#keys = new KeyCounting({
      time: this.#responses.backgroundTime,
      prefetch: (need) => this.#slot.prefetch([need]),
      keys: watches.keys,
      look: (query) => {
        const found = this.#lookUp(replica, query, newest);
        return found.ok && found.answer.type === "count" ? found.answer : null;
      },
    });
  }

  /** Null while the keys are being counted. */
  get keyCount(): number | null {
    return this.#keys?.total ?? null;
  }

  /** `wait` concerns local reads. */
  read(query: Query, options: ReadOptions, wait?: RoomWait): Promise<QueryAnswer> {
    const waiting = this.#slot.whenFormed();
    const { level = "linearizable", minRevision, maxStaleMs } = options;
    const isPlain = level !== "local" && minRevision === undefined && maxStaleMs === undefined;
    if (isPlain && waiting !== null && !(waiting instanceof Promise)) {
      return this.#readNewest(waiting, query, level);
    }
    return this.#readAsAsked(waiting, { query, wait }, options);
  }

  /** Runs all queries of `read` at one moment, after one linearizable read. */
  async readTogether<T>(
    needs: readonly Need[],
    read: (look: AnswerOfQuery, bytesMax: number) => T,
  ): Promise<T | Failure> {
    const failure = (await this.#slot.refresh()) ?? this.#slot.standbyFailure;
    return (
      failure ?? this.readNow((look) => read(look, this.#options.limits.batchReadBytesMax), needs)
    );
  }

  /** Calls `read` when `needs` are fetched and its response has room. All its queries see one moment. It may be called again. */
  async readNow<T>(read: (look: AnswerOfQuery) => T, needs: readonly Need[]): Promise<T | Failure> {
    const fetching = this.#slot.prefetch(needs);
    if (fetching !== null) await new Promise<void>(fetching);
    const expiring = this.#expireOverdue(needs);
    const failure = expiring && (await expiring);
    if (failure !== null) return failure;
    return this.#sliced.read((meter, slice) => {
      const lookUp = (query: Query): QueryAnswer => slice.look(query, this.lookUpNow);
      return read((query) => lookUpMetered(meter, query, lookUp));
    });
  }

  readonly withPast: WithPast = (read) => {
    const machine = this.#slot.replica?.machine;
    const watches = this.#slot.watches;
    if (machine === undefined || watches === null || watches.isClosed) return stoppingFailure;
    try {
      const history = watches.stored ?? noHistoryBefore(watches.appliedIndex);
      return read({ machine, history });
    } catch (error) {
      return this.#slot.damaged(error);
    }
  };

  async #readAsAsked(
    waiting: Promise<Replica | null> | Replica,
    { query, wait }: { readonly query: Query; readonly wait: RoomWait | undefined },
    options: ReadOptions,
  ): Promise<QueryAnswer> {
    const replica = waiting instanceof Promise ? await waiting : waiting;
    if (!replica) return this.#slot.noLeader();
    const { level = "linearizable", minRevision, maxStaleMs } = options;
    if (minRevision !== undefined || maxStaleMs !== undefined) {
      const late = await this.whenWithin(replica, options);
      if (late !== null) return late;
    }
    if (level === "local" && replica.info.repairs?.state) {
      return staleFailure("this node's data was damaged and is being repaired; ask another node");
    }
    if (level === "local" && replica.info.isDoubted)
      return readFailure({ ok: false, error: "doubted" }, replica);
    if (level !== "local") return this.#readNewest(replica, query, level);
    return this.#lookUpFetched(
      replica,
      { query, meta: { level, ageMs: replica.info.ageMs } },
      wait,
    );
  }

  #readNewest(replica: Replica, query: Query, level: ReadLevel): Promise<QueryAnswer> {
    if (this.#slot.standbyFailure !== null) return Promise.resolve(this.#slot.standbyFailure);
    const hasReadLease = level === "lease" && replica.mayReadByLease();
    if (hasReadLease)
      return Promise.resolve(this.#lookUpFetched(replica, { query, meta: { level } }));
    return new Promise((resolve) => {
      replica.read((answer) => resolve(this.confirmed(replica, query, answer)));
    });
  }

  /** Steps 2 to 5, after `answer` has ended step 1. */
  confirmed(
    replica: Replica,
    query: Query,
    answer: ReadAnswer,
  ): QueryAnswer | Promise<QueryAnswer> {
    return answer.ok
      ? this.#lookUpFetched(replica, { query, meta: newest })
      : readFailure(answer, replica);
  }

  async whenWithin(replica: Replica, options: ReadOptions): Promise<Failure | null> {
    const { clock, limits } = this.#options;
    const watches = this.#slot.watches;
    if (!watches) return this.#slot.noLeader();
    const timeoutMsDefault = limits.requestDeadlineMs;
    return whenWithin(
      { clock, watches, ageMs: () => replica.info.ageMs, timeoutMsDefault },
      options,
    );
  }

  #lookUpFetched(
    replica: Replica,
    asked: { readonly query: Query; readonly meta: ReadMeta },
    wait?: RoomWait,
  ): QueryAnswer | Promise<QueryAnswer> {
    replica.traffic.note();
    // A listing may skip most of its range, so `SlicedReads` fetches its rows.
    if (asked.query.type === "list") return this.#lookUpWithRoom(replica, asked, wait);
    const needs = needsOfQuery(asked.query);
    const fetching = this.#slot.prefetch(needs);
    const mayExpire = asked.meta.level !== "local";
    const obstacle =
      fetching === null
        ? mayExpire && this.#expireOverdue(needs)
        : this.#expireFetched(fetching, mayExpire && needs);
    if (!obstacle) return this.#lookUpWithRoom(replica, asked, wait);
    return obstacle.then((failure) => failure ?? this.#lookUpWithRoom(replica, asked, wait));
  }

  /** Waits for the rows, and then deletes the overdue ones among `needs`. */
  async #expireFetched(
    fetching: Fetching,
    needs: readonly Need[] | false,
  ): Promise<Failure | null> {
    await new Promise<void>(fetching);
    return needs ? this.#expireOverdue(needs) : null;
  }

  #expireOverdue(needs: readonly Need[]): Promise<Failure | null> | null {
    try {
      return this.#slot.watches?.isClosed ? null : (this.#overdue?.expire(needs) ?? null);
    } catch (error) {
      return Promise.resolve(this.#slot.damaged(error));
    }
  }

  #lookUpWithRoom(
    replica: Replica,
    { query, meta }: { readonly query: Query; readonly meta: ReadMeta },
    wait = query.type === "transaction" ? waitOf(query.reads) : undefined,
  ): QueryAnswer | Promise<QueryAnswer> {
    const lookUp = (limited: Query, timer?: ReadTimer): QueryAnswer =>
      this.#lookUp(replica, limited, meta, timer);
    if (!scans(query))
      return this.#responses.read((meter) => lookUpMetered(meter, query, lookUp), wait);
    return this.#sliced.read(
      (meter, slice) => lookUpMetered(meter, query, (limited) => slice.look(limited, lookUp)),
      {
        wait,
        query,
        newest: this.#slot.watches && {
          followers: this.#slot.watches.followers,
          timeMs: () => replica.machine.readRows((rows) => rows.timeMs),
        },
      },
    );
  }

  readonly lookUpNow = (query: Query, timer?: ReadTimer): QueryAnswer => {
    const replica = this.#slot.replica;
    return replica === undefined
      ? this.#slot.noLeader()
      : this.#lookUp(replica, query, newest, timer);
  };

  #lookUp(replica: Replica, query: Query, meta: ReadMeta, timer?: ReadTimer): QueryAnswer {
    // A read may have waited while the node has closed its files.
    if (this.#slot.watches?.isClosed || replica !== this.#slot.replica) return stoppingFailure;
    try {
      const answer = replica.machine.lookup(query, timer);
      return {
        ok: true,
        answer:
          meta.level === "local"
            ? withoutPastDates(answer, replica.deadlines, this.#options.clock)
            : answer,
        meta,
        revision: replica.appliedIndex,
      };
    } catch (error) {
      return this.#slot.damaged(error);
    }
  }

  /** The time of day, if a key is past its date. */
  overdueWallMs(): number | undefined {
    const replica = this.#slot.openReplica;
    try {
      return replica?.deadlines.overdueWallMs(this.#options.clock.wallMs());
    } catch (error) {
      this.#options.failed(error);
      return undefined;
    }
  }
}
