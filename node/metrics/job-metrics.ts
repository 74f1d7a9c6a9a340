/** The metrics `kv_jobs_*`, of the queues in all replicas of a node. */

import { counter, gauge, type Metric, type Sample } from "../../server/api/metrics/metrics.ts";
import type { QueueFigures, ScrapedQueues } from "../../server/domains/jobs/store/queue-monitor.ts";

export function jobMetrics({ queues, ended, ageMs }: ScrapedQueues): Metric[] {
  const samples = (valueOf: (figures: QueueFigures) => number): Sample[] =>
    queues.map((figures) => {
      const { keyspace, queue } = figures;
      return { labels: { keyspace, queue }, value: valueOf(figures) };
    });
  const totals = (end: "finished" | "failed"): Sample[] =>
    ended.map(({ keyspace, queue, [end]: value }) => ({ labels: { keyspace, queue }, value }));
  return [
    gauge(
      "kv_jobs_due",
      "Jobs that wait for a worker.",
      samples(({ due }) => due),
    ),
    gauge(
      "kv_jobs_waiting_in_groups",
      "Due jobs that wait for earlier jobs of their group.",
      samples(({ waitingInGroups = 0 }) => waitingInGroups),
    ),
    gauge(
      "kv_jobs_delayed",
      "Jobs that wait for their time, or for their next try.",
      samples(({ delayed }) => delayed),
    ),
    gauge(
      "kv_jobs_taken",
      "Jobs that a worker has.",
      samples(({ taken }) => taken),
    ),
    gauge(
      "kv_jobs_failed",
      "Jobs that have failed for good, and are kept.",
      samples(({ failed }) => failed),
    ),
    gauge(
      "kv_jobs_oldest_due_seconds",
      "Time for which the oldest due job or schedule has been due.",
      samples(({ oldestDueMs }) => Math.round(oldestDueMs) / 1_000),
    ),
    gauge(
      "kv_jobs_paused",
      "1 if the queue is paused.",
      samples(({ paused }) => Number(paused)),
    ),
    counter("kv_jobs_finished_total", "Jobs that workers have finished.", totals("finished")),
    counter("kv_jobs_failures_total", "Jobs that have failed for good.", totals("failed")),
    gauge("kv_jobs_survey_age_seconds", "Age of the numbers of jobs.", Math.round(ageMs) / 1_000),
  ];
}
