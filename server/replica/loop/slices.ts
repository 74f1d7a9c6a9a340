/**
 * Proposes the slices of the long work that domains declare, while this replica leads. A slice is an ordinary entry. It names no keys
 * and finds its work in the rows, so it may be lost or repeated.
 *
 * A wave (`wave-pace.ts`) has equally many slices of each kind that is due. They follow the keys that clients create. Otherwise
 * the work might never end (`Workload.slices`).
 *
 * A replica with a pending write does not rest, so the tick after a wave is never skipped. A pause needs `isPausing`.
 */

import { Buffer } from "node:buffer";
import type { LogEntry } from "../../raft/entry.ts";
import {
  commandHeaderBytes,
  commandBytes,
  type MachineNumber,
} from "../../state/commands/command-header.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { WavePace } from "./wave-pace.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Machine } from "../../state/declared/machine.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { RowReader } from "../../state/rows/rows.ts";

export interface SliceKind {
  readonly machineNumber: MachineNumber;
  /** Returns the command of each slice, without its header. */
  readonly command: () => Uint8Array;
  /** Whether the features of the configuration allow the command. Default: they do. */
  readonly isAllowed?: (configuration: Configuration | null) => boolean;
  /** Until then, every replica calls it in each tick. */
  readonly whileNotAllowed?: (rows: RowReader) => void;
  /** Whether a slice has work. The leader asks in each tick. */
  readonly isDue: (rows: RowReader) => boolean;
  /** The slices go on while space is short. Default: they pause. */
  readonly freesSpace?: boolean;
  /** The slices remove data that is kept only while there is space. A wave has one, because only a flush shows its effect. Default: false. */
  readonly isOnlyForSpace?: boolean;
  /** No request waits for the work, so it gets less time. Default: false. */
  readonly canWait?: boolean;
  /** Lines for the node's log, when the work begins and when it is complete. */
  readonly lines?: { readonly begun: string; readonly done: string };
  /** While slices are due, the report of the replica has this condition, and health shows this note. Reports carry the name, so it never changes. */
  readonly work?: { readonly condition: string; readonly note: string };
}

export interface DeclaresSlices {
  readonly slices?: readonly SliceKind[];
}

const kinds = domainTable((domains: readonly DeclaresSlices[]) =>
  domains.flatMap(({ slices = [] }) => slices).map((kind) => ({ ...kind, bytes: kind.command() })),
);

type Slice = ReturnType<typeof kinds>[number];

export interface SlicesOptions extends Pick<
  ReplicaParts,
  | "groupSpace"
  | "inform"
  | "machine"
  | "nowMs"
  | "quota"
  | "raft"
  | "sliceBudget"
  | "traffic"
  | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

/** The `work` of these kinds, in the order of the conditions. Default: of all kinds. */
export const workOf = (slices: readonly SliceKind[] = kinds()): NonNullable<SliceKind["work"]>[] =>
  slices.flatMap(({ work }) => work ?? []).sort((a, b) => (a.condition < b.condition ? -1 : 1));

let sliceBytesMax: number | undefined;

/** Whether an applied command of this machine is long work, and no traffic. */
export function isSlice({ data }: LogEntry, { number, isBackground }: Machine): boolean {
  if (isBackground === true) return true;
  // Most commands are longer than any slice.
  sliceBytesMax ??= Math.max(...kinds().map(({ bytes }) => bytes.byteLength));
  return data.byteLength <= commandHeaderBytes + sliceBytesMax && isCommandOfSlice(data, number);
}

const isCommandOfSlice = (data: Uint8Array, number: MachineNumber): boolean =>
  kinds().some(
    ({ machineNumber, bytes }) =>
      machineNumber === number &&
      data.byteLength === commandHeaderBytes + bytes.byteLength &&
      Buffer.compare(commandBytes(data), bytes) === 0,
  );

/** The shares of the time beside requests. */
const [awaitedShare, patientShare] = [1 / 2, 1 / 5];

export class Slices {
  readonly #options: SlicesOptions;
  #inFlight = 0;
  readonly #pace: WavePace;
  /** Slices are due, and wait for a later tick. */
  isPausing = false;
  /** The kinds of slices that were due in the last tick. */
  due: readonly Slice[] = [];

  constructor(options: SlicesOptions) {
    this.#options = options;
    this.#pace = new WavePace(options.sliceBudget);
  }

  tick(): void {
    this.#options.quota.weigh();
    if (this.#inFlight > 0) return;
    const { machine, nowMs } = this.#options;
    const due = this.#due();
    this.#log(due);
    this.due = due;
    const added = machine.workload?.slices ?? 0;
    this.isPausing = false;
    if (due.length === 0) return this.#pace.reset(added, nowMs());
    const count =
      this.#pace.entriesForWriters(added) +
      this.#pace.entriesForBacklog(nowMs(), this.#shareOf(due));
    this.isPausing = count === 0;
    for (const slice of due) {
      const own = slice.isOnlyForSpace === true ? Math.min(1, count) : count;
      for (let nth = 0; nth < own; nth++) this.#propose(slice);
    }
  }

  #log(due: readonly Slice[]): void {
    const { inform, machine } = this.#options;
    for (const slice of due)
      if (slice.lines && !this.due.includes(slice)) inform?.(slice.lines.begun);
    for (const slice of this.due) {
      if (slice.lines && !due.includes(slice) && !machine.readRows(slice.isDue))
        inform?.(slice.lines.done);
    }
  }

  #shareOf(due: readonly Slice[]): number | null {
    const { groupSpace, nowMs, quota, traffic } = this.#options;
    if (traffic.isIdle(nowMs()) || (groupSpace.shortage ?? quota.shortage) !== null) return null;
    return due.every(({ canWait }) => canWait === true) ? patientShare : awaitedShare;
  }

  #due(): Slice[] {
    const { groupSpace, machine, quota, raft } = this.#options;
    for (const { isAllowed, whileNotAllowed } of kinds())
      if (whileNotAllowed && isAllowed?.(machine.applied.configuration) === false)
        machine.readRows(whileNotAllowed);
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return [];
    const isShort = (groupSpace.shortage ?? quota.shortage) !== null;
    return kinds().filter(
      ({ freesSpace = false, isOnlyForSpace = false, isAllowed, isDue }) =>
        (isShort ? freesSpace : !isOnlyForSpace || quota.isExceeded) &&
        isAllowed?.(machine.applied.configuration) !== false &&
        machine.readRows(isDue),
    );
  }

  #propose({ bytes, machineNumber }: Slice): void {
    const { added, nowMs, writes } = this.#options;
    const done = (): void => {
      if (--this.#inFlight === 0) this.#pace.ended(nowMs());
    };
    if (!writes.add(bytes, nowMs(), done, machineNumber)) return;
    this.#inFlight++;
    added();
  }
}
