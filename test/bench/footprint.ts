/** The disk writes and the memory of servers, as Linux counts them. On other systems the figures are NaN. */

import { existsSync, readFileSync } from "node:fs";
import { memoryMb } from "./cluster.ts";

export interface Footprint {
  /** The bytes that all servers have passed to `write`, for each call or job. */
  readonly writtenBytes: number;
  /** The resident memory of the largest server. */
  readonly memoryMb: number;
}

/** `write_bytes` would count a whole block of the page cache for each small write, and such a block can have megabytes. */
function writtenBy(processId: number): number {
  const counters = readFileSync(`/proc/${processId}/io`, "latin1");
  return Number(/^wchar: (\d+)/m.exec(counters)?.[1]);
}

/** Starts to count. The function that it returns takes the number of calls or jobs since then. */
export function startFootprint(processIds: readonly number[]): (count: number) => Footprint {
  if (!existsSync("/proc/self/io")) return () => ({ writtenBytes: NaN, memoryMb: NaN });
  const written = (): number => processIds.reduce((sum, id) => sum + writtenBy(id), 0);
  const before = written();
  return (count) => ({
    writtenBytes: (written() - before) / count,
    memoryMb: Math.max(...processIds.map((id) => memoryMb(id).now)),
  });
}

export const footprintHead = ["written KB", "memory MB"];

/** The written bytes are a mean, because a median would hide a flush that only some rounds have. The memory is the maximum. */
export function footprintCells(rounds: readonly Footprint[]): string[] {
  const bytes = rounds.reduce((sum, round) => sum + round.writtenBytes, 0) / rounds.length;
  const mostMb = Math.max(...rounds.map((round) => round.memoryMb));
  return mostMb > 0 ? [(bytes / 1_000).toFixed(2), mostMb.toFixed(0)] : ["-", "-"];
}
