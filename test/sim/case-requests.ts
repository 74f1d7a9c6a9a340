/**
 * Requests under idempotency keys: sent again they are answered as before and not done again, another
 * request under the key of one is refused, and by the log's time the answer goes first and then the key.
 */

import type { Failure } from "../../server/store/failure.ts";
import type { TransactionAnswer } from "../../server/store/store.ts";
import type { TransactionCommand } from "../../server/state/commands/transaction.ts";
import type { Asking } from "./caller.ts";
import type { CaseDraws } from "./case-draws.ts";
import { keptMs, knownMs, type CaseJudge, type CallSpan } from "./case-judge.ts";
import { briefText } from "./case-rows.ts";
import { impossible, putOfCanary, caseRefusals, type CaseWrites } from "./case-writes.ts";
import { claim } from "../../lab/world/trace.ts";
import type { SimWorld } from "./world.ts";

interface Request {
  readonly idempotencyKey: string;
  readonly transaction: TransactionCommand;
  readonly canary: string;
  /** What it came to, as it was answered first; null: nobody has heard. */
  answer: string | null;
  /** By the log's time, not before and not after; null: it has not come to a node. */
  doneFromMs: number | null;
  doneByMs: number;
  /** When it was asked first this was committed. */
  since: number;
  /** Its key may stand for another request by now. */
  isOver: boolean;
  /** Another request came under its key where keys are forgotten in time. */
  mayBeOver: boolean;
  /** How often it was done anew. */
  renewals: number;
}

/** Of these, one that was asked lately is sent again. */
const repeatedMax = 6;

const mismatch = "idempotency_mismatch";

export class CaseRequests {
  readonly #world: SimWorld;
  readonly #judge: CaseJudge;
  readonly #draws: CaseDraws;
  readonly #writes: CaseWrites;
  readonly #requests: Request[] = [];

  constructor(world: SimWorld, judge: CaseJudge, about: { draws: CaseDraws; writes: CaseWrites }) {
    this.#world = world;
    this.#judge = judge;
    this.#draws = about.draws;
    this.#writes = about.writes;
  }

  /** A new one, or one of those before once more. */
  once(): Asking {
    const request = this.#world.random.float() < 0.5 ? this.#begun() : null;
    return this.#ask(request ?? this.#newRequest());
  }

  #begun(): Request | null {
    const { length } = this.#requests;
    const back = 1 + this.#world.random.below(repeatedMax);
    const request = this.#requests[length - back];
    return request === undefined || request.isOver ? null : request;
  }

  #newRequest(): Request {
    const canary = this.#writes.newCanary();
    const transaction = this.#draws.transaction(putOfCanary(canary));
    const idempotencyKey = `case ${this.#requests.length + 1}`;
    const done = { answer: null, doneFromMs: null, doneByMs: 0, since: 0 };
    const over = { isOver: false, mayBeOver: false, renewals: 0 };
    const request = { idempotencyKey, transaction, canary, ...done, ...over };
    this.#requests.push(request);
    return request;
  }

  // ------------------------------------------------------------------ the same again

  #ask(request: Request): Asking {
    const { transaction, idempotencyKey } = request;
    return {
      name: "once",
      ask: async (store) => {
        if (request.doneFromMs === null) {
          request.since = this.#world.checks.lastCommitted;
          request.doneFromMs = this.#judge.timeMs(request.since);
        }
        const { renewals } = request;
        const answer = await store.transact(transaction, { idempotencyKey });
        return (seen) => {
          // It is not known which of the two this was.
          if (request.renewals === renewals) this.#answered(request, answer, seen);
        };
      },
    };
  }

  #answered(request: Request, answer: TransactionAnswer, seen: CallSpan): void {
    const { idempotencyKey, answer: known } = request;
    const who = `node ${seen.process.id} answers ${idempotencyKey}`;
    if (!answer.ok && answer.code === mismatch) return this.#forgotten(request, answer, seen);
    if (!answer.ok && !impossible.has(answer.code)) {
      claim(caseRefusals.has(answer.code), () => `${who} with ${briefText(answer)}`);
      return;
    }
    const given = briefText(answer);
    // Who did not hear what it came to then may have asked before.
    const asked = { ...seen, since: request.since };
    if (known === null) return this.#done(request, answer, asked);
    // A late answer may be of an earlier execution, whose key was forgotten before the known one.
    const earliestMs = this.#judge.timeMs(answer.ok ? answer.revision : seen.since);
    if (given !== known && request.doneByMs - earliestMs >= knownMs) {
      if (answer.ok) this.#writes.checkDone(request.transaction, answer, asked);
      else this.#writes.checkUndone(request.transaction, answer, asked);
      return;
    }
    const { least, most } = this.#ages(request, seen);
    if (given === known && least < keptMs) {
      this.#world.coverage.add(`a request again: ${answer.ok ? "done" : answer.code}`);
      // It was not done a second time.
      this.#judge.scan();
      return;
    }
    // Of one that could not be done the answer may be the same by chance.
    claim(
      most >= knownMs,
      () => `${who} with ${given} after ${known}, between ${least} and ${most} ms later`,
    );
    this.#world.coverage.add("a request again: done anew");
    request.renewals++;
    this.#done(request, answer, asked);
  }

  #done(
    request: Request,
    answer: TransactionAnswer,
    seen: Pick<CallSpan, "since" | "process">,
  ): void {
    const { transaction, canary } = request;
    request.answer = briefText(answer);
    if (answer.ok) {
      this.#writes.checkDone(transaction, answer, seen);
      request.doneFromMs = this.#judge.timeMs(answer.revision);
      request.doneByMs = request.doneFromMs;
      return;
    }
    this.#writes.checkUndone(transaction, answer, seen);
    request.doneFromMs = this.#judge.timeMs(seen.since);
    request.doneByMs = this.#judge.newestMs;
    // Where it is forgotten in time, it may be done anew.
    if (this.#world.options.leaps) return;
    this.#judge.refused(canary, `node ${seen.process.id} answers with ${answer.code}`);
  }

  /** By the log's time, how long ago it was done when it was asked for again. */
  #ages({ doneFromMs, doneByMs }: Request, { since }: CallSpan): { least: number; most: number } {
    const least = this.#judge.timeMs(since) - doneByMs;
    return { least, most: this.#judge.newestMs - (doneFromMs ?? 0) };
  }

  #forgotten(request: Request, failure: Failure, seen: CallSpan): void {
    const { least, most } = this.#ages(request, seen);
    // What it came to when it was done anew nobody may have heard, so it may be known for longer.
    const isLate = most >= keptMs && failure.detail.includes("too long ago");
    const isTaken = request.mayBeOver && most >= knownMs;
    claim(
      isLate || isTaken || request.isOver,
      () =>
        `node ${seen.process.id} refuses ${request.idempotencyKey} between ${least} and ${most} ms ` +
        `after it was done: ${briefText(failure)}`,
    );
    this.#world.coverage.add("a request again: too late");
  }

  // ------------------------------------------------------------------ another one

  /** Under the key of one that was answered; null where there is none. */
  misused(): Asking | null {
    const request = this.#begun();
    if (request === null || request.answer === null) return null;
    const { idempotencyKey } = request;
    const canary = this.#writes.newCanary();
    const transaction = this.#draws.transaction(putOfCanary(canary));
    return {
      name: "misused",
      ask: async (store) => {
        const { renewals } = request;
        request.mayBeOver = this.#world.options.leaps;
        const answer = await store.transact(transaction, { idempotencyKey });
        return (seen) => {
          if (request.renewals === renewals)
            this.#misusedAs({ request, canary, transaction, answer }, seen);
          else request.isOver = true;
        };
      },
    };
  }

  #misusedAs(
    about: {
      readonly request: Request;
      readonly canary: string;
      readonly transaction: TransactionCommand;
      readonly answer: TransactionAnswer;
    },
    seen: CallSpan,
  ): void {
    const { request, canary, transaction, answer } = about;
    const { idempotencyKey } = request;
    const { most } = this.#ages(request, seen);
    const code = answer.ok ? "done" : answer.code;
    this.#world.coverage.add(`a request under another's key: ${code}`);
    const who = `node ${seen.process.id}: ${idempotencyKey} is of another request`;
    if (!answer.ok && code === mismatch) {
      const isSaid = answer.outcome === "not_applied" && answer.field === "idempotency-key";
      claim(isSaid, () => `${who}: ${briefText(answer)}`);
      return this.#judge.refused(canary, who);
    }
    const isAnswer = answer.ok || impossible.has(code);
    claim(isAnswer || caseRefusals.has(code), () => `${who}: ${briefText(answer)}`);
    // What nobody heard of may have been done once the key was forgotten.
    if (this.#world.options.leaps) request.isOver = true;
    else this.#judge.refused(canary, who);
    if (!isAnswer) return;
    claim(most >= knownMs, () => `${who}, and this is ${code}`);
    if (answer.ok) this.#writes.checkDone(transaction, answer, seen);
    else this.#writes.checkUndone(transaction, answer, seen);
  }
}
