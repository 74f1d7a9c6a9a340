/** The committed changes with each job in its key form, whether it is stored as keys or as a record, and each part at its address. The migration of a job changes no value. */

import { CommittedChanges, type CommittedChange } from "../../../lab/state/changes.ts";
import { areEqualBytes, type Row } from "../../../server/state/commands/row.ts";
import { jobInRow, keysOfJob } from "../../server/domains/jobs/state/key-form.ts";
import { addressOf, atAddress } from "../../../server/state/rows/addressed-rows.ts";

export class JobHistory extends CommittedChanges {
  /** Call it for each entry, in their order. */
  follow(stored: CommittedChanges, index: number): void {
    const changes = stored.of(index);
    const rows = new Map<string, Row | null>();
    for (const { key, after } of changes) {
      // The migration of a part deletes its key, and puts its hidden row.
      const address = addressOf(key);
      if (after !== null || !rows.has(address)) rows.set(address, after && atAddress(after));
    }
    const keysAt = (row: Row | null, at: number): Row[] => {
      const job = jobInRow(row);
      return job === null ? [] : keysOfJob(job, (key) => stored.rowAt(key, at));
    };
    for (const { before, after } of changes) {
      const old = keysAt(before, index - 1);
      for (const { key } of old) if (!rows.has(key)) rows.set(key, null);
      const [state, value] = keysAt(after, index);
      if (state === undefined || value === undefined) continue;
      rows.set(state.key, state);
      const known = this.rowAt(value.key, index);
      const isSameJob = old.length === 0 || old[1]?.createRevision === value.createRevision;
      const isKept = isSameJob && known !== null && areEqualBytes(known.value, value.value);
      rows.set(value.key, isKept ? known : value);
    }
    for (const [key, after] of rows) this.changed(key, this.rowAt(key, index), after);
    this.applied(index, stored.timeMs(index), changes.some(isExpiry));
  }
}

const isExpiry = ({ type }: CommittedChange): boolean => type === "expire";
