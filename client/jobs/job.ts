/** A job that this client has taken. The client renews its lease until the job is finished or given back. */

import { parseJson } from "../wire/users-json.ts";
import { transact } from "../keys/conflict-loop.ts";
import { checkRoomForJob } from "../keys/tx-run.ts";
import type { ResultOf, Tx } from "../keys/tx.ts";
import {
  keyspaceOfCommit,
  prepareCommit,
  type CommitVerdict,
  type PreparableCommit,
} from "../keys/transaction.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import { pauseJson } from "../requests/request-parts.ts";
import { strictTextOf, textOf } from "../values/bytes.ts";
import { badArgument, decoded, type KvError } from "../values/error.ts";
import type { Duration } from "../values/time.ts";
import { reasonOf } from "./failure-reason.ts";
import { isOfResult, type JobCodecs } from "./job-codecs.ts";
import { explainLoss, givingBack, type JobCustody } from "./job-custody.ts";
import { queueOfPath, type JobOccurrence } from "./job-port.ts";
import { checkWriterOfTransaction } from "./step-attempts.ts";
import type { TokenCall } from "./job-token.ts";

export interface FinishOptions<R = unknown> {
  /** The result of the job. It is ignored unless the job was added with `keep`. */
  readonly result?: R;
}

/** The return type of the function that `commit` takes. */
export type CommitResult<R> = R | Tx | void | Promise<R | Tx | void>;

export interface GiveBackOptions {
  /** The job is due again after this time. Default: the next pause in `retry`, or none with `tried: false`. */
  readonly delay?: Duration;
  /** With false, this attempt does not count. */
  readonly tried?: boolean;
  /** Why the attempt has failed: a text or an error. The nodes keep its first 1 KiB. */
  readonly error?: unknown;
}

interface CommitTerms {
  readonly codecs: JobCodecs;
  readonly result: unknown;
  readonly signal?: AbortSignal | undefined;
  /** With it, the job of a handler finishes without a result that cannot be encoded. */
  readonly onLostResult?: (error: KvError) => void;
}

/** The call that finishes a job in a transaction. Throws if the result cannot be encoded. */
export function committing<Done extends CommitVerdict>(
  { port, held, lateResult }: JobCustody,
  transaction: PreparableCommit<Done>,
  { codecs, result, signal, onLostResult }: CommitTerms,
): TokenCall<Done> {
  const send = transaction[prepareCommit]();
  const isKept = result !== undefined && held.wantsResult === true;
  const queue = queueOfPath(held.path);
  const late = result === undefined ? lateResult : null;
  const resultJson = (): object => {
    try {
      return codecs.resultJson(result);
    } catch (error) {
      if (!onLostResult || lateResult === null || !isOfResult(error)) throw error;
      onLostResult(error);
      return lateResult.lost;
    }
  };
  const finish = { op: "finishJob", queue, ...(isKept ? resultJson() : late?.placeholder) };
  const explain = (error: unknown) =>
    explainLoss(error, port.keyspace, transaction[keyspaceOfCommit]);
  return (token) => {
    const sent = send(signal ? { signal } : {}, { ...finish, token }).catch(explain);
    return late?.follow(sent) ?? sent;
  };
}

/** `T` is the type of the value, and `R` is the type of the result. */
export class Job<T = Uint8Array, R = unknown> {
  /** In a typed queue, reading it throws `undecodable` if the codec cannot decode it. `work` passes no such job to its handler. */
  readonly value!: T;
  readonly contentType: string | undefined;
  /** How many times the job was taken, with this one: 1 at first. */
  readonly attempt: number;
  readonly #custody: JobCustody;
  readonly #codecs: JobCodecs;
  readonly #finish: TokenCall;

  constructor(custody: JobCustody, codecs: JobCodecs, finish: TokenCall) {
    const { attempt, value, contentType } = custody.held;
    this.contentType = contentType;
    this.attempt = attempt;
    this.#custody = custody;
    this.#codecs = codecs;
    this.#finish = finish;
    codecs.setValue(this, value, () => this.id);
  }

  /** The `id` with which the job was added, or the id that the nodes have made. It is the same in all attempts. */
  get id(): string {
    return this.#custody.held.id;
  }

  /** The number of attempts after this one: 0 in the last attempt. Undefined if there is no limit. */
  get attemptsLeft(): number | undefined {
    return this.#custody.attempts.left;
  }

  /** How many times a conflict has repeated a step or the function of `commit` since the job was taken. A repeat uses no attempt. */
  get repeats(): number {
    return this.#custody.repeats.count;
  }

  /** Undefined unless a schedule has added the job. */
  get schedule(): JobOccurrence | undefined {
    return this.#custody.held.schedule;
  }

  /** Undefined unless the job was added with a `group`. */
  get group(): string | undefined {
    return this.#custody.held.group;
  }

  /** Why the job has failed. Undefined unless it was taken from a queue of failed jobs. */
  get error(): string | undefined {
    return this.#custody.held.error;
  }

  /** The code, the causes and the first stack frames of `error`. */
  get errorDetail(): string | undefined {
    return this.#custody.held.errorDetail;
  }

  /**
   * Aborts when the job is cancelled or lost. It is lost if no node has renewed its lease in time, or if its handler has exceeded
   * the `timeout` of `work`. Another client may have the job then. If a handler has read the signal and returns after the abort,
   * the attempt fails, unless the handler has called `finish`.
   */
  get signal(): AbortSignal {
    return this.#custody.showSignal();
  }

  /** `finish` or `giveBack` was called, or another call has ended the job or may have. */
  get isOver(): boolean {
    return this.#custody.isOver;
  }

  text(): string {
    return textOf(this.#custody.held.value);
  }

  /** The value as JSON. Throws `undecodable` if it is not JSON. */
  json(): unknown {
    return decoded("job", () => parseJson(strictTextOf(this.#custody.held.value)));
  }

  /**
   * Ends the job. Rejects with `conflict` if it is lost, so that another client does it again. If the result is rejected, this
   * client still has the job.
   */
  async finish(options: FinishOptions<R> = {}): Promise<void> {
    const { port, held } = this.#custody;
    const { result } = checkOptions("job.finish", options);
    if (result === undefined && !this.#custody.isOver)
      this.#custody.finishWithoutResult = { response: undefined };
    const inTransaction = () =>
      committing(this.#custody, port.txn(), { codecs: this.#codecs, result });
    if (result === undefined || held.wantsResult !== true)
      return this.#custody.end(this.#custody.lateResult === null ? this.#finish : inTransaction());
    try {
      await this.#custody.tryToEnd(inTransaction());
    } catch (error) {
      if (isOfResult(error)) this.#custody.rejectedResult = error;
      throw error;
    }
  }

  /**
   * Runs `act` as `kv.transact` does, and finishes the job in the same commit. So its writes count once, however often the job runs,
   * and a conflict costs no attempt. The result of `act` is the result of the job.
   */
  commit<V extends CommitResult<R>>(
    act: (tx: Tx) => V,
    options?: CallOptions,
  ): Promise<ResultOf<V>>;
  /**
   * Commits a transaction of `txn()`, and finishes the job together with the operations of `do`. So these count once, however
   * often the job runs. If a condition is not met, the operations of `otherwise` are executed, and this client still has the job.
   * The attempt fails if a handler returns after a commit that has written nothing. Otherwise, `work` finishes the job.
   *
   * Rejects with `conflict` and writes nothing if the job is lost. After the outcome `unknown`, this client no longer has the
   * job: the job is finished and the transaction is executed, or the job returns to its queue.
   */
  commit<Done extends CommitVerdict>(
    transaction: PreparableCommit<Done>,
    options?: FinishOptions<R> & CallOptions,
  ): Promise<Done>;
  async commit(
    transaction: PreparableCommit<CommitVerdict> | ((tx: Tx) => unknown),
    options: FinishOptions<R> & CallOptions = {},
  ): Promise<unknown> {
    const { commits, repeats, port } = this.#custody;
    commits.onCall();
    if (typeof transaction === "function") {
      if (options?.result !== undefined) {
        const detail = "the function of `commit` returns the result; leave out `result`";
        throw badArgument(detail, "result", { outcome: "not_applied" });
      }
      const call = { signal: checkOptions("job.commit with a function", options).signal };
      return transact(transaction, {
        ...{ txn: port.txn, call, layout: port.layout, closing: port.closing },
        checkWriter: checkWriterOfTransaction,
        onRepeat: (reason) => repeats.note(reason),
        commit: async (run, result) => {
          const writes = run.transaction;
          checkRoomForJob(writes, "the commit of the job");
          return (await this.#commit(writes, { ...call, result })).succeeded;
        },
      });
    }
    const { result, signal } = checkOptions("job.commit", options);
    if (
      typeof (transaction as Partial<typeof transaction> | null)?.[prepareCommit] !== "function"
    ) {
      const detail =
        "`transaction` is not a transaction; use a function, or `kv.txn().do(…)` without `commit()`";
      throw badArgument(detail, "transaction", { outcome: "not_applied" });
    }
    return this.#commit(transaction, { result, signal });
  }

  #commit<Done extends CommitVerdict>(
    transaction: PreparableCommit<Done>,
    { result, signal }: Omit<CommitTerms, "codecs">,
  ): Promise<Done> {
    let lostResult: KvError | null = null;
    const onLostResult = (error: KvError): void => void (lostResult = error);
    const terms = { codecs: this.#codecs, result, signal, onLostResult };
    return this.#custody.tryToEnd(committing(this.#custody, transaction, terms), (done) => {
      const { succeeded } = done;
      this.#custody.commits.onResponse(done);
      if (succeeded) this.#custody.lostResult = lostResult;
      if (succeeded && result === undefined) this.#custody.finishWithoutResult = { response: done };
      return succeeded;
    });
  }

  /** Gives the job to another taker after `delay`. After its last attempt, the job fails. */
  async giveBack(options: GiveBackOptions = {}): Promise<void> {
    const { delay, tried, error } = checkOptions("job.giveBack", options);
    if (typeof (tried ?? true) !== "boolean")
      throw badArgument("`tried` is true or false", "tried", { outcome: "not_applied" });
    const body = {
      ...(delay !== undefined && { delay: pauseJson(delay, "delay") }),
      ...(tried === false && { tried }),
      ...(error !== undefined && reasonOf(error)),
    };
    return this.#custody.end(givingBack(this.#custody, body));
  }

  /** Makes the job fail now, without its other attempts. `reason` is a text or an error. The nodes keep its first 1 KiB. */
  async fail(reason: unknown = "the worker has called `fail`"): Promise<void> {
    await this.#custody.tryToEnd(givingBack(this.#custody, { ...reasonOf(reason), retry: false }));
  }
}
