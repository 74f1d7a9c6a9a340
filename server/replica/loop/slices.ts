/**
 * Proposes the slices that build, sweep and clear indexes of values (`server/domains/indexes/state/slices.ts`), and those that migrate
 * jobs (`server/domains/jobs/state/job-migration.ts`), while this replica leads.
 *
 * A wave (`wave-pace.ts`) has equally many slices of each kind that is due. They follow the keys that clients create. Otherwise a
 * build might never end, and removed keys would pile up.
 *
 * A replica with a pending write does not rest, so the tick after a wave is never skipped. A pause needs `isPausing`.
 */

import type { LogEntry } from "../../raft/entry.ts";
import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../state/commands/command-header.ts";
import { encodeIndexCommand, type IndexSlice } from "../../domains/indexes/state/field-index.ts";
import { encodeCommand } from "../../state/commands/command-codec.ts";
import { transactionOf } from "../../state/commands/transaction.ts";
import { hasBaseline, isActive } from "../../state/features/known-features.ts";
import { isSliceDue } from "../../domains/jobs/state/job-migration.ts";
import { dueSlices, sliceKeys } from "../../domains/indexes/state/slices.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { WavePace } from "./wave-pace.ts";

export type Slice = IndexSlice | "migrateJobs";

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

const migrationCommand = encodeCommand(transactionOf([], { op: "migrateJobs" }));

/** Whether the entry is a slice of an index or of the migration. */
export const isSlice = ({ data }: LogEntry): boolean =>
  machineIn(data) === machineNumbers.indexes ||
  (data.byteLength === commandHeaderBytes + migrationCommand.byteLength &&
    migrationCommand.every((byte, at) => byte === data[commandHeaderBytes + at]));

/** The shares of the time beside requests. Queries wait for a build and a sweep, but not for the rows of a dropped index. */
const [awaitedShare, clearShare] = [1 / 2, 1 / 5];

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
    if (this.#inFlight > 0) return;
    const { machine, nowMs } = this.#options;
    const due = this.#due();
    this.#logMigration(due);
    this.due = due;
    const added = (machine.indexWork?.newKeys ?? 0) / sliceKeys;
    this.isPausing = false;
    if (due.length === 0) return this.#pace.reset(added, nowMs());
    const count =
      this.#pace.entriesForWriters(added) +
      this.#pace.entriesForBacklog(nowMs(), this.#shareOf(due));
    this.isPausing = count === 0;
    for (const slice of due) for (let nth = 0; nth < count; nth++) this.#propose(slice);
  }

  #logMigration(due: readonly Slice[]): void {
    const { inform, machine } = this.#options;
    const [was, is] = [this.due.includes("migrateJobs"), due.includes("migrateJobs")];
    if (is && !was)
      inform?.("searching the keys once for jobs in an earlier format, to convert them");
    if (was && !is && !machine.readRows(isSliceDue)) inform?.("all jobs have the present format");
  }

  #shareOf(due: readonly Slice[]): number | null {
    const { groupSpace, nowMs, quota, traffic } = this.#options;
    if (traffic.isIdle(nowMs()) || (groupSpace.shortage ?? quota.shortage) !== null) return null;
    return due.every((slice) => slice === "clear") ? clearShare : awaitedShare;
  }

  #due(): Slice[] {
    const { groupSpace, machine, quota, raft } = this.#options;
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return [];
    const resumes = isActive(machine.applied.configuration, "release-3");
    const due: Slice[] = machine.readRows(dueSlices).filter((op) => resumes || op !== "resume");
    // A lack of space pauses builds and the migration. The other slices free space.
    if ((groupSpace.shortage ?? quota.shortage) !== null)
      return due.filter((slice) => slice !== "build");
    return hasBaseline(machine.applied.configuration) && machine.readRows(isSliceDue)
      ? [...due, "migrateJobs"]
      : due;
  }

  #propose(op: Slice): void {
    const { added, nowMs, writes } = this.#options;
    const done = (): void => {
      if (--this.#inFlight === 0) this.#pace.ended(nowMs());
    };
    const isAdded =
      op === "migrateJobs"
        ? writes.add(migrationCommand, nowMs(), done, machineNumbers.keys)
        : writes.add(encodeIndexCommand({ op }), nowMs(), done, machineNumbers.indexes);
    if (!isAdded) return;
    this.#inFlight++;
    added();
  }
}
