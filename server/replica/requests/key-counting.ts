/** Counts the keys of a node in the background, when their number is asked for the first time. */

import type { CountQuery, CountResult } from "../../state/commands/command.ts";
import type { Clock } from "../../ports.ts";
import type { KeyCount } from "../watch/key-count.ts";

/** Small steps with pauses, because no request waits for the number. A million keys take about 15 seconds. */
const rowsPerStep = 1_000;
const pauseMs = 10;

export interface KeyCountingOptions {
  readonly clock: Pick<Clock, "after">;
  readonly keys: KeyCount;
  /** Returns null if the state can no longer be read. */
  readonly look: (query: CountQuery) => CountResult | null;
}

export class KeyCounting {
  readonly #options: KeyCountingOptions;
  #isRunning = false;

  constructor(options: KeyCountingOptions) {
    this.#options = options;
  }

  /** Null until all keys are counted. The first step runs at once, so a small store is counted on return. */
  get total(): number | null {
    const { keys } = this.#options;
    if (!this.#isRunning) this.#step();
    return keys.total;
  }

  #step(): void {
    const { clock, keys, look } = this.#options;
    const { rest: range } = keys;
    this.#isRunning = false;
    if (range === null) return;
    const found = look({ type: "count", range, limit: rowsPerStep, goneMax: rowsPerStep });
    if (found === null) return;
    keys.add(found);
    if (found.rest === null) return;
    this.#isRunning = true;
    clock.after(pauseMs, () => this.#step());
  }
}
