/** Counts and reports the runs of steps and commits that conflicts have caused. They use no attempt, so nothing else shows their cost. */

import type { KvError } from "../values/error.ts";
import type { Warn } from "../values/warning.ts";
import { queueOfPath } from "./job-port.ts";

/** Conflicts on a busy key are normal, so a queue gives at most one warning in this time. */
const warningPauseMs = 60_000;

/** For one client and queue: the number of repeats, and the time of the last warning. */
interface QueueTotal {
  count: number;
  warnedMs: number;
}

const totalsOfClients = new WeakMap<Warn, Map<string, QueueTotal>>();

/** The repeats of one attempt at a job. */
export class Repeats {
  count = 0;
  /** The worker's `onRepeat`, which replaces the warning. It never throws. */
  listener: ((reason: KvError) => void) | null = null;
  readonly #path: string;
  readonly #warn: Warn;

  /** `path` is the path of the queue. */
  constructor(path: string, warn: Warn) {
    this.#path = path;
    this.#warn = warn;
  }

  note(reason: KvError): void {
    this.count++;
    if (this.listener !== null) return this.listener(reason);
    const totals = totalsOfClients.get(this.#warn) ?? new Map<string, QueueTotal>();
    const total = totals.get(this.#path) ?? { count: 0, warnedMs: -Infinity };
    totalsOfClients.set(this.#warn, totals.set(this.#path, total));
    total.count++;
    if (performance.now() - total.warnedMs < warningPauseMs) return;
    total.warnedMs = performance.now();
    const advice =
      "Keep costly work out of functions that read through `tx`. The option `onRepeat` of `work` gets each repeat";
    this.#warn(
      `kv: in a job of ${queueOfPath(this.#path)}, ${reason.message} (repeat ${total.count} of this queue). ${advice}`,
    );
  }
}
