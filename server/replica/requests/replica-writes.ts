/**
 * The way of a command to the log of a replica. Writes keep their order. A transaction that returns values first waits until its
 * rows are fetched from the disk and its response has room. Meanwhile the writes after it are *held*.
 */

import { encodeCommand } from "../../state/commands/command-codec.ts";
import type { PlainCommand } from "../../state/commands/command.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import { FetchQueue } from "../loop/fetch-queue.ts";
import { needsOfCommand } from "../../state/needs.ts";
import type { Replica } from "../loop/replica.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { OnceOptions, WriteOptions } from "../../store/options.ts";
import type { ResponseBudget, ReadMeter } from "../../budget/response-budget.ts";
import type { PutAnswer } from "../../store/store.ts";
import { commandForLog, putAnswer, putCommand, bytesForLog } from "./command-answers.ts";
import { estimateResult, returnsValues, waitOf } from "./metered-reads.ts";
import {
  answerIn,
  asWritten,
  writeAt,
  type EncodedWrite,
  type ExecutedWrite,
} from "./replica-calls.ts";
import { withPassedDates } from "./passed-dates.ts";
import type { Fetching } from "../../state/port/prefetch.ts";
import type { ReplicaSlot, SlotOptions } from "./replica-slot.ts";
import type { ReplicaReads } from "./replica-reads.ts";
import type { MachineNumber } from "../../state/commands/command-header.ts";
import { isActive } from "../../state/features/known-features.ts";
import { withTimeStamps, type StampSource } from "./time-stamps.ts";

export interface WritesOptions extends Pick<SlotOptions, "clock" | "limits"> {
  /** The nodes whose disks stop the writes. Default: a rejection names no node. */
  readonly lowDisks?: () => Promise<readonly NodeId[]>;
}

interface WritesParts {
  readonly slot: ReplicaSlot;
  readonly reads: Pick<ReplicaReads, "lookUpNow">;
  readonly responses: ResponseBudget;
}

const answerOfPut = (written: ExecutedWrite): PutAnswer =>
  written.ok ? putAnswer(written.result) : written;

export class ReplicaWrites {
  readonly #slot: ReplicaSlot;
  readonly #reads: WritesParts["reads"];
  readonly #responses: ResponseBudget;
  readonly #options: WritesOptions;
  /** Writes that wait for the rows of their results, and the writes after them. */
  readonly #heldWrites: FetchQueue = new FetchQueue(() => this.#heldWrites.runReady());
  readonly #timeOfDay = (): number | null => this.#slot.replica?.conditions.timeOfDayMs() ?? null;
  readonly #stamps: StampSource = {
    hasFeature: (feature) =>
      isActive(this.#slot.replica?.configurations.committed ?? null, feature),
    wallMs: () => {
      const ownMs = this.#options.clock.wallMs();
      return this.#slot.replica?.conditions.agreedWallMs(ownMs) ?? ownMs;
    },
  };

  constructor({ slot, reads, responses }: WritesParts, options: WritesOptions) {
    this.#slot = slot;
    this.#reads = reads;
    this.#responses = responses;
    this.#options = options;
  }

  put(key: string, value: Uint8Array, options: WriteOptions): Promise<PutAnswer> {
    return this.#writeAs(answerOfPut, putCommand(key, value, options), options);
  }

  /** Like `put` without conditions and deadlines, but `done` gets the answer. Returns false, and does nothing, if the put needs `put`. */
  beginPut(
    {
      key,
      value,
      options,
    }: { readonly key: string; readonly value: Uint8Array; readonly options: WriteOptions },
    done: (answer: PutAnswer | Promise<PutAnswer>) => void,
  ): boolean {
    const replica = this.#slot.readyReplica;
    if (replica === null || this.#heldWrites.isHolding) return false;
    if (options.idempotencyKey !== undefined && replica.isAfterPause) return false;
    const command = commandForLog(putCommand(key, value, options), options);
    const { lowDisks } = this.#options;
    replica.write(encodeCommand(command), (answer) =>
      done(answerIn(answer, answerOfPut, replica, lowDisks)),
    );
    return true;
  }

  /** Writes an encoded command of any machine. `repeated`: see `bytesForLog`. */
  writeTo(
    {
      machine,
      bytes,
      repeated,
    }: { machine: MachineNumber; bytes: Uint8Array; repeated?: () => Uint8Array },
    options: OnceOptions,
  ): Promise<ExecutedWrite> {
    const encode = (): Uint8Array => bytesForLog(bytes, options, repeated);
    return this.#writeBytes({ encode, options, machineNumber: machine, answerOf: asWritten });
  }

  write(command: PlainCommand, options: WriteOptions): Promise<ExecutedWrite> {
    return this.#writeAs(asWritten, command, options);
  }

  #writeAs<Answer>(
    answerOf: EncodedWrite<Answer>["answerOf"],
    command: PlainCommand,
    options: WriteOptions,
  ): Promise<Answer | Failure> {
    const encode = (): Uint8Array => {
      const marked = withPassedDates(commandForLog(command, options), this.#timeOfDay);
      return encodeCommand(withTimeStamps(marked, this.#stamps));
    };
    return this.#writeBytes({ encode, options, machineNumber: undefined, answerOf });
  }

  writeTransaction(command: TransactionCommand, options: WriteOptions): Promise<ExecutedWrite> {
    if (!returnsValues(command)) return this.write(command, options);
    const timeMs = this.#slot.replica?.machine.applied.appliedTimeMs ?? 0;
    const fetching = this.#slot.prefetch(needsOfCommand(command, timeMs));
    const write = (): Promise<ExecutedWrite> => this.#writeWithRoom(command, options);
    return fetching !== null || this.#heldWrites.isHolding ? this.#hold(fetching, write) : write();
  }

  #hold<Answer>(fetching: Fetching | null, write: () => Promise<Answer>): Promise<Answer> {
    // An exception of `write` belongs to its request.
    const run = async (): Promise<Answer> => write();
    return new Promise((resolve) => this.#heldWrites.add(fetching, () => resolve(run())));
  }

  /** Waits until the result has room, and holds that room until the transaction is applied. */
  async #writeWithRoom(command: TransactionCommand, options: WriteOptions): Promise<ExecutedWrite> {
    const estimate = (meter: ReadMeter): number => {
      estimateResult(meter, command, (query) => this.#reads.lookUpNow(query));
      return meter.bytes;
    };
    const reading = this.#responses.read(estimate, waitOf(command));
    // Without a wait, the write keeps its place before the writes that follow.
    const bytes = reading instanceof Promise ? await reading : reading;
    if (typeof bytes !== "number") return notApplied(bytes);
    const charge = this.#responses.charge(null);
    charge.set(bytes);
    try {
      return await this.write(command, options);
    } finally {
      charge.set(0);
    }
  }

  /** Every write passes here, so it creates one promise only. */
  #writeBytes<Answer>(write: EncodedWrite<Answer>): Promise<Answer | Failure> {
    if (this.#heldWrites.isHolding) return this.#hold(null, () => this.#writeBytes(write));
    const waiting = this.#slot.whenFormed();
    if (waiting instanceof Promise) return waiting.then((late) => this.#writeAt(late, write));
    return this.#writeAt(waiting, write);
  }

  #writeAt<Answer>(
    replica: Replica | null,
    write: EncodedWrite<Answer>,
  ): Promise<Answer | Failure> {
    // If the client has disconnected before its write was sent, the write is dropped.
    if (!replica || write.options.signal?.aborted)
      return Promise.resolve(notApplied(this.#slot.noLeader()));
    if (this.#slot.standbyFailure !== null)
      return Promise.resolve(notApplied(this.#slot.standbyFailure));
    const { limits, lowDisks } = this.#options;
    return writeAt(replica, write, { bytesMax: limits.commandBytesMax, lowDisks });
  }
}
