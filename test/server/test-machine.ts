/** The simulated state machine of `lab`, with its own assertions in place of the checks of a simulation. */

import "../../server/app/domains.ts";
import { memberNamed } from "../../lab/process/directories.ts";
import { MachineFile, SimMachine } from "../../lab/state/machine.ts";
import { assert, must } from "../../server/base/assert.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { nodeId, type LogEntry } from "../../server/raft/entry.ts";
import type { CommandResult } from "../../server/state/commands/command.ts";
import type {
  AppliedState,
  StateDigest,
  StateRecovery,
  StateView,
  SuspendedRecovery,
} from "../../server/state/port/port.ts";

/** Only the checks of a simulation read the first configuration. */
const formed = configuration([memberNamed(nodeId(1), "1")]);

/** A few rows, so that the snapshot of a small state takes many steps. */
const batchBytes = 150;

function checked(recovery: StateRecovery): StateRecovery {
  let isFinished = false;
  return {
    ...recovery,
    finish: () => {
      const damage = recovery.finish();
      isFinished = damage === null;
      return damage;
    },
    install: () => {
      assert(isFinished, "only a complete state is installed");
      recovery.install();
    },
  };
}

export class TestMachine extends SimMachine {
  /** It outlives the process. */
  readonly file: MachineFile;

  constructor(file = new MachineFile(), onApplied = (): void => {}) {
    super(file, { formed, onApplied, changes: null, version: "current" });
    this.file = file;
  }

  has(key: string): boolean {
    return this.readRows((rows) => rows.get(key) !== null);
  }

  /** From now on, the machine reports these sizes, whatever its rows are. */
  fixSizes(sizes: { stateBytes: number; reusableBytes?: number }): void {
    for (const [name, bytes] of Object.entries(sizes))
      Object.defineProperty(this, name, { get: () => bytes, set: () => {} });
  }

  /** As in the real database, an entry that throws does not count as applied. */
  override apply(entry: LogEntry): CommandResult | null {
    const before = this.applied;
    assert(entry.index === before.appliedIndex + 1, "entries are applied without a gap");
    try {
      return super.apply(entry);
    } catch (error) {
      this.applied = before;
      throw error;
    }
  }

  override beginRecovery(applied: AppliedState, digest: StateDigest): StateRecovery {
    return checked(super.beginRecovery(applied, digest));
  }

  override suspendedRecovery(): SuspendedRecovery | null {
    const part = super.suspendedRecovery();
    if (part === null) return null;
    const resume: SuspendedRecovery["resume"] = (applied, digest) =>
      checked(must(part.resume(applied, digest), "saved rows are never damaged"));
    return { ...part, resume };
  }

  override prepareSnapshot(): StateView | "full" {
    const view = super.prepareSnapshot();
    return view === "full" ? view : { ...view, read: () => view.read(batchBytes) };
  }
}
