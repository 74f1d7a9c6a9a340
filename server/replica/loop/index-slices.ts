/**
 * Proposes the slices that build, sweep and clear indexes of values (`server/state/indexes/slices.ts`), while this replica leads.
 *
 * A wave (`wave-pace.ts`) has equally many slices of each kind that is due. They follow the keys that clients create. Otherwise a
 * build might never end, and removed keys would pile up.
 *
 * A replica with a pending write does not rest, so the tick after a wave is never skipped. A pause needs `isPausing`.
 */

import { machineNumbers } from "../../state/commands/command-header.ts";
import { encodeIndexCommand, type IndexSlice } from "../../state/commands/field-index.ts";
import { dueSlices, sliceKeys } from "../../state/indexes/slices.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { WavePace } from "./wave-pace.ts";

export interface IndexSlicesOptions extends Pick<
  ReplicaParts,
  "groupSpace" | "machine" | "nowMs" | "quota" | "raft" | "traffic" | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

/** The shares of the time beside requests. Queries wait for a build and a sweep, but not for the rows of a dropped index. */
const [awaitedShare, clearShare] = [1 / 2, 1 / 5];

export class IndexSlices {
  readonly #options: IndexSlicesOptions;
  #inFlight = 0;
  readonly #pace = new WavePace();
  /** Slices are due, and wait for a later tick. */
  isPausing = false;

  constructor(options: IndexSlicesOptions) {
    this.#options = options;
  }

  tick(): void {
    if (this.#inFlight > 0) return;
    const { machine, nowMs } = this.#options;
    const due = this.#due();
    const added = (machine.indexWork?.newKeys ?? 0) / sliceKeys;
    this.isPausing = false;
    if (due.length === 0) return this.#pace.reset(added);
    const count =
      this.#pace.entriesForWriters(added) +
      this.#pace.entriesForBacklog(nowMs(), this.#shareOf(due));
    this.isPausing = count === 0;
    for (const slice of due) for (let nth = 0; nth < count; nth++) this.#propose(slice);
  }

  #shareOf(due: readonly IndexSlice[]): number | null {
    const { groupSpace, nowMs, quota, traffic } = this.#options;
    if (traffic.isIdle(nowMs()) || (groupSpace.shortage ?? quota.shortage) !== null) return null;
    return due.every((slice) => slice === "clear") ? clearShare : awaitedShare;
  }

  #due(): IndexSlice[] {
    const { groupSpace, machine, quota, raft } = this.#options;
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return [];
    // A lack of space pauses builds. The other slices free space.
    return machine
      .readRows(dueSlices)
      .filter((slice) => slice !== "build" || (groupSpace.shortage ?? quota.shortage) === null);
  }

  #propose(op: IndexSlice): void {
    const { added, nowMs, writes } = this.#options;
    const done = (): void => {
      if (--this.#inFlight === 0) this.#pace.ended(nowMs());
    };
    if (!writes.add(encodeIndexCommand({ op }), nowMs(), done, machineNumbers.indexes)) return;
    this.#inFlight++;
    added();
  }
}
