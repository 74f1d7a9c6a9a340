/**
 * A snapshot that is being received. Its bytes are not stored: each chunk is verified, and its rows are added to a new
 * state. `save` stores a *note* with that state, which says where in which snapshot the rows end. The saved state and its
 * note are a *part*. A transfer of the same snapshot continues after the part, also in another process.
 */

import { assert, must } from "../../server/base/assert.ts";
import type { SnapshotDamage, SnapshotInfo } from "../../server/ports.ts";
import type {
  StateMachine,
  StateRecovery,
  SuspendedRecovery,
} from "../../server/state/port/port.ts";
import { SqliteError } from "../sqlite/port.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { ArrivingBytes } from "./chunk-file.ts";
import { decodeHead, encodeHead, type SnapshotHead } from "./format.ts";
import { SnapshotReader, type SnapshotPosition } from "./reader.ts";

export interface Part {
  readonly state: SuspendedRecovery;
  readonly position: SnapshotPosition;
}

/** The part that the machine has. Deletes it if this version cannot read its note. */
export function partOf(machine: StateMachine): Part | null {
  const state = machine.suspendedRecovery();
  if (state === null) return null;
  const note = JSON.parse(state.note) as Omit<SnapshotPosition, "head"> & { head: string };
  const head = decodeHead(Buffer.from(note.head));
  if (head !== null) return { state, position: { ...note, head } };
  state.abandon();
  return null;
}

const noteOf = (position: SnapshotPosition): string =>
  JSON.stringify({ ...position, head: Buffer.from(encodeHead(position.head)).toString() });

export interface Receiver {
  readonly group: number;
  readonly clusterId: string;
  readonly machine: StateMachine;
}

/** Returns an error text if `head` is not of the announced snapshot, otherwise null. */
export function contradiction(
  head: SnapshotHead,
  info: SnapshotInfo,
  { group, clusterId }: Receiver,
): string | null {
  const { appliedIndex, appliedTerm } = head.applied;
  if (head.clusterId !== clusterId) return `it is from cluster ${head.clusterId}`;
  if (head.group !== group) return `it is from group ${head.group}`;
  const isSame =
    head.id === info.id && appliedIndex === info.lastIndex && appliedTerm === info.lastTerm;
  return isSame ? null : "it is not the announced snapshot";
}

export class IncomingSnapshot {
  readonly info: SnapshotInfo;
  readonly #receiver: Receiver;
  readonly #bytes: ArrivingBytes;
  readonly #reader: SnapshotReader;
  readonly #isResumed: boolean;
  #offset: number;
  /** Null until the head has arrived. */
  #recovery: StateRecovery | null;
  /** The end of the rows that were added. It never passes the last chunk, so a resumed transfer reads that chunk too. */
  #added: SnapshotPosition | null;
  #phase: "reading" | "verifying" | "built" = "reading";
  #isSaved = true;

  /** `part` is a part of this snapshot. If it is null or damaged, the snapshot begins at byte 0. */
  constructor(info: SnapshotInfo, receiver: Receiver, part: Part | null) {
    this.info = info;
    this.#receiver = receiver;
    this.#recovery =
      part && part.state.resume(part.position.head.applied, part.position.head.digest);
    this.#isResumed = this.#recovery !== null;
    this.#added = part && this.#isResumed ? part.position : null;
    this.#offset = this.#added?.offset ?? 0;
    this.#bytes = new ArrivingBytes(info.bytes);
    this.#reader = new SnapshotReader(this.#bytes, this.#added ?? undefined);
  }

  /** Bytes that have arrived, including those of the part. */
  get offset(): number {
    return this.#offset;
  }

  get isBuilt(): boolean {
    return this.#phase === "built";
  }

  get hasWork(): boolean {
    if (this.isBuilt) return false;
    return this.#offset === this.info.bytes || this.#bytes.has(this.#reader.wanted);
  }

  write(data: Uint8Array): void {
    assert(
      this.#offset + data.byteLength <= this.info.bytes,
      "the file is not longer than announced",
    );
    this.#bytes.push(data);
    this.#offset += data.byteLength;
  }

  /** Does one slice. After damage, call `abandon`. */
  build(bytesMax?: number): SnapshotDamage | null {
    const damage = this.isBuilt ? null : this.#buildSome(bytesMax);
    // An error of the old state must not count as damage of the part.
    if (this.isBuilt) this.#recovery?.prepareInstall?.();
    return damage;
  }

  #buildSome(bytesMax?: number): SnapshotDamage | null {
    const recovery = this.#recovery;
    if (recovery === null) return this.#begin();
    if (recovery.isBehind === true) return null;
    return this.#guarded(() =>
      this.#phase === "reading"
        ? this.#addRows(recovery, bytesMax)
        : this.#verify(recovery, bytesMax),
    );
  }

  /** Makes the progress durable, if there is any. After damage, call `abandon`. */
  save(): SnapshotDamage | null {
    const [recovery, added] = [this.#recovery, this.#added];
    if (this.#isSaved || this.isBuilt || recovery === null || added === null) return null;
    return this.#guarded(() => {
      recovery.save(noteOf(added));
      this.#isSaved = true;
      return null;
    });
  }

  /** Returns the complete state. */
  take(): StateRecovery {
    assert(this.isBuilt, "only a complete state is installed");
    this.#reader.close();
    return must(this.#recovery, "the new state was built");
  }

  /** Keeps what was saved. */
  suspend(): void {
    this.#recovery?.suspend();
    this.#reader.close();
  }

  abandon(): void {
    this.#recovery?.abandon();
    this.#reader.close();
  }

  #begin(): SnapshotDamage | null {
    const head = this.#reader.readHead();
    if (head === null) return null;
    if (typeof head === "string") return { damage: head };
    const damage = contradiction(head, this.info, this.#receiver);
    if (damage !== null) return { damage };
    this.#recovery = this.#receiver.machine.beginRecovery(head.applied, head.digest);
    return null;
  }

  #addRows(recovery: StateRecovery, bytesMax?: number): SnapshotDamage | null {
    const step = this.#reader.next();
    switch (step.kind) {
      case "waiting":
        return null;
      case "rows":
        this.#added = this.#reader.position;
        this.#isSaved = false;
        return this.#damageOfState(recovery.add(step.batch));
      case "damaged":
        return { damage: step.detail };
      case "end":
        this.#phase = "verifying";
        return this.#verify(recovery, bytesMax);
    }
  }

  #verify(recovery: StateRecovery, bytesMax?: number): SnapshotDamage | null {
    const step = recovery.verify(bytesMax);
    this.#isSaved = false;
    if (step === "more") return null;
    const damage = step === "done" ? recovery.finish() : step.damage;
    if (damage === null) this.#phase = "built";
    return this.#damageOfState(damage);
  }

  /** The chunks have matched their checksums. So if the transfer was resumed, the part is the likely cause. */
  #damageOfState(damage: string | null): SnapshotDamage | null {
    return damage === null ? null : { damage, isOfPart: this.#isResumed };
  }

  /** A damaged part must not end the node, whichever error it causes. A failed disk also fails the next transfer. */
  #guarded(step: () => SnapshotDamage | null): SnapshotDamage | null {
    try {
      return step();
    } catch (error) {
      const isOfState =
        error instanceof StateDamaged || (error instanceof SqliteError && !error.isFull);
      if (!this.#isResumed || !isOfState) throw error;
      return this.#damageOfState(error.detail);
    }
  }
}
