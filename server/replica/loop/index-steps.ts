/**
 * Proposes the steps that build, sweep and clear indexes of values (`server/state/indexes/steps.ts`), while this replica leads.
 *
 * A wave (`wave-pace.ts`) has equally many steps of each kind that is due. They follow the keys that clients create. Otherwise a
 * build might never end, and removed keys would pile up.
 *
 * A replica with a pending write does not rest, so the tick after a wave is never skipped. A pause needs `isPausing`.
 */

import { machineNumbers } from "../../state/commands/command-header.ts";
import { encodeIndexCommand, type IndexStep } from "../../state/commands/field-index.ts";
import { dueSteps, stepKeys } from "../../state/indexes/steps.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { WavePace } from "./wave-pace.ts";

export interface IndexStepsOptions extends Pick<
  ReplicaParts,
  "groupSpace" | "machine" | "nowMs" | "quota" | "raft" | "traffic" | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

/** The shares of the time beside requests. Queries wait for a build and a sweep, but not for the rows of a dropped index. */
const [awaitedShare, clearShare] = [1 / 2, 1 / 5];

export class IndexSteps {
  readonly #options: IndexStepsOptions;
  #inFlight = 0;
  readonly #pace = new WavePace();
  /** Steps are due, and wait for a later tick. */
  isPausing = false;

  constructor(options: IndexStepsOptions) {
    this.#options = options;
  }

  tick(): void {
    if (this.#inFlight > 0) return;
    const { machine, nowMs } = this.#options;
    const due = this.#due();
    const added = (machine.indexWork?.newKeys ?? 0) / stepKeys;
    this.isPausing = false;
    if (due.length === 0) return this.#pace.reset(added);
    const count =
      this.#pace.entriesForWriters(added) +
      this.#pace.entriesForBacklog(nowMs(), this.#shareOf(due));
    this.isPausing = count === 0;
    for (const step of due) for (let nth = 0; nth < count; nth++) this.#propose(step);
  }

  #shareOf(due: readonly IndexStep[]): number | null {
    const { groupSpace, nowMs, quota, traffic } = this.#options;
    if (traffic.isIdle(nowMs()) || (groupSpace.shortage ?? quota.shortage) !== null) return null;
    return due.every((step) => step === "clear") ? clearShare : awaitedShare;
  }

  #due(): IndexStep[] {
    const { groupSpace, machine, quota, raft } = this.#options;
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return [];
    // A lack of space pauses builds. The other steps free space.
    return machine
      .readRows(dueSteps)
      .filter((step) => step !== "build" || (groupSpace.shortage ?? quota.shortage) === null);
  }

  #propose(op: IndexStep): void {
    const { added, nowMs, writes } = this.#options;
    const done = (): void => {
      if (--this.#inFlight === 0) this.#pace.ended(nowMs());
    };
    if (!writes.add(encodeIndexCommand({ op }), nowMs(), done, machineNumbers.indexes)) return;
    this.#inFlight++;
    added();
  }
}
