/**
 * Ends leases while the sweep is late. The sweep takes the earliest deadlines first, so a dead holder would keep its lock until
 * all earlier keys are deleted. The leader therefore reads the leases, a page on each tick, and names the overdue ones.
 */

import { encodeCommand } from "../../state/commands/command-codec.ts";
import { namedKeysMax } from "../../state/commands/command.ts";
import { isOverdue } from "../../state/commands/dates.ts";
import { prefixRange, type KeyRange } from "../../state/commands/key-range.ts";
import { expiredPerEntry } from "../../state/rows/deadlines.ts";
import { leasePrefix } from "../../state/rows/hidden-rows.ts";
import { ScanEffort, type RowReader } from "../../state/rows/rows.ts";
import type { ExpiryOptions } from "./expiry.ts";

/** A sweep that is less late than this reaches the leases soon enough. */
const lateMsMin = 250;
const pageRows = 1_000;

const allLeases = prefixRange(leasePrefix);

export class OverdueLeases {
  readonly #options: ExpiryOptions;
  /** The leases that this pass has not read yet. */
  #rest: KeyRange = allLeases;
  #step: "idle" | "fetching" | "fetched" | "writing" = "idle";

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  tick(): void {
    const { deadlines, machine, raft } = this.#options;
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return;
    if (deadlines.sinceFirstMs < lateMsMin) return;
    if (this.#step === "idle") {
      const fetching = machine.prefetch([
        { kind: "range", range: this.#rest, limit: pageRows, use: "keys" },
      ]);
      this.#step = fetching === null ? "fetched" : "fetching";
      fetching?.(() => void (this.#step = "fetched"));
    }
    if (this.#step === "fetched") this.#expirePage();
  }

  #expirePage(): void {
    const { added, machine, nowMs, writes } = this.#options;
    const { keys, rest } = machine.readRows((rows) => this.#readPage(rows));
    this.#step = "idle";
    if (keys.length === 0) {
      this.#rest = rest;
      return;
    }
    const isAdded = writes.add(encodeCommand({ op: "expire", keys }), nowMs(), (answer) => {
      this.#step = "idle";
      // A full entry may have left leases of this page.
      if (
        answer.ok &&
        answer.result.op === "expired" &&
        answer.result.keys.length < expiredPerEntry
      )
        this.#rest = rest;
    });
    if (!isAdded) return;
    this.#step = "writing";
    added();
  }

  /** The overdue leases of the next page, and the range after that page. */
  #readPage(rows: RowReader): { readonly keys: string[]; readonly rest: KeyRange } {
    const { now } = this.#options.deadlines;
    const effort = new ScanEffort(pageRows);
    const keys: string[] = [];
    for (const { key, expiresMs } of rows.scan(this.#rest, {
      reverse: false,
      keysOnly: true,
      effort,
    })) {
      if (keys.length === namedKeysMax || !effort.skip(key))
        return { keys, rest: { ...allLeases, start: key } };
      if (isOverdue(expiresMs, now)) keys.push(key);
    }
    return { keys, rest: { ...allLeases, start: effort.endedAt ?? allLeases.start } };
  }
}
