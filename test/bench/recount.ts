/** Leaves a warm-up out of the results of a load. */

import type { Load } from "../../cmd/bench/load.ts";
import { benchReport, type BenchReport } from "../../cmd/bench/report.ts";

/** Resets all results. The returned function reports on the time since then. Not for a load with `isFill`. */
export function recount(load: Load): () => BenchReport {
  for (const { latencies, errors, refusals } of [load.put, load.get]) {
    latencies.clear();
    errors.clear();
    refusals.clear();
  }
  load.recent.clear();
  load.notFound = 0;
  load.missed = 0;
  const warmUpMs = load.elapsedMs;
  return () => benchReport(load, load.elapsedMs - warmUpMs);
}
