/** Counts the pending calls that this process has tried, for `/metrics`. */

import { counter, histogramSamples, type Metric } from "../../../server/api/metrics/metrics.ts";
import { Histogram } from "../../../server/base/histogram.ts";
import { must } from "../../../server/base/assert.ts";

interface Counted {
  readonly late: Histogram;
  retried: number;
  failed: number;
}

export class CallCounts {
  readonly #byKind: ReadonlyMap<string, Counted>;
  readonly #waits: Map<string, number>;

  constructor(kinds: readonly string[]) {
    this.#waits = new Map(kinds.map((kind) => [kind, 0]));
    this.#byKind = new Map(
      kinds.map((kind) => [kind, { late: new Histogram(), retried: 0, failed: 0 }]),
    );
  }

  ran(kind: string, lateMs: number): void {
    this.#of(kind).late.add(lateMs);
  }

  threw(kind: string, isFinal: boolean): void {
    this.#of(kind)[isFinal ? "failed" : "retried"]++;
  }

  /** A call has begun to wait for code. This process may lack its kind. */
  waits(kind: string): void {
    this.#waits.set(kind, (this.#waits.get(kind) ?? 0) + 1);
  }

  get metrics(): Metric[] {
    const all = [...this.#byKind];
    const each = (name: "retried" | "failed") =>
      all.map(([kind, counted]) => ({ labels: { kind }, value: counted[name] }));
    return [
      {
        name: "kv_object_pending_late_seconds",
        type: "histogram",
        help: "Time from the due time of an alarm, a message or a deletion to its commit.",
        samples: all.flatMap(([kind, { late }]) => histogramSamples(late, { kind })),
      },
      counter(
        "kv_object_pending_retries_total",
        "Tries of pending calls that threw an error and are repeated.",
        each("retried"),
      ),
      counter(
        "kv_object_pending_failures_total",
        "Pending calls that have failed for good.",
        each("failed"),
      ),
      counter(
        "kv_object_pending_waits_total",
        "Pending calls that have begun to wait for code that no process has.",
        [...this.#waits].map(([kind, value]) => ({ labels: { kind }, value })),
      ),
    ];
  }

  #of(kind: string): Counted {
    return must(this.#byKind.get(kind), "each kind runner has a kind of the service");
  }
}
