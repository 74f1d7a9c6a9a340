/**
 * Warns if a backup of the whole cluster would not fit. Such a backup needs a copy of every shard at once, each on any node
 * with a replica. So the check places the copies, and begins with the shards that have the fewest replicas.
 */

import type { NodeId } from "../../../raft/entry.ts";
import type { ReplicasReport } from "../../../replica/shards/replica-report.ts";
import type { Finding } from "./findings.ts";
import { nodesPhrase } from "../placement/phrases.ts";
import { upkeepWarning } from "./upkeep-findings.ts";

export function backupFindings(reports: ReadonlyMap<NodeId, ReplicasReport>): Finding[] {
  // A node that names no room may have enough.
  if ([...reports.values()].some((each) => each.backupRoomBytes === undefined)) return [];
  const copies = [...reports].flatMap(([id, { ofDefault, replicas, backupRoomBytes = 0 }]) => {
    const node = { id, roomBytes: backupRoomBytes };
    // A low disk has its own finding, and a replica that lags may be smaller than its backup.
    return [...(ofDefault ? [ofDefault] : []), ...replicas]
      .filter(({ conditions = [], isCaughtUp }) => isCaughtUp && !conditions.includes("disk_low"))
      .map(({ group, bytes }) => ({ node, group, bytes }));
  });
  const shards = [...Map.groupBy(copies, ({ group }) => group).values()].sort(
    (a, b) => a.length - b.length || (b[0]?.bytes ?? 0) - (a[0]?.bytes ?? 0),
  );
  const cramped = new Set<NodeId>();
  for (const choices of shards) {
    const [best] = choices
      .filter(({ node, bytes }) => bytes <= node.roomBytes)
      .sort((a, b) => b.node.roomBytes - a.node.roomBytes);
    if (best) best.node.roomBytes -= best.bytes;
    else for (const { node } of choices) cramped.add(node.id);
  }
  if (cramped.size === 0) return [];
  const nodes = nodesPhrase([...cramped].sort((a, b) => a - b));
  const text = `no node has room for a backup of all data, by its estimated size; free space on ${nodes}, keep less history (--history), or back up with --displace-history, which deletes history and may reject writes`;
  return [upkeepWarning("no_room_for_backup", text)];
}
