/** A transaction while its operations run: the rows that they change, and what is left of its limits. */

import type { Index } from "../../raft/entry.ts";
import { rejected, type Failed } from "../commands/failed.ts";
import type { Row } from "../commands/row.ts";
import {
  rangeRowsMax,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
} from "../commands/transaction.ts";
import type { Rows } from "../rows/rows.ts";
import type { Rules } from "./newest-rules.ts";

export interface RunOptions {
  readonly revision: Index;
  /** Maximum bytes of values in the results and of values that are appended to. */
  readonly resultBytesMax: number;
  /** Count the keys of the results too. */
  readonly countsKeys: boolean;
  readonly rules: Rules;
}

export class TransactionRun {
  readonly rows: Rows;
  readonly revision: Index;
  readonly rules: Rules;
  /** The side of the transaction that runs. */
  readonly operations: readonly TransactionOperation[];
  /** The results of the operations before the present one. */
  readonly results: TransactionOperationResult[] = [];
  /** The conditions that hold. It is empty if `otherwise` runs. */
  conditions: readonly TransactionCondition[] = noConditions;
  /** The time of day of the transaction, if it has one. */
  wallMs: number | undefined = undefined;
  /** The operation that its declaration has run last. */
  previous: TransactionOperation | null = null;
  /** The numbers of rows that ranges may still delete and read. */
  deletesLeft: number = rangeRowsMax;
  readsLeft: number = rangeRowsMax;
  readonly #options: RunOptions;
  #bytesLeft: number;

  constructor(rows: Rows, operations: readonly TransactionOperation[], options: RunOptions) {
    this.rows = rows;
    this.revision = options.revision;
    this.rules = options.rules;
    this.operations = operations;
    this.#options = options;
    this.#bytesLeft = options.resultBytesMax;
  }

  /** Counts bytes of a result. If it returns false, the operation must return `tooMuch()`. */
  takes(bytes: number): boolean {
    this.#bytesLeft -= bytes;
    return this.#bytesLeft >= 0;
  }

  takesRow({ key, value }: Row): boolean {
    return this.takes(value.byteLength + (this.#options.countsKeys ? key.length : 0));
  }

  tooMuch(): Failed {
    return rejected("resultsTooLarge", null, this.#options.resultBytesMax, rangeRowsMax);
  }
}

const noConditions: readonly TransactionCondition[] = [];
