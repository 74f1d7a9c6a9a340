/**
 * Syncs of the log in the background, in the seeds that have them: when a node uses them, how long each takes, and
 * faults that end the process while one is pending.
 */

import type { SimProcess } from "../../lab/process/process.ts";
import type { BackgroundSyncs } from "../../lab/process/surroundings.ts";
import { Random } from "../raft/random.ts";
import type { Faults } from "./faults.ts";
import type { SimFault, SimOptions } from "./options.ts";

const endings: readonly SimFault[] = ["kill", "powerLoss", "powerLossOfAll", "shutDown"];
/** Mean time between two faults that aim at a pending sync, in times between two other faults. */
const aimedEveryFaults = 4;

export class SimBackgroundSyncs implements BackgroundSyncs {
  readonly #options: SimOptions;
  readonly #faults: () => Faults;
  readonly #random: Random;
  readonly #endings: readonly SimFault[];
  /** The first sync after this time is hit by a fault. */
  #aimedMs: number;

  constructor(options: SimOptions, faults: () => Faults) {
    this.#options = options;
    this.#faults = faults;
    this.#random = new Random(options.seed).stream("background syncs");
    this.#endings = endings.filter((kind) => options.faults.has(kind));
    this.#aimedMs = this.#drawPauseMs();
  }

  isUsed(): boolean {
    return this.#random.float() < this.#options.backgroundSyncShare;
  }

  begin(process: SimProcess): number {
    const faults = this.#faults();
    const usualMs = 2 * this.#options.backgroundSyncMs * this.#random.float();
    const takesMs = usualMs + faults.slowSyncMs(process);
    if (this.#endings.length > 0 && process.nowMs >= this.#aimedMs) {
      this.#aimedMs = process.nowMs + this.#drawPauseMs();
      faults.strikeLater(takesMs * this.#random.float(), this.#random.pick(this.#endings), process);
    }
    return takesMs;
  }

  #drawPauseMs(): number {
    return 2 * aimedEveryFaults * this.#options.faultEveryMs * this.#random.float();
  }
}
