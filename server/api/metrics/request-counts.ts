/**
 * Counts answered requests for `/metrics`, by route, method and status, and measures how long they took. Unknown
 * paths and methods count as `other`, so that clients cannot make the counters use more and more memory.
 */

import type { Routes } from "../operations/routes.ts";
import { requestClassOf } from "../http/admission.ts";
import { bucketBounds, Histogram, type DataRequests } from "../../base/histogram.ts";
import { histogramSamples, type Sample } from "./metrics.ts";

const methods = ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"];
/** Status codes are below this number. */
const statusEnd = 1_000;

interface Route {
  /** By a number for the method and the status. A text would be built for each request. */
  readonly counts: Map<number, number>;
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
    const label = (methods.indexOf(asked.method) + 1) * statusEnd + status;
    route.counts.set(label, (route.counts.get(label) ?? 0) + 1);
    route.durations.add(ms);
    const requestClass = requestClassOf(asked, isData);
    if (requestClass === null) return;
    this.#data[requestClass]++;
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
        const method = methods[Math.floor(label / statusEnd) - 1] ?? "other";
        return { labels: { method, route, status: String(label % statusEnd) }, value };
      }),
    );
  }

  get durations(): Sample[] {
    return [...this.#routes].flatMap(([route, { durations }]) =>
      histogramSamples(durations, { route }),
    );
  }
}
