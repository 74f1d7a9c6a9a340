/**
 * Verifies old parts of the log and all rows in the background, so that damage is found early.
 *
 * A *pass* verifies one segment, or some rows. It first prefetches them. Then it runs in slices of about a millisecond, within
 * the share of the time that the background work of all replicas has.
 */

import type { TimeShare } from "../../server/base/time-share.ts";
import type { Clock, Timer } from "../../server/ports.ts";
import type { KeyRange } from "../../server/state/commands/key-range.ts";
import type { Fetching, Prefetcher } from "../../server/state/port/prefetch.ts";

const sliceMs = 1;
/** Time between two passes for the log. */
const logEveryMs = 2_000;
/** The rate at which rows are read. After a large value, passes are skipped until the average is right. */
const stateEveryMs = 1_000;
const stateBytesMax = 64 << 10;
const stateRowsMax = 256;
const spareRows = 64;
/** The pause after all rows were read. */
const stateRestMs = 600_000;

export interface NodeCheckOptions {
  readonly clock: Clock;
  readonly time: TimeShare;
  readonly log: {
    readonly unverifiedPath: string | null;
    scrub(isOver: () => boolean): unknown;
  };
  readonly machine: Pick<Prefetcher, "prefetch"> & {
    readonly unverified: KeyRange;
    verify(bytesMax: number): { bytes: number; isEnd: boolean };
  };
  readonly prefetchFile: (path: string, done: () => void) => void;
  /** Called with the damage. The checks have stopped then. */
  readonly failed: (error: unknown) => void;
}

interface Pass {
  readonly fetching: Fetching | null;
  readonly runSlice: (isOver: () => boolean) => "more" | "done";
}

export class BackgroundChecks {
  readonly #options: NodeCheckOptions;
  readonly #scrubber: Timer;
  #verifier: Timer;
  /** Bytes that were read ahead of the allowed rate. */
  #debt = 0;
  /** The rows of the last pass. The next pass prefetches a few more. */
  #rowCount = stateRowsMax;
  #isStopped = false;

  constructor(options: NodeCheckOptions) {
    this.#options = options;
    this.#scrubber = this.#repeat(logEveryMs, () => this.#logPass());
    this.#verifier = this.#verifying();
  }

  stop(): void {
    this.#isStopped = true;
    this.#scrubber.cancel();
    this.#verifier.cancel();
  }

  #verifying(): Timer {
    return this.#repeat(stateEveryMs, () => this.#statePass());
  }

  #logPass(): Pass | null {
    const { log, prefetchFile } = this.#options;
    const path = log.unverifiedPath;
    if (path === null) return null;
    return {
      fetching: (done) => prefetchFile(path, done),
      runSlice: (isOver) => {
        if (log.unverifiedPath === path) log.scrub(isOver);
        return log.unverifiedPath === path ? "more" : "done";
      },
    };
  }

  #statePass(): Pass | null {
    const { machine } = this.#options;
    this.#debt = Math.max(0, this.#debt - stateBytesMax);
    if (this.#debt >= stateBytesMax) return null;
    const limit = Math.min(stateRowsMax, this.#rowCount + spareRows);
    const ahead = { range: machine.unverified, limit, bytesMax: 2 * stateBytesMax };
    this.#rowCount = 0;
    return {
      fetching: machine.prefetch([{ kind: "range", use: "read", ...ahead }]),
      runSlice: (isOver) => {
        do {
          // This reads one row, and none during a flush.
          const { bytes, isEnd } = machine.verify(1);
          this.#debt += bytes;
          if (isEnd) this.#rest();
          if (
            isEnd ||
            bytes === 0 ||
            ++this.#rowCount === stateRowsMax ||
            this.#debt >= stateBytesMax
          )
            return "done";
        } while (!isOver());
        return "more";
      },
    };
  }

  #rest(): void {
    this.#verifier.cancel();
    this.#verifier = this.#options.clock.after(stateRestMs, () => {
      this.#verifier = this.#verifying();
    });
  }

  /** Begins a pass every `everyMs`, unless the last one still runs. */
  #repeat(everyMs: number, begin: () => Pass | null): Timer {
    const { clock, time } = this.#options;
    let pass: Pass | null = null;
    const runSlice = (): void => {
      if (pass !== null && time.measure(sliceMs, pass.runSlice) === "more") next();
      else pass = null;
    };
    const next = (): void => time.schedule(() => this.#guarded(runSlice));
    return clock.every(everyMs, () => {
      if (pass !== null) return;
      pass = begin();
      if (pass?.fetching) pass.fetching(next);
      else if (pass !== null) next();
    });
  }

  #guarded(run: () => void): void {
    try {
      if (!this.#isStopped) run();
    } catch (error) {
      this.stop();
      this.#options.failed(error);
    }
  }
}
