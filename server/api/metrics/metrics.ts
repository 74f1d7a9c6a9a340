/**
 * The text format of Prometheus, version 0.0.4, in which `/metrics` is answered.
 *
 * prom-client would slow the start of a node, for a format of a few lines.
 */

import { bucketBounds, type Histogram } from "../../base/histogram.ts";

export interface Sample {
  readonly labels?: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** Appended to the name of the metric. Histograms have `_bucket`, `_sum` and `_count`. */
  readonly suffix?: string;
}

export interface Metric {
  /** Ends in its base unit, such as `_seconds`, and then in `_total` if it is a counter. */
  readonly name: string;
  readonly type: "gauge" | "counter" | "histogram";
  readonly help: string;
  readonly samples: readonly Sample[];
}

export const metricsContentType = "text/plain; version=0.0.4; charset=utf-8";

export function metricsText(metrics: readonly Metric[]): string {
  return metrics.map(metricText).join("");
}

export function gauge(name: string, help: string, value: number | readonly Sample[]): Metric {
  return { name, type: "gauge", help, samples: typeof value === "number" ? [{ value }] : value };
}

export function counter(name: string, help: string, value: number | readonly Sample[]): Metric {
  return { ...gauge(name, help, value), type: "counter" };
}

export function histogram(name: string, help: string, durations: Histogram): Metric {
  return { name, type: "histogram", help, samples: histogramSamples(durations) };
}

/** Each bucket includes the durations of the buckets before it. */
export function histogramSamples(
  { counts, seconds }: Histogram,
  labels: Readonly<Record<string, string>> = {},
): Sample[] {
  let count = 0;
  const buckets = Array.from(counts, (own, at) => {
    count += own;
    const le = String(bucketBounds[at] ?? "+Inf");
    return { suffix: "_bucket", labels: { ...labels, le }, value: count };
  });
  return [
    ...buckets,
    { suffix: "_sum", labels, value: seconds },
    { suffix: "_count", labels, value: count },
  ];
}

function metricText({ name, type, help, samples }: Metric): string {
  const lines = samples.map(
    ({ labels, value, suffix = "" }) => `${name}${suffix}${labelsText(labels)} ${value}\n`,
  );
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}

function labelsText(labels: Sample["labels"]): string {
  if (labels === undefined || Object.keys(labels).length === 0) return "";
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return `{${pairs.join(",")}}`;
}

const escaped = (value: string | number): string =>
  String(value).replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
