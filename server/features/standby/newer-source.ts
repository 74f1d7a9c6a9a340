/**
 * A source that was upgraded before its standby may send entries that the standby cannot apply. The standby stops before
 * the first of them. So it continues to answer reads, and can still be promoted.
 */

import { missingFeatures } from "../../replica/members/features.ts";
import { decodeConfiguration } from "../../raft/configuration.ts";
import type { Index, LogEntry } from "../../raft/entry.ts";

/** The first entry that a version with the features `known` cannot apply. Null if it can apply all. */
export function firstNewer(entries: readonly LogEntry[], known: readonly string[]): Index | null {
  const isNewer = ({ kind, data }: LogEntry): boolean =>
    kind === "newer" ||
    (kind === "configuration" && missingFeatures(decodeConfiguration(data), known).length > 0);
  return entries.find(isNewer)?.index ?? null;
}

export const newerSource = (entry: Index): string =>
  `entry ${entry} of the source needs a newer version of kv: upgrade this node`;
