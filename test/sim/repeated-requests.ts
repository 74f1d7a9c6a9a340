/**
 * Requests with idempotency keys that are sent again and again, to any node, while the cluster is upgraded. Some keys
 * have a short life, and some results are large. Each request increments a counter of its own, so the model is simple:
 * within the life of its key, every answer names one revision, and the counter is 1.
 */

import type { SimProcess } from "../../lab/process/process.ts";
import { claim } from "../../lab/world/trace.ts";
import { commandForLog } from "../../server/replica/requests/command-answers.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import type { CommandResult } from "../../server/state/commands/command.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { isActive } from "../../server/state/features/known-features.ts";
import type { Random } from "../raft/random.ts";
import { keptMs, knownMs } from "./case-judge.ts";
import type { SimWorld } from "./world.ts";

const shortLifeMs = 10 * 60_000;
/** Few, because some seeds send snapshots very slowly. */
const requestsMax = 16;

interface Request {
  readonly key: string;
  readonly idempotencyKey: string;
  readonly transaction: TransactionCommand;
  /** The time for which it must not be executed again. */
  readonly lifeMs: number;
  /** It was not executed before this log time. */
  readonly sentMs: number;
  /** The revision in its first answer. */
  revision: number | null;
  /** It was first sent before the feature was in force. */
  readonly isEarly: boolean;
}

export class RepeatedRequests {
  readonly #world: SimWorld;
  readonly #random: Random;
  readonly #requests: Request[] = [];
  #isOver = false;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = world.random.stream("repeated requests");
  }

  start(): void {
    const { time, options, processes } = this.#world;
    if (!options.repeatsRequests) return;
    const afterMs = -Math.log(1 - this.#random.float()) * (options.limits.electionTimeoutMs / 4);
    time.at(time.nowMs + afterMs, () => {
      if (this.#isOver) return;
      this.#send(this.#random.pick(processes));
      this.start();
    });
  }

  stop(): void {
    this.#isOver = true;
  }

  #send(process: SimProcess): void {
    const { life } = process;
    if (!life) return;
    const { replica } = life;
    const knowsLives = isActive(replica.configurations.committed, "lasting-requests");
    const { length } = this.#requests;
    const isNew = length === 0 || (length < requestsMax && this.#random.below(5) === 0);
    if (isNew) this.#add(replica.machine.applied.appliedTimeMs, !knowsLives);
    const request = this.#random.pick(isNew ? this.#requests.slice(-1) : this.#requests);
    const command = encodeCommand(commandForLog(request.transaction, request));
    process.enter(life, () =>
      replica.write(command, (answer) => {
        if (!answer.ok) return;
        const { appliedTimeMs, configuration } = replica.machine.applied;
        this.#answered(request, answer.result, appliedTimeMs - request.sentMs);
        if (!request.isEarly || !isActive(configuration, "lasting-requests")) return;
        this.#world.coverage.add("a repeated request: from before the feature");
      }),
    );
  }

  #add(sentMs: number, isEarly: boolean): void {
    const key = `repeated/${this.#requests.length}`;
    const isShort = this.#random.below(2) === 0;
    const reads = Array.from(
      { length: this.#random.pick([0, 10, 10]) },
      () => ({ op: "get", key }) as const,
    );
    const increment = { op: "incr", key, by: 1n, min: null, max: null } as const;
    this.#requests.push({
      ...{ key, sentMs, isEarly, revision: null },
      idempotencyKey: isShort ? `kv-10m-${key}` : key,
      lifeMs: isShort ? shortLifeMs : knownMs,
      transaction: { ...transactionOf([], increment), then: [increment, ...reads] },
    });
  }

  /** The request is at most `ageMs` old. */
  #answered(request: Request, result: CommandResult, ageMs: number): void {
    const { coverage } = this.#world;
    const what = `${request.idempotencyKey} is answered after at most ${ageMs} ms`;
    if (result.op === "mismatch") {
      return claim(result.why === "expired" && ageMs >= keptMs, () => `${what}: ${result.why}`);
    }
    claim(result.op === "transaction" || result.op === "large", () => `${what}: ${result.op}`);
    const [first] = result.op === "transaction" ? result.results : [];
    const count = first?.op === "incr" ? first.value : 1n;
    if (ageMs >= request.lifeMs) {
      if (count > 1n) coverage.add("a repeated request: executed again after its life");
      return;
    }
    request.revision ??= result.revision;
    claim(
      count === 1n && result.revision === request.revision && result.succeeded,
      () => `${what} with count ${count} at ${result.revision}, and before at ${request.revision}`,
    );
    if (result.op === "large") coverage.add("a repeated request: its result was dropped");
  }

  /** Each of these nodes has applied everything. */
  check(processes: readonly SimProcess[]): void {
    for (const { id, life } of processes) {
      if (!life) continue;
      const { machine } = life.replica;
      for (const { key, revision, sentMs, lifeMs } of this.#requests) {
        const found = machine.lookup({ type: "get", key });
        if (found.type !== "get" || machine.applied.appliedTimeMs - sentMs >= lifeMs) continue;
        const count = found.row && Buffer.from(found.row.value).toString();
        const isOnce = count === "1" && (revision ?? found.row?.revision) === found.row?.revision;
        claim(
          isOnce || (count === null && revision === null),
          () =>
            `node ${id} has ${key} = ${count} at ${found.row?.revision}; it was answered with ${revision}`,
        );
      }
    }
  }
}
