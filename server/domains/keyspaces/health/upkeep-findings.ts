/**
 * Warnings about routine work that is due: certificates near their end, and archives or standbys that fall behind.
 * `docs/operate/monitoring.md` has their remedies.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { standbyReportMs, type StandbyReport } from "../../../store/standby.ts";
import type { Finding, UpkeepCause } from "./findings.ts";
import { keyspacesPhrase } from "../placement/phrases.ts";

const dayMs = 86_400_000;

export function upkeepWarning(cause: UpkeepCause, text: string, nodes: NodeId[] = []): Finding {
  return { cause, isProblem: false, nodes, text, place: null };
}

export const instantText = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, "");

export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Null before the last tenth of the certificate's life, because an automatic renewal comes earlier. */
export function endPhraseOf({ fromMs, untilMs }: Validity, nowMs: number): string | null {
  if (untilMs - nowMs > Math.min(21 * dayMs, (untilMs - fromMs) / 10)) return null;
  const end = instantText(untilMs);
  return untilMs <= nowMs ? `has expired at ${end}` : `expires at ${end}`;
}

/** The warning about the certificate of the HTTP port. Null if its end is not near. */
export function certificateWarningOf(validity: Validity, nowMs: number): string | null {
  const end = endPhraseOf(validity, nowMs);
  const effect = validity.untilMs <= nowMs ? ", and clients refuse it" : "";
  return end && `the TLS certificate ${end}${effect}; renew it (kv cert node)`;
}

/** A standby whose report is older counts as stopped. */
const silentMs = 3 * standbyReportMs;

type AgedReport = StandbyReport & { readonly ageMs: number };

export const standbyFindings = (reports: readonly AgedReport[]): Finding[] =>
  reports.flatMap(({ name, isPaused, lacks, ageMs }) => {
    if (isPaused) return [];
    if (ageMs > silentMs)
      return upkeepWarning(
        "standby_stopped",
        `the standby ${name} has not reported for over ${silentMs / 1_000} s; start it, or check its log and its token, or end this warning with kv standby forget ${name}`,
      );
    if (lacks.length === 0) return [];
    return upkeepWarning(
      "standby_incomplete",
      `the standby ${name} has no current copy of ${keyspacesPhrase(lacks)}; kv health of the standby says why`,
    );
  });
