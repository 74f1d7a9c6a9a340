/**
 * Writes of every form that the client port has, each answer held against what its oracle makes of the
 * committed rows.
 */

import type { DeleteAnswer, PutAnswer, TransactionAnswer } from "../../server/store/store.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { WriteOptions } from "../../server/store/options.ts";
import {
  readsOnly,
  transactionOf,
  type TransactionOperation,
  type TransactionCommand,
} from "../../server/state/commands/transaction.ts";
import type { Asking } from "./caller.ts";
import type { CaseDraws } from "./case-draws.ts";
import { caseKeys } from "./case-keys.ts";
import { canaryPrefix, type CaseJudge, type CallSpan } from "./case-judge.ts";
import type { Done } from "./case-oracle.ts";
import { briefText } from "./case-rows.ts";
import { claim } from "../../lab/world/trace.ts";
import type { SimWorld } from "./world.ts";

type Executed = Extract<TransactionAnswer, { readonly ok: true }>;

export class CaseWrites {
  readonly #world: SimWorld;
  readonly #judge: CaseJudge;
  readonly #draws: CaseDraws;
  #lastCanary = 0;

  constructor(world: SimWorld, judge: CaseJudge, draws: CaseDraws) {
    this.#world = world;
    this.#judge = judge;
    this.#draws = draws;
  }

  // ------------------------------------------------------------------ transactions

  transact(): Asking {
    const { random } = this.#world;
    const hasCanary = random.float() < 0.7;
    const canary = hasCanary ? this.newCanary() : null;
    const transaction = this.#draws.transaction(canary === null ? null : putOfCanary(canary));
    return {
      name: "transact",
      ask: async (store) => {
        const answer = await store.transact(transaction);
        return (seen) => this.#transacted({ transaction, canary, answer }, seen);
      },
    };
  }

  #transacted(
    about: {
      readonly transaction: TransactionCommand;
      readonly canary: string | null;
      readonly answer: TransactionAnswer;
    },
    seen: CallSpan,
  ): void {
    const { transaction, canary, answer } = about;
    if (answer.ok && readsOnly(transaction)) {
      this.#checkAnswer(transaction, answer, this.#judge.read(transaction, answer.revision, seen));
    } else if (answer.ok) this.checkDone(transaction, answer, seen);
    else {
      this.checkUndone(transaction, answer, seen);
      if (canary !== null && answer.outcome === "not_applied") {
        this.#judge.refused(canary, `node ${seen.process.id} answers with ${answer.code}`);
      }
    }
  }

  checkDone(
    transaction: TransactionCommand,
    answer: Executed,
    seen: Pick<CallSpan, "since" | "process">,
  ): void {
    this.#checkAnswer(transaction, answer, this.#judge.done(transaction, answer.revision, seen));
  }

  #checkAnswer(transaction: TransactionCommand, answer: Executed, done: Done): void {
    const { revision, succeeded, results } = answer;
    const expected = briefText({ succeeded: done.succeeded, results: done.results });
    const given = briefText({ succeeded, results });
    claim(
      given === expected,
      () =>
        `a node answers ${briefText(transaction)} at ${revision} ` +
        `with ${given}, and it comes to ${expected}`,
    );
    this.#cover(transaction, answer);
  }

  #cover(
    { conditions, then, otherwise }: TransactionCommand,
    { succeeded }: { readonly succeeded: boolean },
  ): void {
    const { coverage } = this.#world;
    coverage.add(`a case: ${succeeded ? "all conditions held" : "a condition did not hold"}`);
    for (const { kind, not } of conditions) coverage.add(`a case: ${not ? "not " : ""}${kind}`);
    for (const { op } of succeeded ? then : otherwise) coverage.add(`a case: ${op}`);
  }

  /** What was not done because it cannot be; of all else nothing is to be said. */
  checkUndone(
    transaction: TransactionCommand,
    failure: Failure,
    seen: Pick<CallSpan, "since" | "process">,
  ): void {
    const { code, detail, outcome } = failure;
    this.#world.coverage.add(`a case was refused: ${code}`);
    const who = `node ${seen.process.id} refuses ${briefText(transaction)} with ${code}: ${detail}`;
    claim(outcome !== undefined, () => `${who}, and says nothing of what happened`);
    if (!impossible.has(code)) {
      claim(caseRefusals.has(code), () => who);
      return;
    }
    claim(outcome === "not_applied", () => `${who}, and calls it ${outcome}`);
    this.#judge.undone(transaction, seen, (found) => {
      if (found.isDone || found.code !== code) return false;
      // Of a single operation it is not said which one it was.
      const position = /^operation (\d+): /.exec(detail)?.[1];
      return position === undefined || Number(position) === found.position + 1;
    });
  }

  newCanary(): string {
    this.#lastCanary++;
    return `mark ${this.#lastCanary}`;
  }

  // ------------------------------------------------------------------ single writes

  atomic(): Asking {
    const operation = this.#draws.atomic();
    return {
      name: "atomic",
      ask: async (store) => {
        const answer = await store.atomic(operation);
        const transaction = transactionOf([], operation);
        return (seen) =>
          answer.ok
            ? this.checkDone(transaction, oneResult(answer), seen)
            : this.checkUndone(transaction, answer, seen);
      },
    };
  }

  deleteRange(): Asking {
    const { random } = this.#world;
    const prefix = random.pick(["case-a/", "case-b", "case-a"]);
    const [start, end] = [random.pick(caseKeys), random.pick(caseKeys)];
    const isBounded = random.float() < 0.5;
    const selection = isBounded ? { start, end } : { prefix };
    const range = isBounded ? { start, end } : { start: prefix, end: followerOf(prefix) };
    const limit = random.float() < 0.3 ? null : random.pick([1, 2]);
    const transaction = transactionOf([], { op: "deleteRange", range, limit });
    return {
      name: "deleteRange",
      ask: async (store) => {
        const answer = await store.deleteRange(selection, limit === null ? {} : { limit });
        return (seen) => {
          if (!answer.ok) return this.checkUndone(transaction, answer, seen);
          const { deleted, revision } = answer;
          const result = { op: "deleteRange", deleted } as const;
          this.checkDone(transaction, oneResult({ result, revision }), seen);
          if (limit === deleted) this.#world.coverage.add("a case: deleteRange to its limit");
        };
      },
    };
  }

  /** Only where the row is, or is not, what somebody has seen. */
  matching(): Asking {
    const { random } = this.#world;
    const put = this.#draws.put();
    const { key } = put;
    const single: TransactionOperation = random.float() < 0.7 ? put : { op: "delete", key };
    const match = random.float() < 0.3 ? "*" : (this.#draws.now(key)?.revision ?? 1);
    const isNot = random.float() < 0.4;
    const options: WriteOptions = isNot ? { ifNoneMatch: match } : { ifMatch: match };
    const condition =
      match === "*"
        ? ({ kind: "exists", key, not: isNot } as const)
        : ({ kind: "revision", key, not: isNot, revision: match } as const);
    const transaction = transactionOf([condition], single, { op: "revision", key });
    const { value, contentType, ttlMs, lease } = put;
    const lasting = { contentType, ...(ttlMs && { ttlMs }), ...(lease && { lease }) };
    return {
      name: "matching",
      ask: async (store) => {
        const answer =
          single.op === "put"
            ? await store.put(key, value, { ...options, ...lasting })
            : await store.delete(key, options);
        return (seen) => this.#matched(transaction, answer, seen);
      },
    };
  }

  #matched(
    transaction: TransactionCommand,
    answer: PutAnswer | DeleteAnswer,
    seen: CallSpan,
  ): void {
    if (answer.ok) {
      const { revision } = answer;
      const result =
        "created" in answer
          ? ({ op: "put", created: answer.created, revision: answer.revision } as const)
          : ({ op: "delete", deleted: answer.deleted } as const);
      return this.checkDone(transaction, oneResult({ result, revision }), seen);
    }
    if (answer.code !== "condition_failed") return this.checkUndone(transaction, answer, seen);
    this.#world.coverage.add("a case: a match failed");
    this.#judge.undone(transaction, seen, (found) => {
      if (!found.isDone || found.succeeded) return false;
      return (
        briefText(found.results) ===
        briefText([{ op: "revision", revision: answer.revision ?? null }])
      );
    });
  }
}

/** These say that it cannot be done, and that nothing was. */
export const impossible = new Set(["conflict", "not_found", "too_large"]);

export const caseRefusals = new Set(["no_leader", "timeout", "overloaded", "no_space", "stale"]);

export const putOfCanary = (canary: string): TransactionOperation => ({
  op: "put",
  key: canaryPrefix + canary.slice(-1),
  value: Buffer.from(canary),
  contentType: null,
});

/** As a transaction of it alone is answered. */
const oneResult = <Result, Revision>({
  result,
  revision,
}: {
  readonly result: Result;
  readonly revision: Revision;
}) => ({ ok: true, succeeded: true, results: [result], revision }) as const;

/** The first text behind all that begin with this one, whose last character has one behind it. */
const followerOf = (prefix: string): string =>
  prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
