/**
 * Figures of this process for `/metrics`. The names are those of all Prometheus client libraries, so common
 * dashboards know them. Figures that the system does not provide are left out.
 */

import { readdirSync } from "node:fs";
import { gauge, counter, type Metric } from "../../server/api/metrics/metrics.ts";
import { descriptorsMax } from "./descriptors.ts";

const startSeconds = Date.now() / 1_000 - process.uptime();

export function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  const open = openDescriptors();
  const max = descriptorsMax();
  return [
    counter("process_cpu_seconds_total", "Processor time.", (user + system) / 1e6),
    gauge("process_resident_memory_bytes", "Resident memory.", process.memoryUsage.rss()),
    gauge("process_start_time_seconds", "Start of the process, since 1970.", startSeconds),
    ...(open === null ? [] : [gauge("process_open_fds", "Open file descriptors.", open)]),
    ...(max === null ? [] : [gauge("process_max_fds", "Maximum open file descriptors.", max)]),
  ];
}

/** Null on systems without a directory of the descriptors, such as Windows. */
function openDescriptors(): number | null {
  try {
    // One descriptor is open only to read the directory.
    return readdirSync("/dev/fd").length - 1;
  } catch {
    return null;
  }
}
