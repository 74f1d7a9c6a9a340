/** The saved part of an incomplete new state: the batches up to the last `save`. */

import type {
  AppliedState,
  RowBatch,
  StateDigest,
  StateRecovery,
  SuspendedRecovery,
} from "../../server/state/port/port.ts";

/** A new state that is lost when the process ends. */
export type VolatileRecovery = Pick<StateRecovery, "add" | "finish" | "install">;

export class SavedRows {
  /** It survives a crash and a power loss. */
  saved: { readonly note: string; readonly batches: readonly RowBatch[] } | null = null;

  begin(state: VolatileRecovery): StateRecovery {
    this.saved = null;
    return this.#open(state, []);
  }

  suspended(
    create: (applied: AppliedState, digest: StateDigest) => VolatileRecovery,
  ): SuspendedRecovery | null {
    if (this.saved === null) return null;
    const { note, batches } = this.saved;
    return {
      note,
      // The rows are not on the simulated disk.
      bytes: 0,
      resume: (applied, digest) => {
        const state = create(applied, digest);
        for (const batch of batches) state.add(batch);
        return this.#open(state, [...batches]);
      },
      abandon: () => void (this.saved = null),
    };
  }

  #open(state: VolatileRecovery, batches: RowBatch[]): StateRecovery {
    return {
      add: (batch) => {
        batches.push(batch);
        return state.add(batch);
      },
      save: (note) => void (this.saved = { note, batches: [...batches] }),
      suspend: () => {},
      verify: () => "done",
      finish: () => {
        this.saved = null;
        return state.finish();
      },
      install: () => state.install(),
      abandon: () => void (this.saved = null),
    };
  }
}
