/** Reads the time limit of methods. */

import { millisecondsOf, type Duration } from "../values/time.ts";

/** Null unless `timeout` is a time from 10ms to 1h. */
export function methodTimeoutMs(timeout: unknown): number | null {
  try {
    const ms = millisecondsOf(timeout as Duration, "timeout");
    return ms >= 10 && ms <= 3_600_000 ? ms : null;
  } catch {
    return null;
  }
}
