/**
 * Finds out what a write would do to the size of the data. A leader asks this while space is short
 * (`server/replica/loop/space/space-reserve.ts`).
 *
 * The write is executed on an overlay of the applied rows, and the overlay is dropped. So conditions, failures and results
 * count as they are, and it does not matter which route or which client has built the transaction.
 */

import type { Index } from "../../raft/entry.ts";
import { decodeCommand } from "../commands/command-codec.ts";
import type { CommandResult, OnceCommand, PlainCommand } from "../commands/command.ts";
import { denoPrefix } from "../../domains/deno/state/deno-write.ts";
import { JobOverlay } from "../../domains/jobs/state/job-overlay.ts";
import { isRefill } from "../../domains/jobs/state/job-record.ts";
import { JobView, stateRowOf } from "../../domains/jobs/state/job-view.ts";
import { dueKey, jobValueKey } from "../../domains/jobs/state/job-rows.ts";
import { encodeResult } from "../commands/result-codec.ts";
import type { Row } from "../commands/row.ts";
import {
  isReadOperation,
  type TransactionCommand,
  type TransactionOperation,
} from "../commands/transaction.ts";
import { executePlain } from "./execute.ts";
import { addsSoleOccurrence } from "../../domains/jobs/state/dormant-schedules.ts";
import { isGateKey } from "../../domains/jobs/state/job-gate.ts";
import { findRequest } from "./joined-results.ts";
import type { Rules } from "./newest-rules.ts";
import type { StateMachine } from "../port/port.ts";
import {
  isCallResult,
  isJobState,
  isLeaseOrPlace,
  isMethodLock,
  isOfDeletedFields,
  isOfDeletion,
  isPendingCall,
  isTombstone,
  keySize,
  rowSize,
} from "./row-sizes.ts";
import { Overlay, type RowReader, type RowState, type Rows } from "../rows/rows.ts";
import { requestBytes, requestKnownMs, shortRequestKeptMs } from "../port/stored-requests.ts";
import { indexListIn } from "../../domains/indexes/state/index-list.ts";
import { checksOf } from "../../domains/indexes/state/strict-indexes.ts";
import { isHeadKey } from "../../domains/streams/state/stream-rows.ts";
import { indexGrowthOf } from "../../domains/indexes/state/index-growth.ts";
import { jobsOf } from "../../domains/jobs/state/job-access.ts";
import { declarationOf } from "./log-operation.ts";

/**
 * - `frees`: it makes the data smaller, or removes rows and stores little besides its idempotency key.
 * - `deletesObject`: it writes the tombstone of an object, or is a slice in the removal of its keys.
 * - `upkeep`: it is a slice of other work that ends with less data. It moves a job, renews something, or sets an expiry.
 * - `neutral`: it adds no data of the user. It takes a lock, deletes a missing key, or has a condition that does not hold.
 * - `overwrites`: it replaces values by others of equal size.
 * - `adds`: it makes the data larger.
 */
export type WritePurpose = "frees" | "deletesObject" | "upkeep" | "neutral" | "overwrites" | "adds";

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
/** A write of upkeep adds at most this many bytes of rows. */
const upkeepBytesMax = 16 << 10;

/** A call that sets an expiry may make the state this much larger, as a counter of visits does. */
const stateSlackBytes = 16;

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
    const view = new JobView(unchangeable(rows, rules));
    const jobs = rules.jobs.hasRecords ? new JobOverlay(view.stored) : undefined;
    this.#rows = view;
    this.#overlay = new Overlay(Object.assign(view, { tableOf: () => jobs }));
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
    if (command.op !== "deno") {
      if (result === null || result.op === "failed") this.#skip([command]);
      else this.#done.push(command);
      return;
    }
    const prefix = denoPrefix(command.database);
    for (const { key } of command.checks) this.#conditionKeys.push(prefix + key);
    if (result?.op === "deno" && result.failedChecks.length === 0 && !result.rejected) return;
    for (const each of command.mutations) {
      if (each.op === "delete") continue;
      this.#skippedBytes += 2 * keySize(prefix + each.key) + each.value.data.byteLength;
    }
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

  /** The sizes and the purpose of a write follow from the key form of its jobs. */
  #writeKeysOfJobs(): void {
    const [overlay, revision] = [this.#overlay, this.#revision as Index];
    for (const [before, after] of (jobsOf(overlay) as JobOverlay | undefined)?.changes ?? []) {
      const isRefilled = isRefill(before, after);
      if (before && !isRefilled) overlay.remove(dueKey(before.queue, before.token));
      if (after) overlay.put(stateRowOf(dueKey(after.queue, after.token), after), revision);
      const job = after ?? before;
      if (job === null || (before && after && !isRefilled)) continue;
      const key = jobValueKey(job.queue, job.id);
      if (after?.value)
        overlay.put({ key, value: after.value, contentType: after.contentType }, revision);
      else overlay.remove(key);
    }
  }

  effect(): WriteEffect {
    this.#writeKeysOfJobs();
    const changes = new SizeChanges(this.#rows, this.#overlay, this.#state.applied.appliedIndex);
    const keptBytes = this.#requestBytes + changes.resultBytes;
    const indexBytes = Math.max(0, indexGrowthOf(this.#rows, changes));
    const rowGrowth = indexBytes + changes.growthDownTo(-keptBytes - indexBytes - 1);
    // `nextJobs` chooses its rows when it is applied, and stores little besides the rows that it replaces.
    const isExchange = this.#done.length === 1 && this.#done[0]?.op === "nextJobs";
    return {
      purpose:
        isExchange && rowGrowth > 0 ? "upkeep" : this.#purpose(changes, rowGrowth, keptBytes),
      growthBytes: Math.max(0, rowGrowth + keptBytes),
      writtenBytes:
        (isExchange ? Math.max(0, rowGrowth) : changes.writtenBytes + indexBytes) + keptBytes,
      skippedBytes: this.#skippedBytes,
      changedKeys: [
        ...this.#overlay.changes.keys(),
        // The conditions on a lock name its queue.
        ...this.#done.flatMap((each) =>
          each.op === "join" || each.op === "leave" ? each.key : [],
        ),
        ...this.#requestKeys.map((key) => `\0request/${key}`),
      ],
      conditionKeys: this.#conditionKeys,
      removed: changes.removed,
      hasDayKey: this.#hasDayKey || changes.hasDayResult,
    };
  }

  /** `keptBytes` is the size of idempotency keys and their results. */
  #purpose(changes: SizeChanges, rowGrowth: number, keptBytes: number): WritePurpose {
    // A scheduled job may be the work that frees space.
    if (addsSoleOccurrence(this.#rows, this.#done)) return "neutral";
    // A job frees its space only after its last step. Its children are new jobs.
    const has = (op: TransactionOperation["op"]) => this.#done.some((each) => each.op === op);
    if (has("appendStep") && !has("putJob")) return "neutral";
    // Readers wait until a stream is closed, and its deletion frees space only later.
    const isOnStreams = this.#done.length > 0 && this.#done.every(addsNoMessage);
    if (isOnStreams && !changes.createdKeys.some(isHeadKey)) return "upkeep";
    // An export may precede the deletion that frees space.
    if (has("keepJobHistory")) return "neutral";
    if (rowGrowth > 0) return purposeOfGrowth(changes, rowGrowth);
    // Without its key, such a transaction is a read, and needs no space.
    if (this.#reads && !this.#writes && keptBytes > 0) return "adds";
    const hasFewerRows = changes.removed.length > changes.createdKeys.length;
    if (rowGrowth + keptBytes < (hasFewerRows ? resultSlackBytes : 0)) return "frees";
    if (this.#conditionKeys.some((key) => isTombstone(this.#rows.get(key)))) return "deletesObject";
    if (changes.written.some(isTombstone)) return "deletesObject";
    const movesJob = changes.removedKeys.some(isJobState);
    if (rowGrowth < 0 || movesJob || changes.isRenewing || isNote(changes)) return "upkeep";
    const deletes = this.#done.some(({ op }) => op === "delete" || op === "deleteRange");
    const isOnLeases = changes.written.every(({ key }) => isLeaseOrPlace(key));
    return deletes || isOnLeases ? "neutral" : "overwrites";
  }
}

const addsNoMessage = (operation: TransactionOperation): boolean =>
  operation.op === "stream" && operation.value.length === 0;

/** The purpose of a write whose rows are larger than those that it replaces. */
function purposeOfGrowth(changes: SizeChanges, rowGrowth: number): WritePurpose {
  const { written, removedKeys, createdKeys } = changes;
  if (written.every((row) => isLeaseOrPlace(row.key) || isMethodLock(row))) return "neutral";
  if (written.every(({ key }) => isGateKey(key))) return "neutral";
  // A job that ends may leave its value in several keys, its result, or the effects of its work.
  const endsJob = removedKeys.some(isJobState) && !written.some(({ key }) => isJobState(key));
  if (endsJob) return "neutral";
  // The record of a deleted field may be larger than that field.
  if (rowGrowth < changes.growthOf(isOfDeletedFields)) return "upkeep";
  if (rowGrowth > upkeepBytesMax) return "adds";
  // A job that is given back, or has failed, gets its error.
  if (removedKeys.some(isJobState) && createdKeys.length <= removedKeys.length) return "upkeep";
  const tombstone = written.find(isTombstone);
  if (tombstone !== undefined)
    return createdKeys.includes(tombstone.key) ? "neutral" : "deletesObject";
  if (isNote(changes)) return "upkeep";
  const expiry = written.filter(({ key }) => isOfDeletion(key));
  if (expiry.length === 0 || !createdKeys.every(isOfDeletion)) return "adds";
  // An object that exists gets an expiry, or a later one.
  const isFirst = createdKeys.length > removedKeys.length;
  const expiryBytes = isFirst ? expiry.reduce((bytes, row) => bytes + rowSize(row), 0) : 0;
  if (rowGrowth > expiryBytes + stateSlackBytes) return "adds";
  return isFirst ? "upkeep" : "neutral";
}

/** Whether the write only changes pending calls that exist: it notes a delivery, a failed try or a later time. */
const isNote = ({ written, createdKeys, removedKeys }: SizeChanges): boolean =>
  written.length > 0 &&
  createdKeys.length <= removedKeys.length &&
  written.every(({ key }) => isPendingCall(key));

/** Compares the changes in an overlay with the rows below it. */
class SizeChanges {
  /** The rows with a new value, except for the results of calls of objects. */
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
      else if (before === null && isCallResult(row)) {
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

  /** The growth of the written rows with such a key. */
  growthOf(isCounted: (key: string) => boolean): number {
    let growth = 0;
    for (const row of this.written.filter(({ key }) => isCounted(key))) {
      const before = this.#rows.get(row.key);
      growth += rowSize(row) - (before === null ? 0 : rowSize(before));
    }
    return growth;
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
function unchangeable(rows: RowState, rules: Rules): Rows {
  const fail = (): never => {
    throw new Error("a trial of a write must not change the rows");
  };
  return {
    revisions: (key) => rows.revisions(key),
    get: (key) => rows.get(key),
    scan: (range, options) => rows.scan(range, options),
    // The entries of a chain must not share the limit of one entry.
    get checks() {
      return checksOf(rows, indexListIn(rows).indexes, rules.indexes);
    },
    deadlines: rows.deadlines,
    leased: rows.leased,
    timeMs: rows.timeMs,
    put: fail,
    remove: fail,
    touch: fail,
  };
}
