/** One run of a transaction's function: its reads, its writes, and the first error of its `tx`. */

import { badArgument, KvError } from "../values/error.ts";
import { callingRun, type OwnWrites } from "./own-writes.ts";
import { outsideAdvice } from "./reads-past.ts";
import { nameIn } from "./send-transaction.ts";
import {
  checkSameClient,
  partsOfCommit,
  type AnyOperation,
  type Condition,
  type Transaction,
} from "./transaction.ts";
import { changes, changesUnder, TxOverwrites, type Read } from "./tx-overwrites.ts";
import {
  listedKeysMax,
  readsMax,
  TxReads,
  type NewTransaction,
  type ReadTerms,
} from "./tx-reads.ts";
import { Tx } from "./tx.ts";

/** The nodes have this limit. */
const operationsMax = 128;
const notApplied = { outcome: "not_applied" } as const;

type Builder = Transaction<[], [], false>;

const countOf = (operations: readonly AnyOperation[]): number =>
  operations.reduce((sum, { op }) => sum + (op === "addJob" ? 2 : 1), 0);

/** The record of a step, or the end of a job, is one more operation of its commit. Throws `too_large`. */
export function checkRoomForJob(transaction: Builder, subject: string): void {
  const count = countOf(transaction[partsOfCommit].operations);
  if (count < operationsMax) return;
  const detail = `${subject} has ${count} operations, and may have at most ${operationsMax - 1}. A job counts as two, and an output as one; split the work`;
  throw new KvError("too_large", detail, notApplied);
}

export interface RunTerms extends ReadTerms {
  readonly ownWrites: OwnWrites;
}

export class TxRun {
  readonly reads: TxReads;
  readonly overwrites: TxOverwrites = new TxOverwrites((key) => this.reads.countOfReadsPast(key));
  /** Throws if the running code may not write through `tx`. */
  checkWriter: (() => void) | null = null;
  readonly #ownWrites: OwnWrites;
  readonly #txn: NewTransaction;
  readonly #call: ReadTerms["call"];
  /** The writes of the function, and its own conditions. */
  readonly #own: Builder;
  #failure: { readonly error: unknown } | null = null;
  #openReads = 0;
  #checkedWrites = 0;
  #hasEnded = false;
  /** The conditions for the reads past `tx`. Null if a commit has no room for them. */
  #past: readonly Condition[] | null = [];
  readonly #isAfterExcess: boolean;

  /** `last` is the run that has had a conflict. */
  constructor(terms: RunTerms, last?: TxRun) {
    this.reads = new TxReads(terms, last?.reads);
    this.#ownWrites = terms.ownWrites;
    this.#txn = terms.txn;
    this.#own = terms.txn();
    this.#isAfterExcess = last !== undefined && last.#past === null;
    this.#call = terms.call;
    this.reads.onReadPast = (key) => {
      if (this.overwrites.hasRead(key) || this.writes.some((each) => changes(each, key)))
        this.overwrites.noteSecondRead(key);
    };
  }

  /** Resolves to null if the function has to run again. If it returns its `tx`, as `(tx) => tx.do(…)` does, it has no result. */
  async call(act: (tx: Tx) => unknown): Promise<{ readonly result: unknown } | null> {
    const tx = new Tx(this);
    try {
      const result = await this.#ownWrites.during(this.reads, () =>
        this.overwrites.during(() => act(tx)),
      );
      if (this.#failure !== null) throw this.#failure.error;
      if (this.#openReads > 0)
        throw badArgument(
          "the function has returned during a read; await each read",
          "tx",
          notApplied,
        );
      this.#checkSize();
      if (!this.#coverReadsPast()) return null;
      return { result: result === tx ? undefined : result };
    } catch (error) {
      this.#hasEnded = true;
      if (this.reads.isStale) return null;
      if (!KvError.is(error, "bad_request") && (await this.#hasSeenTwoStates())) return null;
      throw error;
    } finally {
      this.#hasEnded = true;
    }
  }

  #checkSize(): void {
    const { conditions, operations } = this.#own[partsOfCommit];
    const reads = this.reads.conditions.length + conditions.length;
    if (countOf(operations) <= operationsMax && reads <= readsMax) return;
    const detail = `a transaction has at most ${readsMax} reads and conditions, and ${operationsMax} operations; split the work`;
    throw new KvError("too_large", detail, notApplied);
  }

  #conditionsPast(writes: readonly AnyOperation[]): Condition[] | null {
    const { past, conditions: read, keysLeft } = this.reads;
    if (past === null || past.isEmpty) return [];
    const { conditions, operations } = this.#own[partsOfCommit];
    const first = read[0] ?? conditions[0] ?? operations[0];
    const room = { conditions: readsMax - read.length - conditions.length, keys: keysLeft };
    return past.conditions({ name: first && nameIn(first), writes }, room);
  }

  /** No request has confirmed the reads past `tx`, so a function may have thrown because they do not fit together. */
  async #hasSeenTwoStates(): Promise<boolean> {
    const past = this.#conditionsPast([]) ?? [];
    const all = [...this.reads.conditions, ...past];
    if (past.length === 0 || all.length === 1) return false;
    const confirming = this.#txn()
      .when(...all)
      .commit(this.#call);
    return confirming.then(
      ({ succeeded }) => !succeeded,
      () => false,
    );
  }

  /** False if the function has to run again. It may have filled a cache, so only a second excess throws `too_large`. */
  #coverReadsPast(): boolean {
    this.#past = this.#conditionsPast(this.writes);
    if (this.#past !== null || !this.#isAfterExcess) return this.#past !== null;
    const detail = `a transaction has at most ${readsMax} reads and ${listedKeysMax} listed keys. Reads through the client count too, with all keys of their range; read through \`tx\`, or before the transaction, or ${outsideAdvice}`;
    throw new KvError("too_large", detail, notApplied);
  }

  /** A transaction within another one reads for that function too. Call it after the commit. */
  passReadsOutwards(): void {
    callingRun(this.#own[partsOfCommit].client)?.past?.adopt(this.#conditionsOfReads);
  }

  get hasReadsPast(): boolean {
    return Boolean(this.#past?.length);
  }

  get writes(): readonly AnyOperation[] {
    return this.#own[partsOfCommit].operations;
  }

  /** Whether the function has only read, and its last request has confirmed all its reads. */
  get needsNoCommit(): boolean {
    const { conditions, operations } = this.#own[partsOfCommit];
    const past = this.#past?.length ?? 0;
    const isOneInstant = past === 0 || past + this.reads.conditions.length === 1;
    return isOneInstant && conditions.length + operations.length === 0;
  }

  get #conditionsOfReads(): Condition[] {
    const overwritten = this.writes.flatMap((each) =>
      each.op === "put" || each.op === "delete" ? each.key : [],
    );
    return this.reads.conditionsFor(overwritten, this.#past ?? []);
  }

  /** The writes of the function, with its reads as conditions. */
  get transaction(): Builder {
    const conditions = this.#conditionsOfReads;
    if (conditions.length === 0) return this.#own;
    return this.#txn()
      .when(...conditions)
      .and(this.#own) as unknown as Builder;
  }

  /** All conditions as text. Null unless the function has stated a condition itself. */
  get statedConditions(): string | null {
    const { conditions } = this.#own[partsOfCommit];
    if (conditions.length === 0 || this.reads.isStale) return null;
    return JSON.stringify([this.#conditionsOfReads, conditions]);
  }

  /** The keys and prefixes for which this run competes with others. A key that it only reads is not among them. */
  get contested(): { readonly client: object; readonly names: string[] } {
    const { conditions, operations, client } = this.#own[partsOfCommit];
    const read = this.#conditionsOfReads
      .map((each) => ("key" in each ? each.key : ((each as { prefix?: string }).prefix ?? "")))
      .filter((name) => operations.some((operation) => changesUnder(operation, name)));
    const stated = conditions.flatMap((each) => ("key" in each ? each.key : []));
    const suspect = this.#ownWrites.suspectKey ?? [];
    return { client: client.origin ?? client, names: read.concat(stated, suspect) };
  }

  checkClientOf(other: Pick<Transaction, typeof partsOfCommit>): void {
    checkSameClient(this.#own[partsOfCommit].client, other[partsOfCommit].client, "store");
  }

  adding(add: (txn: Builder) => unknown): void {
    this.#checkOpen();
    try {
      this.checkWriter?.();
      add(this.#own);
      const { conditions, operations } = this.#own[partsOfCommit];
      this.reads.stated = conditions;
      while (this.#checkedWrites < operations.length)
        this.overwrites.check(operations, this.#checkedWrites++);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  reading<R>(work: (read: Read) => Promise<R>): Promise<R> {
    const result = (async () => {
      this.#checkOpen();
      this.#openReads++;
      const read = this.overwrites.beginRead();
      try {
        return await work(read);
      } catch (error) {
        throw this.#fail(error);
      } finally {
        this.#openReads--;
        this.overwrites.endRead(read);
      }
    })();
    // While the run lasts, `call` reports the error.
    if (!this.#hasEnded) result.catch(() => {});
    return result;
  }

  #checkOpen(): void {
    const detail = "the transaction has ended; await that work in its function";
    if (this.#hasEnded) throw badArgument(detail, "tx", notApplied);
    if (this.#failure !== null) throw this.#failure.error;
  }

  #fail(error: unknown): unknown {
    this.#failure ??= { error: KvError.is(error) ? error.withOutcome("not_applied") : error };
    return this.#failure.error;
  }
}
