/**
 * Counts answered requests for `/metrics`, by route, method and status, and measures how long they took. Unknown
 * paths and methods count as `other`, so that clients cannot make the counters use more and more memory.
 */

import type { Routes } from "../operations/routes.ts";
import { laneOf } from "../http/admission.ts";
import { bucketBounds, Histogram, type DataRequests } from "../../histogram.ts";
import { histogramSamples, type Sample } from "./metrics.ts";

const methods: ReadonlySet<string> = new Set([
  "GET",
  "HEAD",
  "PUT",
  "POST",
  "PATCH",
  "DELETE",
  "OPTIONS",
]);

interface Route {
  /** By method and status, such as `GET 200`. */
  readonly counts: Map<string, number>;
  readonly durations: Histogram;
}

export class RequestCounts {
  readonly #routes = new Map<string, Route>();
  readonly #data = { read: 0, write: 0, failed: 0 };
  readonly #dataDurations = new Histogram();

  readonly #paths: Routes;

  constructor(paths: Routes) {
    this.#paths = paths;
  }

  /** `ms` is the time from the complete request to the beginning of its answer. */
  answered(
    asked: { readonly method: string; readonly target: string },
    status: number,
    ms: number,
  ) {
    const { metricLabel: name, isData } = this.#paths.resourceOfHead(asked);
    let route = this.#routes.get(name);
    if (route === undefined) {
      route = { counts: new Map(), durations: new Histogram() };
      this.#routes.set(name, route);
    }
    const method = methods.has(asked.method) ? asked.method : "other";
    const label = `${method} ${status}`;
    route.counts.set(label, (route.counts.get(label) ?? 0) + 1);
    route.durations.add(ms);
    const lane = laneOf(asked, isData);
    if (lane === null) return;
    this.#data[lane]++;
    if (status >= 500) this.#data.failed++;
    this.#dataDurations.add(ms);
  }

  get data(): DataRequests {
    const counts = [...this.#dataDurations.counts];
    return { requests: { ...this.#data }, latency: { le: bucketBounds, counts } };
  }

  get totals(): Sample[] {
    return [...this.#routes].flatMap(([route, { counts }]) =>
      [...counts].map(([label, value]) => {
        const [method = "", status = ""] = label.split(" ");
        return { labels: { method, route, status }, value };
      }),
    );
  }

  get durations(): Sample[] {
    return [...this.#routes].flatMap(([route, { durations }]) =>
      histogramSamples(durations, { route }),
    );
  }
}
