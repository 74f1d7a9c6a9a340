/** One full disk causes several findings for each shard. The metrics have them all, but the sentences name the disk once. */

import type { Finding } from "./findings.ts";
import { nodesPhrase } from "../placement/phrases.ts";

const diskCauses: ReadonlySet<Finding["cause"]> = new Set([
  "disk_low",
  "voter_disk_low",
  "learner_disk_low",
  "no_room_for_snapshot",
]);

export const isAboutDisk = ({ cause, isLeftBehind }: Finding): boolean =>
  diskCauses.has(cause) || isLeftBehind === true;

/**
 * Gives the same text to all findings that the low disk of a voter explains. If one is a problem, all become problems.
 * The findings of a shard that rejects writes keep their texts.
 */
export function withSharedDiskTexts(findings: readonly Finding[]): Finding[] {
  const lowVoters = findings.filter(({ cause }) => cause === "voter_disk_low");
  const rejecting = new Set(
    findings.filter(({ cause }) => cause === "disk_low").map(({ place }) => place?.shard),
  );
  const reasonOf = (finding: Finding): Finding | undefined =>
    isAboutDisk(finding) && !rejecting.has(finding.place?.shard)
      ? lowVoters.find(({ nodes }) => finding.nodes.every((id) => nodes.includes(id)))
      : undefined;
  return [...Map.groupBy(findings, (each) => reasonOf(each) ?? each)].flatMap(([reason, same]) => {
    if (same.length === 1) return same;
    const behind = same.flatMap(({ isLeftBehind, nodes }) => (isLeftBehind ? nodes : []));
    const lag = `; a replica on ${nodesPhrase(behind)} has not caught up, because its disk had no room`;
    const text = behind.length === 0 ? reason.text : reason.text + lag;
    const isProblem = same.some((each) => each.isProblem);
    return same.map((each) => ({ ...each, text, isProblem }));
  });
}
