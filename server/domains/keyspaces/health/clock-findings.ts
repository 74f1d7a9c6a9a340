/**
 * Names the nodes whose wall clocks differ from most others. A delayed pulse makes a clock look behind, but never ahead. So each
 * node reports only the clocks that are ahead of its own, and a slow network causes no finding.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { clockSkewMsMax } from "../../../replica/condition/wall-clocks.ts";
import { renderTime } from "../../../store/format/time-text.ts";
import type { Finding } from "./findings.ts";
import type { ShardSurvey } from "./shard-survey.ts";

/** If only two nodes report, and their clocks disagree, both are named. */
export function clockFindings({ reports }: ShardSurvey): Finding[] {
  const ids = [...reports.keys()].sort((a, b) => a - b);
  const isAhead = (id: NodeId, of: NodeId) => reports.get(of)?.clocksAhead?.includes(id) === true;
  return ids.flatMap((id) => {
    const earlier = ids.filter((other) => isAhead(id, other)).length;
    const later = ids.filter((other) => isAhead(other, id)).length;
    if (2 * Math.max(earlier, later) < ids.length) return [];
    const side = earlier > later ? "ahead of" : "behind";
    const text = `its clock is more than ${clockSkewMsMax / 1_000} s ${side} the other nodes; synchronize the clocks, for example with NTP`;
    return { cause: "clock_differs", isProblem: false, nodes: [id], text, place: null };
  });
}

/** The lead of a log is a note, because it lasts, and does not affect new alarms. */
export function logLeadNotes({ reports }: ShardSurvey): string[] {
  const minutes = Math.max(0, ...Array.from(reports.values(), (each) => each.logLeadMinutes ?? 0));
  if (minutes === 0) return [];
  return [
    `the time of a log is about ${renderTime(minutes * 60_000)} ahead of the clocks; if the clocks are right, alarms that were set to a date before the upgrade to 1.4.0 may be early by that time, so set them again`,
  ];
}
