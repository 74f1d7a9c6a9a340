/** The kinds of objects that this node serves, and the times that their methods take. */

import type { AnyKind } from "../../client/objects/kind.ts";
import type { ObjectHost } from "../../client/objects/object-host.ts";
import { counter, histogramSamples, type Metric } from "../../server/api/metrics/metrics.ts";
import { Histogram } from "../../server/base/histogram.ts";
import { ObjectsInUse } from "../../client/objects/objects-in-use.ts";
import { MethodGuard, type GuardOptions } from "./guard/method-guard.ts";

/** A method that takes longer is a problem for the whole node. */
const slowMs = 100;

export interface RegistryOptions {
  readonly kinds: readonly AnyKind[];
  readonly host: Omit<ObjectHost, "guard" | "kindNamed" | "ran" | "warn"> &
    Pick<GuardOptions, "clock">;
  readonly guard: Omit<GuardOptions, "clock" | "kv">;
  readonly warn: (text: string) => void;
}

export class ObjectRegistry {
  readonly objects: ObjectsInUse;
  readonly guard: MethodGuard;
  readonly #kinds: ReadonlyMap<string, AnyKind>;
  readonly #warn: (text: string) => void;
  /** By method, such as `cart.pay`. */
  readonly #durations = new Map<string, Histogram>();

  constructor({ kinds, host, guard: ofGuard, warn }: RegistryOptions) {
    this.#kinds = new Map(kinds.map((kind) => [kind.name, kind]));
    this.#warn = warn;
    const ran = (kind: string, method: string, ms: number): void =>
      this.#ran(`${kind}.${method}`, ms);
    const guard = new MethodGuard({ ...host, ...ofGuard });
    const kindNamed = (name: string): AnyKind | undefined => this.kind(name);
    this.guard = guard;
    this.objects = new ObjectsInUse({ ...host, guard, kindNamed, ran, warn });
    if (this.#kinds.size === kinds.length) return;
    const names = kinds.map(({ name }) => name).join(", ");
    throw new TypeError(`two kinds have the same name; the names are ${names}`);
  }

  get metrics(): Metric[] {
    const durations: Metric = {
      name: "kv_object_call_seconds",
      type: "histogram",
      help: "Time that the methods of objects ran, while the node did nothing else.",
      samples: [...this.#durations].flatMap(([method, each]) => histogramSamples(each, { method })),
    };
    const ended = [...this.guard.endedRuns].map(([method, value]) => ({
      labels: { method },
      value,
    }));
    return [
      durations,
      counter(
        "kv_object_ended_runs_total",
        "Runs of methods that did not return within their time limit.",
        ended,
      ),
    ];
  }

  kind(name: string): AnyKind | undefined {
    return this.#kinds.get(name);
  }

  #ran(method: string, ms: number): void {
    let histogram = this.#durations.get(method);
    if (histogram === undefined) {
      histogram = new Histogram();
      this.#durations.set(method, histogram);
    }
    histogram.add(ms);
    if (ms < slowMs) return;
    this.#warn(`${method} took ${Math.round(ms)} ms; this node did nothing else meanwhile`);
  }
}
