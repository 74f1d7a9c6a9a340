/** A real history on a simulated disk, for stores of tests that have rows but no state machine. */

import { SimDisk } from "../../lab/world/disk.ts";
import { defaultLimits } from "../../server/limits.ts";
import { index, term } from "../../server/raft/entry.ts";
import type { PastReplica } from "../../server/replica/requests/past-reads.ts";
import { Watches } from "../../server/replica/watch/watches.ts";
import type { RowState } from "../../server/state/rows/rows.ts";
import { HistoryFiles } from "../../storage/history/history-files.ts";
import { Random } from "../raft/random.ts";

const noTimer = () => ({ cancel() {} });
const stoppedClock = { monotonicMs: () => 0, wallMs: () => 0, after: noTimer, every: noTimer };

/** `recorder` must get every change of `rows`. */
export function memoryHistory(rows: RowState, now: () => { revision: number; timeMs: number }) {
  const machine = {
    get applied() {
      const { revision, timeMs: appliedTimeMs } = now();
      const appliedIndex = index(revision);
      return { appliedIndex, appliedTerm: term(1), appliedTimeMs, configuration: null };
    },
    entryChainMark: 0,
    flushedRow: () => null,
    readRows: <T>(read: (reader: RowState) => T) => read(rows),
  };
  const limits = defaultLimits;
  const history = new HistoryFiles({
    ...{ disk: new SimDisk(new Random(1)), directory: "history", machine, limits },
    wallMs: () => 0,
    warn: (text) => {
      throw new Error(text);
    },
  });
  const clock = { ...stoppedClock, soon() {} };
  const { appliedIndex } = machine.applied;
  const recorder = new Watches({ clock, limits, appliedIndex, stored: history });
  return { recorder, past: { machine, history } satisfies PastReplica };
}
