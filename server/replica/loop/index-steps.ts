/**
 * Proposes the steps that build, sweep and clear indexes of values (`server/state/indexes/steps.ts`), while this replica leads.
 *
 * A *round* begins with a tick, after the round before it was applied. It has one step of each kind that is due, so other
 * requests wait for little work. If clients create keys quickly, a round has more steps. Otherwise a build might never end, and
 * removed keys would pile up. These steps do about as much work as the writes since the last round, so they need no other limit.
 * On an idle node, rounds grow while they stay short (`round-size.ts`).
 *
 * A replica with a pending write does not rest, so the tick after a round is never skipped.
 */

import { machineNumbers } from "../../state/commands/command-header.ts";
import { encodeIndexCommand, type IndexStep } from "../../state/commands/field-index.ts";
import { dueSteps, stepKeys } from "../../state/indexes/steps.ts";
import { isActive } from "../../state/keys/known-features.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { nextRoundSize } from "./round-size.ts";

export interface IndexStepsOptions extends Pick<
  ReplicaParts,
  "groupSpace" | "machine" | "nowMs" | "quota" | "raft" | "traffic" | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

export class IndexSteps {
  readonly #options: IndexStepsOptions;
  #inFlight = 0;
  #roundSize = 1;
  #roundBeganMs = 0;
  /** `IndexWork.newKeys` when the last round began. */
  #newKeys = 0;

  constructor(options: IndexStepsOptions) {
    this.#options = options;
  }

  tick(): void {
    if (this.#inFlight > 0) return;
    const { machine, nowMs, traffic } = this.#options;
    const due = this.#due();
    this.#roundBeganMs = nowMs();
    if (due.length === 0 || !traffic.isIdle(this.#roundBeganMs)) this.#roundSize = 1;
    const newKeys = machine.indexWork?.newKeys ?? 0;
    const count = this.#roundSize + Math.round(Math.max(0, newKeys - this.#newKeys) / stepKeys);
    this.#newKeys = newKeys;
    for (const step of due) for (let nth = 0; nth < count; nth++) this.#propose(step);
  }

  #due(): IndexStep[] {
    const { groupSpace, machine, quota, raft } = this.#options;
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return [];
    if (!isActive(machine.applied.configuration, "indexes")) return [];
    // A lack of space pauses builds. The other steps free space.
    return machine
      .readRows(dueSteps)
      .filter((step) => step !== "build" || (groupSpace.shortage ?? quota.shortage) === null);
  }

  #propose(op: IndexStep): void {
    const { added, nowMs, writes } = this.#options;
    const done = (): void => {
      if (--this.#inFlight === 0)
        this.#roundSize = nextRoundSize(this.#roundSize, nowMs() - this.#roundBeganMs);
    };
    if (!writes.add(encodeIndexCommand({ op }), nowMs(), done, machineNumbers.indexes)) return;
    this.#inFlight++;
    added();
  }
}
