/**
 * Finds out what a write would do to the size of the data. A leader asks this while space is short
 * (`server/replica/loop/space/space-reserve.ts`).
 *
 * The write is executed on an overlay of the applied rows, and the overlay is dropped. So conditions, failures and results
 * count as they are, and it does not matter which route or which client has built the transaction.
 * Each domain says which of its writes serve to free space (`quota-rules.ts`).
 */

import type { Index } from "../../raft/entry.ts";
import { decodeCommand } from "../commands/command-codec.ts";
import type { CommandResult, OnceCommand, PlainCommand } from "../commands/command.ts";
import { encodeResult } from "../commands/result-codec.ts";
import type { Row } from "../commands/row.ts";
import {
  isReadOperation,
  type TransactionCommand,
  type TransactionOperation,
} from "../commands/transaction.ts";
import { declarationOfCommand, executePlain } from "./execute.ts";
import { findRequest } from "./joined-results.ts";
import type { Rules } from "./newest-rules.ts";
import type { StateMachine } from "../port/port.ts";
import {
  firstOfDomains,
  quotaRules,
  type ChangedRows,
  type TrialLayer,
  type TriedWrite,
  type WritePurpose,
} from "./quota-rules.ts";
import { keySize, rowSize } from "./row-sizes.ts";
import { declarationOf } from "./log-operation.ts";
import { isHidden, leaseOfKey, queueOfPlace } from "../rows/hidden-rows.ts";
import { Overlay, type RowReader, type RowState, type Rows } from "../rows/rows.ts";
import { requestBytes, requestKnownMs, shortRequestKeptMs } from "../port/stored-requests.ts";

export interface WriteEffect {
  readonly purpose: WritePurpose;
  /** The bytes by which the data grows, with the idempotency key and its result. 0 if it does not grow. */
  readonly growthBytes: number;
  /** The growth if the rows that the write replaces or deletes are gone before it is applied. */
  readonly writtenBytes: number;
  /** The further growth if the operations run that were skipped because of a condition or a failure. */
  readonly skippedBytes: number;
  /** The keys that the write changes. The idempotency key is one of them. */
  readonly changedKeys: readonly string[];
  /** The keys of its conditions. */
  readonly conditionKeys: readonly string[];
  /** The create revision of each row that it removes. */
  readonly removed: readonly number[];
  /** Whether it stores an idempotency key that does not state a short life. */
  readonly hasDayKey: boolean;
}

export type EffectState = Pick<StateMachine, "readRows" | "requests" | "applied">;

/** A write that removes rows may store a result that is this much larger than these rows. */
const resultSlackBytes = 2 << 10;

/** The effect of a write that stores nothing. */
export const noEffect: WriteEffect = {
  purpose: "neutral",
  growthBytes: 0,
  writtenBytes: 0,
  skippedBytes: 0,
  changedKeys: [],
  conditionKeys: [],
  removed: [],
  hasDayKey: false,
};

export const addsData: WriteEffect = { ...noEffect, purpose: "adds" };

/** `commands` are one command of the machine of the keys, or all entries of a chain (`commands/batch.ts`). */
export function effectOfWrite(
  state: EffectState,
  commands: readonly Uint8Array[],
  rules: Rules,
): WriteEffect {
  return state.readRows((rows) => {
    const trial = new Trial(state, rows, rules);
    for (const bytes of commands) {
      const command = decodeCommand(bytes);
      if (command.op === "refused" || command.op === "newer") return addsData;
      if (command.op !== "expire") trial.run(command);
    }
    return trial.effect();
  });
}

/** The execution of a write on an overlay. */
class Trial {
  readonly #state: EffectState;
  readonly #rows: RowReader;
  readonly #rules: Rules;
  readonly #layers: TrialLayer[] = [];
  readonly #overlay: Overlay;
  #revision: number;
  /** The operations that have run. */
  readonly #done: TransactionOperation[] = [];
  readonly #conditionKeys: string[] = [];
  readonly #requestKeys: string[] = [];
  #requestBytes = 0;
  #skippedBytes = 0;
  #hasDayKey = false;
  /** Whether the write has operations that read, and operations that can change a row. */
  #reads = false;
  #writes = false;

  constructor(state: EffectState, rows: RowState, rules: Rules) {
    this.#state = state;
    this.#rules = rules;
    let top = unchangeable(rows);
    for (const { trialLayer } of quotaRules())
      if (trialLayer !== undefined) this.#layers.push((top = trialLayer(top, rules)));
    this.#rows = top;
    this.#overlay = new Overlay(top);
    this.#revision = state.applied.appliedIndex;
  }

  run(command: PlainCommand | OnceCommand): void {
    const isOnce = command.op === "once";
    const plain = isOnce ? command.command : command;
    if (isOnce && !this.#isExecuted(command)) return this.#note(plain, null);
    const revision = ++this.#revision as Index;
    const result = executePlain(this.#overlay, plain, { revision, isOnce, rules: this.#rules });
    this.#note(plain, result);
    if (!isOnce) return;
    this.#requestKeys.push(command.requestKey);
    this.#requestBytes += requestBytes({ key: command.requestKey, answer: encodeResult(result) });
    this.#hasDayKey ||= command.isShortLived !== true;
  }

  /** False for a repeated request, and for an entry of a chain that has lost the entry before it. */
  #isExecuted({ requestKey, command }: OnceCommand): boolean {
    const { requests, applied } = this.#state;
    const find = (key: string) => findRequest(requests, key, applied.appliedTimeMs);
    const known = find(requestKey);
    if (known !== null && applied.appliedTimeMs - known.timeMs < requestKnownMs) return false;
    const after = command.op === "batch" ? command.after : null;
    return after === null || this.#requestKeys.includes(after) || find(after) !== null;
  }

  /** `result` is null if the command was not executed. */
  #note(command: PlainCommand, result: CommandResult | null): void {
    if (command.op === "transaction") return this.#noteTransaction(command, result);
    if (command.op === "batch") {
      const results = result?.op === "batch" ? result.results : [];
      command.transactions.forEach((each, at) => this.#noteTransaction(each, results[at] ?? null));
      return;
    }
    this.#writes = true;
    if (command.op === "put" || command.op === "delete") {
      if (result === null || result.op === "failed") this.#skip([command]);
      else this.#done.push(command);
      return;
    }
    const { conditionKeys, skippedBytes } = declarationOfCommand(command).tried(command, result);
    this.#conditionKeys.push(...conditionKeys);
    this.#skippedBytes += skippedBytes;
  }

  #noteTransaction(transaction: TransactionCommand, result: CommandResult | null): void {
    const { conditions, then, otherwise } = transaction;
    for (const { key } of conditions) this.#conditionKeys.push(key);
    const all = [...then, ...otherwise];
    this.#reads ||= all.some(isReadOperation);
    this.#writes ||= !all.every(isReadOperation);
    if (result?.op !== "transaction") return this.#skip(all);
    this.#done.push(...(result.succeeded ? then : otherwise));
    if (conditions.length > 0) this.#skip(result.succeeded ? otherwise : then);
  }

  #skip(operations: readonly TransactionOperation[]): void {
    for (const each of operations) this.#skippedBytes += declarationOf(each).mostBytes(each);
  }

  effect(): WriteEffect {
    for (const layer of this.#layers.toReversed())
      layer.finish?.(this.#overlay, this.#revision as Index);
    const [rows, done] = [this.#rows, this.#done];
    const changes = new SizeChanges(rows, this.#overlay, this.#state.applied.appliedIndex);
    const keptBytes = this.#requestBytes + changes.resultBytes;
    const derivedBytes = quotaRules().reduce(
      (bytes, each) => bytes + Math.max(0, each.derivedBytes?.(rows, changes) ?? 0),
      0,
    );
    const rowGrowth = derivedBytes + changes.growthDownTo(-keptBytes - derivedBytes - 1);
    const { written, createdKeys, removedKeys } = changes;
    const conditionKeys = this.#conditionKeys;
    const write = { rows, done, conditionKeys, written, createdKeys, removedKeys, rowGrowth };
    const isExchange = quotaRules().some(({ exchangesRows }) => exchangesRows?.(done));
    return {
      purpose: isExchange && rowGrowth > 0 ? "upkeep" : this.#purpose(write, changes, keptBytes),
      growthBytes: Math.max(0, rowGrowth + keptBytes),
      writtenBytes:
        (isExchange ? Math.max(0, rowGrowth) : changes.writtenBytes + derivedBytes) + keptBytes,
      skippedBytes: this.#skippedBytes,
      changedKeys: [
        ...this.#overlay.changes.keys(),
        // The conditions on a lock name its queue.
        ...done.flatMap((each) => (each.op === "join" || each.op === "leave" ? each.key : [])),
        ...this.#requestKeys.map((key) => `\0request/${key}`),
      ],
      conditionKeys,
      removed: changes.removed,
      hasDayKey: this.#hasDayKey || changes.hasDayResult,
    };
  }

  /** `keptBytes` is the size of idempotency keys and their results. */
  #purpose(write: TriedWrite, { isRenewing }: SizeChanges, keptBytes: number): WritePurpose {
    const { done, written, createdKeys, removedKeys, rowGrowth } = write;
    const ofDomain = firstOfDomains(({ ofOperations }) => ofOperations?.(write));
    if (ofDomain !== null) return ofDomain;
    if (rowGrowth > 0) {
      if (written.every(isLock)) return "neutral";
      return firstOfDomains(({ ofGrowth }) => ofGrowth?.(write)) ?? "adds";
    }
    // Without its key, such a transaction is a read, and needs no space.
    if (this.#reads && !this.#writes && keptBytes > 0) return "adds";
    const hasFewerRows = removedKeys.length > createdKeys.length;
    if (rowGrowth + keptBytes < (hasFewerRows ? resultSlackBytes : 0)) return "frees";
    const named = new Set(quotaRules().map(({ ofReplacement }) => ofReplacement?.(write)));
    if (named.has("dismantles")) return "dismantles";
    if (named.has("upkeep") || rowGrowth < 0 || isRenewing) return "upkeep";
    const deletes = done.some(({ op }) => op === "delete" || op === "deleteRange");
    return deletes || written.every(isLeaseOrPlace) ? "neutral" : "overwrites";
  }
}

const isLeaseOrPlace = ({ key }: Row): boolean =>
  isHidden(key) && (leaseOfKey(key) !== null || queueOfPlace(key) !== null);

const isLock = (row: Row): boolean =>
  isLeaseOrPlace(row) || quotaRules().some((each) => each.isLock?.(row));

/** Compares the changes in an overlay with the rows below it. */
class SizeChanges implements ChangedRows {
  readonly written: Row[] = [];
  readonly writtenBytes: number = 0;
  readonly createdKeys: string[] = [];
  readonly removedKeys: string[] = [];
  /** The create revision of each removed row. */
  readonly removed: number[] = [];
  /** Whether a row only gets a new deadline. */
  readonly isRenewing: boolean = false;
  readonly resultBytes: number = 0;
  readonly hasDayResult: boolean = false;
  readonly #rows: RowReader;
  /** The keys of the rows that are removed or replaced. */
  readonly #freed: string[] = [];

  constructor(rows: RowReader, overlay: Overlay, appliedIndex: Index) {
    this.#rows = rows;
    for (const [key, row] of overlay.changes) {
      const before = rows.revisions(key);
      if (row === null) {
        if (before === null) continue;
        this.removedKeys.push(key);
        this.removed.push(before.createRevision);
        this.#freed.push(key);
      } else if (row.revision <= appliedIndex) this.isRenewing = true;
      else if (before === null && quotaRules().some((each) => each.isStoredResult?.(row))) {
        this.resultBytes += rowSize(row);
        this.hasDayResult ||= (row.ttlMs ?? 0) > shortRequestKeptMs;
      } else {
        this.written.push(row);
        this.writtenBytes += rowSize(row);
        if (before === null) this.createdKeys.push(key);
        else this.#freed.push(key);
      }
    }
  }

  /** The growth of the rows. A result at or below `enough` is not exact, so that a large deletion reads few values. */
  growthDownTo(enough: number): number {
    let growth = this.#freed.reduce((bytes, key) => bytes - keySize(key), this.writtenBytes);
    for (const key of this.#freed) {
      if (growth <= enough) break;
      const row = this.#rows.get(key);
      if (row !== null) growth -= rowSize(row) - keySize(key);
    }
    return growth;
  }
}

/** The base of an overlay whose changes are never applied. */
function unchangeable(rows: RowState): Rows {
  const fail = (): never => {
    throw new Error("a trial of a write must not change the rows");
  };
  return {
    revisions: (key) => rows.revisions(key),
    get: (key) => rows.get(key),
    scan: (range, options) => rows.scan(range, options),
    deadlines: rows.deadlines,
    leased: rows.leased,
    timeMs: rows.timeMs,
    put: fail,
    remove: fail,
    touch: fail,
  };
}
