/** Draws the commands with which nodes, workers and programs change jobs. */

import { Buffer } from "node:buffer";
import type { SeededRandom } from "../../../../../lab/world/random.ts";
import { firstTokenOf, putJobInOrder } from "../../../../../server/domains/jobs/store/new-jobs.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import {
  jobOfKey,
  jobValueKey,
  partsOfToken,
  tokenAt,
  tokenOf,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type {
  TransactionCommand,
  TransactionCondition,
  TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { concurrencyKey } from "../../../../../server/domains/jobs/state/job-gate.ts";
import { inlineBytesMax } from "../../../../../server/domains/jobs/state/job-record.ts";
import {
  jobStateIn,
  triedState,
  untriedState,
} from "../../../../../server/domains/jobs/state/job-state.ts";
import { lineageOf } from "../../../../../server/domains/jobs/state/recaps.ts";
import { hashOfLink } from "../../../../../server/domains/jobs/state/step-records.ts";
import { sheetsOf } from "../../../../../server/domains/jobs/state/sheet-codec.ts";
import { lineOf } from "../../../../../server/domains/jobs/state/step-pages.ts";
import type { JobOptions } from "../../../../../server/domains/jobs/store/job-port.ts";
import * as moves from "./key-moves.ts";
import type { PutJobOperation } from "../../../../../server/domains/jobs/state/job-operations.ts";

export const queues = ["q", "q/failed"];
const queue = "q";
const debouncedIds = ["d0", "d1"];

function jobsIn(rows: readonly Row[], nowMs: number) {
  const clocks = { logMs: nowMs, wallMs: nowMs };
  return rows.flatMap((row) => {
    const place = jobOfKey(row.key);
    const found = place && rows.find(({ key }) => key === jobValueKey(place.queue, place.id));
    if (!place || !found || !queues.includes(place.queue)) return [];
    return { ...place, row, token: tokenOf(place), state: jobStateIn(row.value), found, clocks };
  });
}

type DrawnJob = ReturnType<typeof jobsIn>[number];

export const transactionWith = (
  conditions: readonly TransactionCondition[],
  ...then: TransactionOperation[]
): TransactionCommand => ({ op: "transaction", conditions, then, otherwise: [] });

/** It fails after the operations before it have changed rows. */
const failing = { op: "incr", key: "q/n", by: 1n, min: null, max: 0n } as const;

export class DrawnCommands {
  /** Whether only records get the commands, which may then have the operation `moveJob`. */
  hasMoves = false;
  /** Whether jobs may be debounced. The rules of a hold neither replace the value of such a job nor defer it. */
  hasDebounces = false;
  /** Whether groups get pauses, limits and delayed jobs. */
  hasGroupGates = false;
  /** Whether no add has an id that only the newest rules reject: the id of another group, or a borrowed `uniqueId`. */
  hasUncontestedIds = false;
  /** One id may come with and without `idUntil`. */
  hasMixedIds = true;
  /** Whether every new job is debounced, and no program deletes or rewrites jobs. So the jobs of an id meet often. */
  hasOnlyDebounces = false;
  /** The secrets of the children so far. */
  readonly #links: string[] = [];
  /** With `hasUncontestedIds`, the group of each id that has had one. */
  readonly #groups = new Map<string, string>();
  readonly #random: SeededRandom;
  #jobs: readonly DrawnJob[] = [];
  #nowMs = 0;
  #count = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** `rows` have the jobs in their key form. */
  next(rows: readonly Row[], nowMs: number): Command {
    [this.#jobs, this.#nowMs] = [jobsIn(rows, nowMs), nowMs];
    for (const { id, state } of this.#jobs)
      if (this.hasUncontestedIds && state.group !== undefined) this.#groups.set(id, state.group);
    const kind = this.#random.below(20);
    if (kind === 0) return { op: "expire" };
    if (kind > 4) return this.#transaction();
    const drawn = this.#some(4, () => this.#transaction());
    // Within an entry, records skip the ordinals of jobs that have moved or were not added. That changes tokens, but not their order.
    const adds = drawn.filter(({ then }) => then.every(({ op }) => op === "putJob"));
    const others = drawn.filter(({ then }) => then.every(({ op }) => op !== "putJob"));
    const transactions = this.hasMoves ? drawn : this.#random.pick([adds, others]);
    return { op: "batch", transactions, after: null, hasNext: false };
  }

  /** Changes the settings of the recaps, erases some of them, or runs a slice. `keys` lists the stored rows. */
  onRecaps(keys: readonly string[]): Command {
    const [random, prefix] = [this.#random, sheetsOf(queue)];
    const sheets = keys.flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : []));
    const bytes = random.pick([0, 1_000, 5_000, 5_000, 50_000]);
    const group = random.pick(["a", "b", "c", ""]) || null;
    const operations: TransactionOperation[] = [
      { op: "setRecaps", queue, all: random.below(4) > 0, bytes: null },
      { op: "setRecaps", queue, all: null, bytes },
      { op: "eraseRecaps", queue, id: `j${random.below(12)}`, group: null, sheets },
      { op: "eraseRecaps", queue, id: null, group, sheets },
      { op: "trimRecaps" },
      { op: "shedRecaps" },
    ];
    return transactionWith([], random.pick(operations));
  }

  /** Adds children, signals or cancels an id, or erases the recaps of children. `keys` lists the stored rows. */
  onTrees(rows: readonly Row[], nowMs: number, keys: readonly string[]): TransactionCommand {
    [this.#jobs, this.#nowMs] = [jobsIn(rows, nowMs), nowMs];
    const [random, prefix] = [this.#random, sheetsOf(queue)];
    const taken = this.#job((job) => job.queue === queue && job.state.isTaken === true);
    const kind = random.below(12);
    if (kind < 5) return taken === undefined ? this.#taking() : this.#addingChildren(taken);
    if (kind < 7) return this.#taking();
    if (kind === 7) {
      const sheets = keys.flatMap((key) =>
        key.startsWith(prefix) ? key.slice(prefix.length) : [],
      );
      const links = this.#links.filter(() => random.below(2) === 0);
      const lineages = links.map((link) => lineageOf(queue, hashOfLink(link)));
      return transactionWith([], { op: "eraseChildRecaps", queue, lineages, sheets });
    }
    const stepped = this.#jobs.filter(({ state }) => state.clearedLeases !== undefined);
    const named =
      this.#job((job) => stepped.some(({ state }) => state.parent?.id === job.id)) ??
      this.#job((job) => stepped.includes(job));
    const id = named && random.below(3) > 0 ? (named.state.id ?? named.id) : `j${random.below(12)}`;
    const line = lineOf({ kind: "signal", name: `s${++this.#count}`, at: 0, storedMs: nowMs });
    const writable = random.below(4) === 0 ? null : random.pick([["q/"], ["q/"], ["q/", "kids/"]]);
    const operation: TransactionOperation =
      kind === 8
        ? { op: "signalById", queue, id, line }
        : { op: "cancelById", queue, id, children: random.below(4) > 0, wallMs: nowMs, writable };
    return transactionWith([], operation, ...(random.below(8) === 0 ? [failing] : []));
  }

  /** Children in the queue `kids` are never taken. The others come first, so that they get children of their own. */
  #addingChildren({ id, token, state }: DrawnJob): TransactionCommand {
    const link = `l${++this.#count}`;
    const childQueue = this.#random.pick(
      state.parent ? [queue, "kids"] : [queue, queue, queue, "kids"],
    );
    const adds = [0, 1].map((at) => ({
      ...this.#putJob("", { priority: 2, parent: { queue, id, link, at } }),
      queue: childQueue,
    }));
    const ids = adds.map((each) => partsOfToken(each.token)?.id ?? "");
    const children = { queue: childQueue, link: hashOfLink(link), ids };
    const line = lineOf({ kind: "children", name: link, at: 0, ...children });
    this.#links.push(link);
    return transactionWith([], { op: "appendStep", queue, token, isSignal: false, line }, ...adds);
  }

  /** One add for each id of `hasOnlyDebounces`. */
  addsOfAllIds(): Command {
    const adds = debouncedIds.map((id) => this.#putJob(id, { id, idUntil: "taken" }));
    return transactionWith([], ...adds);
  }

  #some<T>(countMax: number, draw: () => T): T[] {
    return Array.from({ length: 1 + this.#random.below(countMax) }, draw);
  }

  #job(accepts: (job: DrawnJob) => boolean): DrawnJob | undefined {
    const jobs = this.#jobs.filter(accepts);
    return jobs[this.#random.below(jobs.length || 1)];
  }

  #transaction(): TransactionCommand {
    const random = this.#random;
    const taken = this.#job((job) => job.queue === queue && job.state.isTaken === true);
    const any = this.#job((job) => job.queue === queue);
    const failed = this.#job((job) => job.queue !== queue);
    if (this.hasOnlyDebounces) return this.#ofDebounces(taken, failed);
    const draws = [
      ...Array.from({ length: 5 }, () => () => this.#adding()),
      ...Array.from({ length: 3 }, () => () => this.#taking()),
      ...Array.from({ length: 5 }, () => () => taken && this.#ofWorker(taken)),
      () => any && random.pick([moves.withdrawalOf, moves.cancellationOf])(queue, any.token),
      () => any && this.#ofProgram(any),
      () => failed && this.#retry(failed),
      ...(this.hasGroupGates ? [() => this.#changeOfGroup(), () => this.#taking()] : []),
      ...(this.hasDebounces
        ? [() => this.#debouncing(), () => this.#debouncing(), () => this.#taking()]
        : []),
    ];
    for (;;) {
      const drawn = random.pick(draws)();
      if (drawn === undefined) continue;
      const mayFail = drawn.then.every(({ op }) => op !== "nextJobs" && op !== "moveJob");
      return mayFail && random.below(10) === 0
        ? { ...drawn, then: [...drawn.then, failing] }
        : drawn;
    }
  }

  #changeOfGroup(): TransactionCommand {
    const random = this.#random;
    const group = random.pick(["a", "b", "c", ""]) || null;
    const changes = ["limit", "limit", "pause", "resume", "resume", "resume", "close"] as const;
    const change = group === null ? "limit" : random.pick(changes);
    const max = random.below(3);
    const limit = max === 0 ? null : { max, perMs: 60 };
    return transactionWith([], { op: "changeJobGroup", queue, group, change, limit });
  }

  #ofDebounces(taken: DrawnJob | undefined, failed: DrawnJob | undefined): TransactionCommand {
    const [random, id] = [this.#random, this.#random.pick(debouncedIds)];
    const place = random.pick([
      ...[{}, { priority: 2 }, { group: "b", groupMax: 2 }],
      ...["a", "a", "a", "c"].map((group) => ({ group, groupMax: 1 })),
    ]);
    const kind = random.below(8);
    if (kind < 3 && taken !== undefined) return this.#move(taken);
    if (kind === 3 && taken !== undefined) return this.#ofWorker(taken);
    if (kind === 4 && failed !== undefined) return this.#retry(failed);
    if (kind % 2 === 0) return this.#taking();
    return transactionWith([], this.#putJob(id, { id, idUntil: "taken", ...place }));
  }

  #putJob(
    id = this.#random.pick(["", `j${this.#random.below(12)}`]),
    given?: JobOptions,
  ): PutJobOperation {
    const [random, nowMs] = [this.#random, this.#nowMs];
    const options: JobOptions = given ?? {
      ...(id !== "" && { id, ...random.pick([{}, {}, { keepIdMs: 40 }]) }),
      ...(id !== "" &&
        random.below(5) === 0 && { id: this.hasMixedIds ? id : `e${id}`, idUntil: "ended" }),
      // Few ids, so that their jobs meet.
      ...(id !== "" &&
        this.hasDebounces &&
        random.below(2) === 0 && { id: `d${random.below(2)}`, idUntil: "taken" }),
      ...random.pick([{}, {}, { keepResultMs: 30 }]),
      ...random.pick([
        ...[{}, {}, { priority: 1 }, { priority: -1 }, { atMs: nowMs + 10 }],
        ...[{ group: "a", groupMax: 1 }, { group: "b", groupMax: 2 }, { group: "c" }],
        ...(this.hasGroupGates ? [{ group: "a", groupMax: 1, atMs: nowMs + 10 }] : []),
      ]),
    };
    // Only the newest rules reject the id of another group. Without `hasMoves`, the run compares them with the rules of a hold.
    const keepsGroup = this.hasUncontestedIds || (!this.hasMoves && !this.hasDebounces);
    if (keepsGroup && id !== "" && options.group !== undefined)
      Object.assign(options, {
        group: this.#groups.get(id) ?? "abc".charAt(Number(id.slice(1)) % 3),
      });
    const size = random.pick([0, 0, 0, inlineBytesMax, inlineBytesMax + 1]);
    const value = Buffer.from(String(++this.#count).padEnd(size));
    const delayMs = options.group === undefined ? random.pick([0, 0, 10]) : 0;
    const contentType = random.below(2) === 0 ? null : "text/plain";
    const job = { value, contentType, keysIfFailed: [], delayMs, retryMs: [5], options };
    const next = (): string => `${random.below(10)}${this.#count}`.padEnd(20, "f");
    return putJobInOrder(queue, firstTokenOf(job, nowMs, { next }), job);
  }

  /** An add with the id of an existing job. */
  #putJobAgain({ id, state }: DrawnJob): PutJobOperation {
    return this.#putJob(this.hasUncontestedIds ? (state.id ?? id) : id);
  }

  #adding(): TransactionCommand {
    return transactionWith([], ...this.#some(3, () => this.#putJob()));
  }

  /** The job has the highest priority, so a take soon chooses it, even while an earlier job of its id runs. */
  #debouncing(): TransactionCommand {
    return transactionWith(
      [],
      this.#putJob("urgent", { id: "urgent", idUntil: "taken", priority: 2 }),
    );
  }

  #taking(): TransactionCommand {
    const [random, wallMs] = [this.#random, this.#nowMs];
    const done = this.#jobs.filter((job) => job.state.isTaken && random.below(2) === 0);
    const [finish, take] = [done.map(({ token }) => token), random.below(6)];
    return transactionWith([], { op: "nextJobs", queue, finish, take, leaseMs: 20, wallMs });
  }

  #move({ token }: DrawnJob): TransactionCommand {
    const [random, wallMs] = [this.#random, this.#nowMs];
    const kinds = ["renew", "back", "untried", "withhold", "fail", "expire"] as const;
    const kind = random.below(3) === 0 ? "suspend" : random.pick(kinds);
    const ms = kind === "suspend" ? wallMs + 50 : random.pick([0, 21]);
    const move = { kind, ms, wakeAt: random.below(3) } as const;
    return transactionWith([], { op: "moveJob", queue, token, move, wallMs });
  }

  #ofWorker(job: DrawnJob): TransactionCommand {
    const [random, { token }, wallMs] = [this.#random, job, this.#nowMs];
    if (this.hasMoves && random.below(2) === 0) return this.#move(job);
    const result = { value: Buffer.from("result"), contentType: null };
    const finish = { op: "finishJob", queue, token, result } as const;
    const line = lineOf({ kind: "step", name: `s${random.below(3)}`, at: 0 });
    const state = random.pick([job.state, triedState(job.state), untriedState(job.state)]);
    const to = tokenAt(token, wallMs + (state.isTaken ? 21 : 5));
    return random.pick([
      () => transactionWith([], finish),
      () => transactionWith([], this.#putJobAgain(job), finish),
      () => transactionWith([], { op: "appendStep", queue, token, isSignal: false, line }),
      () => moves.moveOf(queue, { from: token, to, state }),
      () => moves.lastMoveOf(queue, job),
    ])();
  }

  #retry(job: DrawnJob): TransactionCommand {
    if (!this.hasMoves) return moves.retryOf(queue, job);
    const move = { kind: "retry" } as const;
    return transactionWith([], {
      op: "moveJob",
      queue,
      token: job.token,
      move,
      wallMs: this.#nowMs,
    });
  }

  /** Under a hold, a job that has lost only one of its keys leaves the other one. So these commands delete both. */
  #ofProgram(job: DrawnJob): TransactionCommand {
    const [random, { row, found, id }] = [this.#random, job];
    const exists = [{ kind: "exists", key: row.key, not: false }] as const;
    const put = (key: string, value: Uint8Array, contentType: string | null = null) =>
      ({ op: "put", key, value, contentType }) as const;
    const value = Buffer.from(id.padEnd(random.pick([0, inlineBytesMax + 1])));
    const deletions = [row, found].map(({ key }) => ({ op: "delete", key }) as const);
    const { placing: _, ...unplaced } = this.#putJobAgain(job);
    const range = prefixRange(random.pick(["q/", "q", "q/failed/"]));
    return random.pick([
      () => transactionWith(exists, put(found.key, value)),
      () => transactionWith(exists, put(row.key, row.value, row.contentType)),
      () => transactionWith(exists, ...deletions),
      () => transactionWith([], put(concurrencyKey(queue), Buffer.from('{"max":3}'))),
      () => transactionWith([], { op: "delete", key: concurrencyKey(queue) }),
      () => transactionWith([], { op: "deleteRange", range, limit: null, addresses: "delete" }),
      () =>
        transactionWith(
          [],
          { op: "deleteRange", range, limit: null, addresses: "delete" },
          unplaced,
        ),
    ])();
  }
}
