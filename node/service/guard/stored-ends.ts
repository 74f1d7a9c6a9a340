/**
 * The record of a pending call stores the error of its last try as a sentence, and nodes of all versions read it. So the
 * sentences of this file must not change, and `storedEndOf` is their only reader.
 */

import type { EndedRun } from "../../../server/protocol/block-notice.ts";

type LimitedRun = Pick<EndedRun, "label" | "timeoutMs">;

const processEnded = "the process has ended while";

export const processEndedText = (label: string): string => `${processEnded} ${label} ran`;

export const lateText = ({ label, timeoutMs }: LimitedRun): string =>
  `${label} did not return within ${timeoutMs} ms, so it was ended`;

/** How the last try has ended. Null after any other error, and after an end at another time limit than `run` has. */
export function storedEndOf(error: unknown, run: LimitedRun): "late" | "processEnded" | null {
  // A program may have written any value into the record.
  if (typeof error !== "string") return null;
  if (error.startsWith(processEnded)) return "processEnded";
  return error.startsWith(lateText(run)) ? "late" : null;
}
